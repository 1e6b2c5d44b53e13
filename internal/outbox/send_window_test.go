// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAJobBeforeItsStart(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits for it after one write, and calls nothing": {
			given:         func(w *world) { w.SetNotBefore(time.Hour) },
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonWaitingForStart,
			wantMessage:   []string{start.Add(time.Hour).UTC().Format(time.RFC3339)},
			wantStalled:   new(false),
			wantWaitUntil: time.Hour,
		},
		"ignores an outage of its agent": {
			given: func(w *world) {
				waitForStart(w)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Message: "no card"}
			},
			wantWrites:    new(0),
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonWaitingForStart,
			wantWaitUntil: time.Hour,
		},
		"reports a missing agent": {
			given: func(w *world) {
				waitForStart(w)
				w.RemoveAgent()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForObjects,
		},
		"reports a missing author": {
			given: func(w *world) {
				waitForStart(w)
				w.Agent.PreventsSelfApproval = true
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonInvalidSpec,
		},
		"reports that it is suspended": {
			given: func(w *world) {
				waitForStart(w)
				w.Suspend()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonSuspended,
		},
		"can be canceled": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				waitForStart(w)
				w.Cancel()
			},
			wantPhase:  v1alpha1.PhaseCanceled,
			wantReason: v1alpha1.ReasonCanceled,
		},
		"is held after a refused attempt": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.SetNotBefore(time.Hour)
			},
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonWaitingForStart,
			wantWaitUntil: time.Hour,
		},
		"is replayed if the agent may have it": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetNotBefore(time.Hour)
				w.SetClock(3 * time.Second)
			},
			wantCall: wire.SendMessage,
		},
	})
}

func TestAJobThatHasWaitedBeyondItsDeliveryDeadline(t *testing.T) {
	tests := map[string]func(*world){
		"is sent at its start": func(w *world) {
			waitForStart(w)
			w.SetClock(time.Hour)
		},
		"is sent at its start although no manager has seen it wait": func(w *world) {
			w.SetNotBefore(time.Hour)
			w.SetClock(time.Hour)
		},
		"is sent when the user removes notBefore": func(w *world) {
			waitForStart(w)
			w.SetClock(30 * time.Minute)
			w.Delegation.Spec.NotBefore = nil
		},
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.SetDeliveryDeadline(time.Minute)

			given(w)
			showNoTask(w)

			assert.Equal(t, "the next step", describeStep(w.Decide().Step), "SendMessage")
		})
	}
}

func TestNotAfterEndsARefusedMessage(t *testing.T) {
	runCases(t, map[string]testCase{
		"when it has passed": {
			given: func(w *world) {
				refuseBeforeNotAfter(w)
				w.SetClock(time.Minute)
			},
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"spec.notAfter passed"},
		},
		"without waiting for the backoff": {
			given: func(w *world) {
				refuseBeforeNotAfter(w)
				w.Delegation.Status.Delivery.NextAttemptTime = stampTime(start.Add(time.Hour))
			},
			anyStatus:     true,
			wantWaitUntil: time.Minute,
		},
		"and names the starting deadline of a scheduled run": {
			given: func(w *world) {
				refuseBeforeNotAfter(w)
				w.Delegation.Name = record.RunName("nightly", start)
				w.Delegation.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
				w.SetClock(time.Minute)
			},
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"startingDeadlineSeconds"},
		},
	})
}

func TestAJobSaysIfNotAfterHasPreventedItsRetry(t *testing.T) {
	const explanation = "spec.retry doesn't apply to a retry that would begin after spec.notAfter"

	runCases(t, map[string]testCase{
		"when the backoff would outlast it": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.SetNotAfter(10 * time.Second)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantMessage: []string{explanation},
		},
		"when it passes during the backoff": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetNotAfter(time.Minute)
				w.SetClock(time.Minute)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantMessage: []string{explanation},
		},
		"when the task is lost": {
			given: func(w *world) {
				runJobThatMayRunTwice(w)
				w.SetNotAfter(time.Second)
				denyTaskForAMinute(w)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonTaskNotFound,
			wantMessage: []string{explanation},
		},
		"unless no retry was left": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.SetNotAfter(10 * time.Second)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
			},
			wantPhase:        v1alpha1.PhaseFailed,
			wantReason:       v1alpha1.ReasonFailed,
			wantNotInMessage: []string{"notAfter"},
		},
	})
}

// The restore takes place after one hour, and the check after three.
func TestARestoredJobWithAStartTime(t *testing.T) {
	const (
		isInDoubt = "PresumeAttempt"
		isSent    = "SendMessage"
	)

	tests := map[string]struct {
		notBefore time.Duration
		// edit changes the spec after the manager has seen the restored job.
		edit func(*world)
		want string
	}{
		"is sent if its start was still ahead": {
			notBefore: 2 * time.Hour,
			want:      isSent,
		},
		"is in doubt if its start had passed": {
			notBefore: 30 * time.Minute,
			want:      isInDoubt,
		},
		"is sent if the user removes a start that was still ahead": {
			notBefore: 24 * time.Hour,
			edit:      func(w *world) { w.Delegation.Spec.NotBefore = nil },
			want:      isSent,
		},
		"stays in doubt if the user postpones a start that had passed": {
			notBefore: 30 * time.Minute,
			edit:      func(w *world) { w.SetNotBefore(2 * time.Hour) },
			want:      isInDoubt,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.SetNotBefore(test.notBefore)
			w.Settle()

			restoreWithMark(w)
			w.Settle()
			if test.edit != nil {
				test.edit(w)
				w.Delegation.Generation++
			}
			w.SetClock(3 * time.Hour)
			showNoTask(w)

			assert.Equal(t, "the next step", describeStep(w.Decide().Step), test.want)
		})
	}
}

// SetNotBefore sets spec.notBefore to an offset from start.
func (w *world) SetNotBefore(after time.Duration) {
	w.Delegation.Spec.NotBefore = &metav1.Time{Time: start.Add(after)}
}

// waitForStart lets the job report that it starts after an hour.
func waitForStart(w *world) {
	w.SetNotBefore(time.Hour)
	w.Settle()
}

// refuseBeforeNotAfter records an attempt that hasn't reached the agent. spec.notAfter follows after a minute.
func refuseBeforeNotAfter(w *world) {
	w.UseGeneratedMessageID()
	w.SetNotAfter(time.Minute)
	w.RecordAttempt(1, wire.NotSent)
}
