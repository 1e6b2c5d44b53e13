// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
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
