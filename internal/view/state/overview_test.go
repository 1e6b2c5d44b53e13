// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestUrgencyPutsUsersFirstAndFailuresBeforeSuccesses(t *testing.T) {
	cases := map[string]struct {
		phase       v1alpha1.Phase
		reason      v1alpha1.Reason
		wantUrgency int
		// wantRoutine is true if a reply in this state has no row of its own.
		wantRoutine bool
	}{
		"an unknown outcome needs a user": {
			phase:       v1alpha1.PhaseUnknown,
			reason:      v1alpha1.ReasonOutcomeUnknown,
			wantUrgency: 0,
		},
		"refused credentials need a user": {
			phase:       v1alpha1.PhasePending,
			reason:      v1alpha1.ReasonAuthenticationFailed,
			wantUrgency: 0,
		},
		"a closed question is a failure": {
			phase:       v1alpha1.PhaseRejected,
			reason:      v1alpha1.ReasonQuestionClosed,
			wantUrgency: 1,
		},
		"a cancellation by the agent is a failure": {
			phase:       v1alpha1.PhaseCanceled,
			reason:      v1alpha1.ReasonCanceledByAgent,
			wantUrgency: 1,
		},
		"a cancellation by deletion is a failure": {
			phase:       v1alpha1.PhaseCanceled,
			reason:      v1alpha1.ReasonCanceledByDeletion,
			wantUrgency: 1,
		},
		"a missing result is a failure": {
			phase:       v1alpha1.PhaseCompleted,
			reason:      v1alpha1.ReasonResultMissing,
			wantUrgency: 1,
		},
		"a recovery is routine work in progress": {
			phase:       v1alpha1.PhaseSending,
			reason:      v1alpha1.ReasonRecovering,
			wantUrgency: 2,
			wantRoutine: true,
		},
		"a requested cancellation is a routine end": {
			phase:       v1alpha1.PhaseCanceled,
			reason:      v1alpha1.ReasonCanceled,
			wantUrgency: 3,
			wantRoutine: true,
		},
		"a completion is a routine end": {
			phase:       v1alpha1.PhaseCompleted,
			reason:      v1alpha1.ReasonCompleted,
			wantUrgency: 3,
			wantRoutine: true,
		},
		"a reply that started another task has ended, but isn't routine": {
			phase:       v1alpha1.PhaseCompleted,
			reason:      v1alpha1.ReasonOtherTaskStarted,
			wantUrgency: 3,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			reply := newReply(tc.phase, tc.reason)

			if got := Urgency(reply); got != tc.wantUrgency {
				t.Errorf("Urgency = %d, want %d", got, tc.wantUrgency)
			}
			if got := IsRoutineReply(reply); got != tc.wantRoutine {
				t.Errorf("IsRoutineReply = %t, want %t", got, tc.wantRoutine)
			}
		})
	}
}

func TestJobsAheadOfARefusedJobIncludeThoseCreatedBeforeItsAttempt(t *testing.T) {
	refusal := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	queued := func(name string, created time.Time) *v1alpha1.Delegation {
		d := newDelegation(name, v1alpha1.PhasePending, v1alpha1.ReasonQueued)
		d.CreationTimestamp.Time = created
		return d
	}

	refused := queued("refused", refusal.Add(-time.Hour))
	refused.Status.Attempts = 1
	refused.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
	attempt := &record.Attempt{Number: 1, First: refusal, Started: refusal, Deadline: refusal.Add(time.Minute)}
	if err := record.SetJournal(refused, record.Journal{Attempt: attempt}); err != nil {
		t.Fatal(err)
	}
	all := []*v1alpha1.Delegation{refused, queued("before", refusal.Add(-time.Second)), queued("after", refusal.Add(time.Second))}

	if got := JobsAhead(all, time.Time{})[refused]; got != 1 {
		t.Errorf("%d jobs are ahead, want 1", got)
	}
}
