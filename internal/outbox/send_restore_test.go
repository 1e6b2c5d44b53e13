// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAJobThatWasUnsentInItsBackup(t *testing.T) {
	const (
		isInDoubt = "PresumeAttempt"
		isSent    = "SendMessage"
	)

	tests := map[string]struct {
		given func(*world)
		want  string
	}{
		"is in doubt if a lookup proves nothing": {
			given: func(w *world) { restoreWithMark(w) },
			want:  isInDoubt,
		},
		"is in doubt if the agent lists no tasks": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				restoreWithMark(w)
			},
			want: isInDoubt,
		},
		"is sent if the agent deduplicates": {
			given: func(w *world) {
				w.EnableDeduplication()
				restoreWithMark(w)
			},
			want: isSent,
		},
		"is sent if the lookup is authoritative": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				restoreWithMark(w)
			},
			want: isSent,
		},
		"is in doubt if an authoritative listing is incomplete": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				restoreWithMark(w)
				w.Respond(wire.ListTasks, wire.Absent)
				w.Result.Code = wire.CodeListingIncomplete
			},
			want: isInDoubt,
		},
		"is in doubt at any agent if its messageId was its old UID": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.UseGeneratedMessageID()
				restoreWithMark(w)
			},
			want: isInDoubt,
		},
		"is sent if nothing shows the restore": {
			given: func(w *world) { restoreWithStatus(w) },
			want:  isSent,
		},
		"is in doubt without a mark if its journal has a refused attempt": {
			given: func(w *world) {
				w.FindNothing()
				w.Send(wire.NotSent)
				w.Settle()
				restoreWithStatus(w)
			},
			want: isInDoubt,
		},
		"is in doubt if its retry had begun": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetClock(retryDue)
				beginRetry(w)
				restoreWithStatus(w)
			},
			want: isInDoubt,
		},
		"is in doubt if it was waiting for its retry": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				restoreWithMark(w)
				beginRetry(w)
			},
			want: isInDoubt,
		},
		"is in doubt if its retry had been requested": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
				restoreWithMark(w)
				beginRetry(w)
			},
			want: isInDoubt,
		},
		"is sent if a user requests its retry after the restore": {
			given: func(w *world) {
				w.FailForGood()
				restoreWithMark(w)
				w.RequestRetry()
				w.Delegation.Generation = 2
				beginRetry(w)
			},
			want: isSent,
		},
		"is sent if its task fails after the restore": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Restored = true // an hour before start
				w.SetClock(retryDue)
				beginRetry(w)
			},
			want: isSent,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)

			test.given(w)

			assert.Equal(t, "the next step", describeStep(w.Decide().Step), test.want)
		})
	}
}

func TestTheOutcomeOfAJobThatWasUnsentInItsBackup(t *testing.T) {
	runCases(t, map[string]testCase{
		"is Unknown, and says why": {
			given:       presumeAttempt,
			wantCall:    wire.ListTasks,
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"may have been sent after its backup"},
		},
		"is Unknown despite safeToRepeat": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.Delegation.Spec.SafeToRepeat = true
				presumeAttempt(w)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is that of its task if a lookup finds one": {
			given: func(w *world) {
				restoreWithMark(w)
				w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"is a send after a Resend": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				presumeAttempt(w)
				w.Settle()
				w.Resolve(v1alpha1.ResolutionResend)
				w.SetClock(2 * time.Hour)
				w.Ping()
			},
			wantCall: wire.SendMessage,
		},
		"needs force for a retry if notAfter has passed since": {
			given: func(w *world) {
				w.SetNotAfter(2 * time.Hour)
				restoreWithMark(w)
				w.SetClock(3 * time.Hour)
			},
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantMessage: []string{"after its backup"},
		},
	})
}

// restoreWithStatus restores the job an hour after start. The agent responds, and shows no task.
func restoreWithStatus(w *world) {
	status := w.Delegation.Status
	w.SetClock(time.Hour)
	w.RestoreWithoutStatus()
	w.Delegation.Status = status
	w.Delegation.Generation = 1

	showNoTask(w)
}

func restoreWithMark(w *world) {
	restoreWithStatus(w)
	w.Restored = true
}

func beginRetry(w *world) {
	w.t.Helper()

	w.SetJournal(nextStep[BeginRetry](w).Journal)
	w.ForgetCalls()
	w.Settle()
	showNoTask(w)
}

func showNoTask(w *world) {
	w.Ping()
	w.FindContextFree()
	w.FindNothing()
}

func presumeAttempt(w *world) {
	w.t.Helper()

	restoreWithMark(w)
	w.SetJournal(nextStep[PresumeAttempt](w).Journal)
	w.ForgetCalls()
}
