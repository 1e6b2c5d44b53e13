// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAutomaticRetry(t *testing.T) {
	runCases(t, map[string]testCase{
		"the write that sees a failed task makes the job Pending, not Failed": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateFailed)
			},
			wantWrites:     new(1),
			wantWaitUntil:  retryDue,
			wantPhase:      v1alpha1.PhasePending,
			wantReason:     v1alpha1.ReasonRetrying,
			wantMessage:    []string{"begins at", "retry 1 of 2", "the task has failed"},
			wantStalled:    new(false),
			wantUnfinished: true,
		},
		"the retry begins in the journal after the backoff": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetClock(retryDue)
			},
			wantWrites:  new(0),
			wantStep:    BeginRetry{},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonRetrying,
			wantMessage: []string{"begins at"},
			check:       beginsRetry(record.Retry{Number: 1, EarlierTasks: 1, EarlierAttempts: 1, NoWork: true}),
		},
		"the retry has a new messageId, and its attempts count on": {
			given: func(w *world) {
				beginAutomaticRetry(w)
				w.Ping()
			},
			wantWrites:          new(0),
			wantCall:            wire.SendMessage,
			wantAttempt:         2,
			wantMessageID:       "m-71-retry-1",
			wantStatusMessageID: "m-71-retry-1",
			wantPhase:           v1alpha1.PhasePending,
			wantReason:          v1alpha1.ReasonRetrying,
		},
		"the retry looks its messageId up first, since a rebuilt cluster may have sent it": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetLookup(v1alpha1.LookupBestEffort)
				w.SetClock(retryDue)
				w.Settle()
			},
			wantWrites:    new(0),
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonRetrying,
		},
		"spec.suspend holds the message of a retry back": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Suspend()
				w.SetClock(retryDue)
				w.Settle()
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonSuspended,
		},
		"the TTL doesn't run between two retries": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(0))
				w.SetClock(time.Second)
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonRetrying,
			wantMessage: []string{"begins at"},
		},
		"activeDeadlineSeconds counts from the start of each task": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
				w.SetClock(time.Hour)
				w.RunTask("t-5b", v1alpha1.TaskStateWorking)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestOtherEndsAreNotRetriedAutomatically(t *testing.T) {
	runCases(t, map[string]testCase{
		"a rejected task isn't retried": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateRejected)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
		"a task that the agent canceled isn't retried": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCanceled)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCanceled,
			wantReason: v1alpha1.ReasonCanceledByAgent,
		},
		"an undelivered message isn't retried": {
			given: func(w *world) {
				w.EndUndelivered()
				w.SetClock(2 * time.Hour)
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantMessage: []string{"did not accept the message within"},
		},
	})
}

func TestLostTaskIsRetriedIfTheJobMayRunTwice(t *testing.T) {
	w := newWorld(t)
	runJobThatMayRunTwice(w)
	w.Delegation.Status.StateMessage = "reading the ledger"

	denyTaskForAMinute(w)
	w.JournalRetry()
	w.Settle()

	status := &w.Delegation.Status
	assert.Equal(t, "the messageId", status.Delivery.MessageID, "m-71-retry-1")
	assert.Equal(t, "the task in the history", status.RetryHistory[0].TaskID, defaultTaskID)
	assert.Equal(t, "the reason in the history", status.RetryHistory[0].Reason, v1alpha1.ReasonTaskNotFound)
	assert.Omits(t, "the cause in the history", status.RetryHistory[0].Message, "reading the ledger")
}

// The response to the reply may still bring the result, and then the retry would repeat completed work.
func TestRetryOfALostTaskAwaitsAReplyInFlight(t *testing.T) {
	w := newWorld(t)
	runJobThatMayRunTwice(w)
	w.Related.ReplySending = true

	denyTaskForAMinute(w)
	w.Settle()

	assert.Equal(t, "the retry during the reply", w.Journal().Retry.Number, 0)

	w.Related.ReplySending = false
	w.Settle()

	assert.Equal(t, "the retry after the reply", w.Journal().Retry.Number, 1)
}

func TestOutageDoesNotCountTowardTheLossOfATask(t *testing.T) {
	w := newWorld(t)
	runJobThatMayRunTwice(w)
	pollAt := func(at time.Duration, outcome wire.Outcome) {
		w.SetClock(at)
		w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: outcome})
		w.Settle()
	}

	const outageEnd = 2 * taskLostAfter
	pollAt(time.Second, wire.Absent)
	pollAt(2*time.Second, wire.NotSent)
	pollAt(outageEnd, wire.Absent)

	assert.Equal(t, "the retry right after the outage", w.Journal().Retry.Number, 0)

	pollAt(outageEnd+taskLostAfter, wire.Absent)

	assert.Equal(t, "the retry a minute later", w.Journal().Retry.Number, 1)
}

func TestLostTaskIsNotRetried(t *testing.T) {
	tests := map[string]func(w *world){
		"without spec.retry":   func(w *world) { w.Delegation.Spec.Retry = nil },
		"without safeToRepeat": func(w *world) { w.Delegation.Spec.SafeToRepeat = false },
		"beyond the limit":     func(w *world) { w.AllowRetries(0) },
		"after notAfter":       func(w *world) { w.SetNotAfter(time.Second) },
		"after a restore":      func(w *world) { w.Delegation.UID = "uid-restored" },
		"without the journal":  (*world).RemoveJournal,
		"after a cancellation": func(w *world) {
			w.Cancel()
			w.Delegation.Status.Delivery.Cancellation = v1alpha1.CancellationRefused
		},
		"after the active deadline": func(w *world) {
			w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(30))
			w.Delegation.Status.Delivery.Cancellation = v1alpha1.CancellationRefused
		},
		"for a refinement": func(w *world) { w.Refine(w.JobWithTask(v1alpha1.TaskStateCompleted)) },
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			runJobThatMayRunTwice(w)
			given(w)

			denyTaskForAMinute(w)
			w.Settle()

			w.ExpectReason(v1alpha1.ReasonTaskNotFound)
		})
	}
}

func TestRetryLimit(t *testing.T) {
	runCases(t, map[string]testCase{
		"the job is Failed when the task of its last retry fails": {
			given: func(w *world) {
				w.AllowRetries(1)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
				w.SetClock(retryDue)
				w.RunTask("t-5b", v1alpha1.TaskStateFailed)
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantCommand: "retry reconcile",
		},
		"a limit that is lowered before the retry makes the job Failed": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Delegation.Spec.Retry.Limit = 0
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"a policy that is removed before the retry makes the job Failed": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Delegation.Spec.Retry = nil
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"a limit that is raised doesn't reopen a Failed job": {
			given: func(w *world) {
				w.FailForGood()
				w.Delegation.Spec.Retry.Limit = 5
				w.SetClock(time.Hour)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"the task of a requested retry counts for the limit": {
			given: func(w *world) {
				w.FailForGood()
				w.Delegation.Spec.Retry.Limit = 1
				w.RequestRetry()
				w.RunTask("t-5b", v1alpha1.TaskStateFailed)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
	})
}

func TestJobThatFailsTwiceAndCompletes(t *testing.T) {
	w := newWorld(t)
	w.AllowRetries(2)
	w.UseGeneratedContextID()

	w.RunTask("t-1", v1alpha1.TaskStateFailed)
	w.SetClock(time.Minute)
	w.RunTask("t-2", v1alpha1.TaskStateFailed)
	w.SetClock(2 * time.Minute)
	w.RunTask("t-3", v1alpha1.TaskStateCompleted)

	status := w.Delegation.Status
	assert.Equal(t, "the phase", status.Phase, v1alpha1.PhaseCompleted)
	assert.Equal(t, "status.taskId", status.TaskID, "t-3")
	assert.Equal(t, "status.contextId", status.ContextID, record.GenerateContextID("books", "m-71-retry-2"))
	assert.Equal(t, "status.delivery.messageId", status.Delivery.MessageID, "m-71-retry-2")
	assert.Equal(t, "status.delivery.retry", status.Delivery.Retry, 2)
	assert.Equal(t, "status.attempts", status.Attempts, 3)
	assert.Equal(t, "status.recoveredBy", status.RecoveredBy, "")

	wantHistory := []v1alpha1.RetryRecord{
		{MessageID: "m-71", TaskID: "t-1", Reason: "Failed", Time: *stampTime(start.Add(time.Minute))},
		{MessageID: "m-71-retry-1", TaskID: "t-2", Reason: "Failed", Time: *stampTime(start.Add(2 * time.Minute))},
	}
	wantHistory[0].FirstAttemptTime = stampTime(start)
	wantHistory[1].FirstAttemptTime = stampTime(start.Add(time.Minute))
	if diff := cmp.Diff(wantHistory, status.RetryHistory); diff != "" {
		t.Errorf("unexpected retry history (-want +got):\n%s", diff)
	}
}

func TestRetryHistoryKeepsTheBeginningOfTheFailure(t *testing.T) {
	const beginning = "no column line_id"
	w := newWorld(t)
	w.FailForGood()
	w.Delegation.Status.StateMessage = beginning + strings.Repeat("ä", 256)

	w.RequestRetry()
	w.RunTask(defaultTaskID, v1alpha1.TaskStateCompleted)

	got := w.Delegation.Status.RetryHistory[0].Message
	if !strings.HasPrefix(got, beginning) {
		t.Errorf("the message is %q, want it to begin with %q", got, beginning)
	}
	if len(got) > 256 {
		t.Errorf("the message has %d bytes, want at most 256", len(got))
	}
	if !utf8.ValidString(got) {
		t.Errorf("the message is %q, want valid UTF-8", got)
	}
}

func TestRetryHistoryKeepsTheLatestEntries(t *testing.T) {
	w := newWorld(t)
	w.FailForGood()

	for range maxRetryHistory + 1 {
		w.RequestRetry()
		w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
	}

	history := w.Delegation.Status.RetryHistory
	if len(history) != maxRetryHistory {
		t.Fatalf("the history has %d entries, want %d", len(history), maxRetryHistory)
	}
	assert.Equal(t, "the oldest messageId", history[0].MessageID, "m-71-retry-1")
}

func TestCancelStopsRetries(t *testing.T) {
	runCases(t, map[string]testCase{
		"a job that is canceled between two retries is Canceled": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.Cancel()
				w.SetClock(retryDue)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
			wantStalled: new(false),
		},
		"a job that is canceled after the journal write of its retry sends nothing": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetClock(retryDue)
				w.JournalRetry()
				w.Cancel()
			},
			wantWrites:  new(2),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
		},
		"a job that is canceled during a retry cancels the task of that retry": {
			given: func(w *world) {
				w.RunRetry(v1alpha1.TaskStateWorking)
				w.Cancel()
			},
			wantWrites:     new(0),
			wantCall:       wire.CancelTask,
			wantCallTaskID: "t-5b",
			wantPhase:      v1alpha1.PhaseWorking,
			wantReason:     v1alpha1.ReasonWorking,
		},
		"a task that fails after a cancel isn't retried": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.Cancel()
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateFailed)
			},
			wantWrites:  new(2),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantCommand: "create NEW-NAME --from reconcile",
		},
		"a canceled job ignores a retry in its journal": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
				w.Poll(taskIn(v1alpha1.TaskStateCanceled))
				w.Settle()
				w.SetJournal(record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1, Started: start}})
			},
			wantPhase:  v1alpha1.PhaseCanceled,
			wantReason: v1alpha1.ReasonCanceled,
			wantTaskID: new(defaultTaskID),
		},
	})
}

func TestDeletionStopsRetries(t *testing.T) {
	runCases(t, map[string]testCase{
		"a job that is deleted between two retries loses its finalizer": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.DeleteAt(0)
				w.SetClock(retryDue)
			},
			wantWrites:  new(0),
			wantStep:    RemoveFinalizer{},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonRetrying,
			wantMessage: []string{"begins at"},
		},
		"a job that is deleted after the journal write of its retry loses its finalizer": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetClock(retryDue)
				w.JournalRetry()
				w.DeleteAt(retryDue)
			},
			wantWrites: new(1),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
		},
		"a job that is deleted during a retry cancels the task of that retry": {
			given: func(w *world) {
				w.RunRetry(v1alpha1.TaskStateWorking)
				w.DeleteAt(retryDue)
			},
			wantWrites:     new(0),
			wantCall:       wire.CancelTask,
			wantCallTaskID: "t-5b",
			wantPhase:      v1alpha1.PhaseWorking,
			wantReason:     v1alpha1.ReasonWorking,
		},
		"a deleted job ignores a request for a retry": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
				w.DeleteAt(0)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
	})
}

func TestNotAfterStopsAutomaticRetries(t *testing.T) {
	const notAfter = time.Minute
	beginRetryInTime := func(w *world) {
		w.FailWithRetriesLeft()
		w.SetNotAfter(notAfter)
		w.SetClock(retryDue)
		w.Settle()
	}

	runCases(t, map[string]testCase{
		"a task fails for good if its retry would begin after notAfter": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.SetNotAfter(10 * time.Second)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"a job is Failed if notAfter passes before its retry begins": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetNotAfter(notAfter)
				w.SetClock(notAfter)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"a retry that has begun isn't sent after notAfter": {
			given: func(w *world) {
				beginRetryInTime(w)
				w.SetClock(notAfter)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"a retry that didn't reach the agent isn't sent again after notAfter": {
			given: func(w *world) {
				beginRetryInTime(w)
				w.Send(wire.NotSent)
				w.Settle()
				w.SetClock(notAfter)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantMessage: []string{"spec.notAfter"},
		},
		"a retry that the agent may have is recovered after notAfter": {
			given: func(w *world) {
				beginRetryInTime(w)
				w.EnableDeduplication()
				w.Send(wire.Ambiguous)
				w.Settle()
				w.SetClock(notAfter)
			},
			wantWrites:          new(0),
			wantCall:            wire.SendMessage,
			wantAttempt:         3,
			wantMessageID:       "m-71-retry-1",
			wantStatusMessageID: "m-71-retry-1",
			wantPhase:           v1alpha1.PhaseSending,
			wantReason:          v1alpha1.ReasonRecovering,
		},
		"a requested retry is sent after notAfter": {
			given: func(w *world) {
				w.FailForGood()
				w.SetNotAfter(notAfter)
				w.SetClock(time.Hour)
				w.RequestRetry()
				w.Settle()
				w.Ping()
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
		},
	})
}

func TestRetryAndAnotherDelegationWithItsMessageID(t *testing.T) {
	runCases(t, map[string]testCase{
		"a job that ended without a task doesn't take its messageId back, even with force": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()

				other := w.Another()
				createAMinuteLater(other)
				addJobWithSameMessageID(w, other)
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"a messageId is in use while the retry of its job is pending": {
			given: func(w *world) {
				other := w.Another()
				other.EndUndelivered()
				other.ForceRetry()

				createAMinuteLater(w)
				addJobWithSameMessageID(w, other)
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"a messageId stays in use if a later retry of its job was refused": {
			given: func(w *world) {
				other := w.Another()
				other.FailForGood()
				other.RequestRetry()
				other.Send(wire.Refused)
				other.Settle()

				createAMinuteLater(w)
				addJobWithSameMessageID(w, other)
				w.SetClock(time.Minute + handoverWait)
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"a job that had a task keeps its messageId": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()

				other := w.Another()
				createAMinuteLater(other)
				addJobWithSameMessageID(w, other)

				w.Settle()
				w.Ping()
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
		},
	})
}

func TestRefinementOfARetriedJob(t *testing.T) {
	refineAnotherJob := func(w *world) *world {
		job := w.Another()
		w.UseGeneratedMessageID()
		w.Refine(job.Delegation)

		return job
	}

	runCases(t, map[string]testCase{
		"a refinement waits between two retries": {
			given: func(w *world) {
				job := refineAnotherJob(w)
				job.FailWithRetriesLeft()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"to finish"},
		},
		"a refinement waits while a retry is requested": {
			given: func(w *world) {
				job := refineAnotherJob(w)
				job.FailForGood()
				job.RequestRetry()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"to finish"},
		},
		"a refinement waits for a retry of a job without a task": {
			given: func(w *world) {
				job := refineAnotherJob(w)
				job.EndUndelivered()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonDependencyFailed,
			wantMessage: []string{"waiting for a retry"},
		},
		"a refinement waits for a retry only until its own deadline": {
			given: func(w *world) {
				job := refineAnotherJob(w)
				job.EndUndelivered()
				w.SetDeliveryDeadline(time.Hour)
				w.SetClock(time.Hour)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"did not accept the message within"},
		},
		"a refinement refers to the task of the last retry": {
			given: func(w *world) {
				job := refineAnotherJob(w)
				job.RunRetry(v1alpha1.TaskStateCompleted)
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			check: func(t *testing.T, got observed) {
				if diff := cmp.Diff([]string{"t-5b"}, got.Call.Envelope.References); diff != "" {
					t.Errorf("unexpected references (-want +got):\n%s", diff)
				}
			},
		},
	})
}

// beginAutomaticRetry runs a task that fails, and begins the first retry. That retry has no attempt yet.
func beginAutomaticRetry(w *world) {
	w.t.Helper()

	w.FailWithRetriesLeft()
	w.SetClock(retryDue)
	w.Settle()
}

// createAMinuteLater makes the job a new one that is a minute younger than a job after AllowRetries.
func createAMinuteLater(w *world) {
	w.AllowRetries(0)
	w.SetClock(time.Minute)
	w.Delegation.CreationTimestamp.Time = w.Now
}

func addJobWithSameMessageID(w, other *world) {
	other.Delegation.Name = "other"
	other.Delegation.UID = "uid-2"
	w.Related.SameMessage = []*v1alpha1.Delegation{other.Delegation}
}

// beginsRetry checks the retry that a BeginRetry writes to the journal, except for its time and UID.
func beginsRetry(want record.Retry) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()

		begin, _ := got.Step.(BeginRetry)
		retry := begin.Journal.Retry
		retry.Started = time.Time{}
		retry.DelegationUID = ""

		assert.Same(t, "the retry", retry, want)
	}
}

// runJobThatMayRunTwice starts the task of a job with spec.retry and safeToRepeat.
func runJobThatMayRunTwice(w *world) {
	w.t.Helper()

	w.AllowRetries(2)
	w.Delegation.Spec.SafeToRepeat = true
	w.RunTask(defaultTaskID, v1alpha1.TaskStateWorking)
}

func denyTaskForAMinute(w *world) {
	w.SetClock(time.Minute)
	w.Respond(wire.GetTask, wire.Absent)
	w.RepeatOutcomeFor(time.Minute)
}
