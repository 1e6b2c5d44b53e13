// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"reflect"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The manager simulation plays the ordinary stops. These are the races that it can't arrange.
func TestNextWhileSending(t *testing.T) {
	cancelAndFindTask := func(w *world, state v1alpha1.TaskState) {
		w.JournalAttempt(1)
		w.Cancel()
		w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: defaultTaskID, State: state}})
		w.Calls.DropListedContent()
	}

	tests := map[string]struct {
		given func(w *world)
		want  Step
	}{
		"aborts the send of a canceled job whose task is running": {
			given: func(w *world) { cancelAndFindTask(w, v1alpha1.TaskStateWorking) },
			want:  AbortSend{},
		},
		"waits for the response if the task has completed": {
			given: func(w *world) { cancelAndFindTask(w, v1alpha1.TaskStateCompleted) },
			want:  Wait{},
		},
		"aborts the send if the response for a completed task is overdue": {
			given: func(w *world) {
				cancelAndFindTask(w, v1alpha1.TaskStateCompleted)
				w.SetClock(responseGrace)
			},
			want: AbortSend{},
		},
		"aborts the send of a canceled forced retry if a task is running": {
			given: func(w *world) {
				w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
				cancelAndFindTask(w, v1alpha1.TaskStateWorking)
			},
			want: AbortSend{},
		},
		"waits if another process has bound the task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
			},
			want: Wait{},
		},
		"waits if another process has replayed the message": {
			given: func(w *world) {
				w.JournalAttemptBy("manager-2", 2)
				w.Cancel()
			},
			want: Wait{},
		},
		"waits if another process has reported the attempt": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
			},
			want: Wait{},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			got := NextWhileSending(w.state())

			if !reflect.DeepEqual(got, test.want) {
				t.Errorf("the next step is %#v, want %#v", got, test.want)
			}
		})
	}
}

func TestSlowSendExtendsItsDeadline(t *testing.T) {
	tests := map[string]struct {
		given func(w *world)
		// wantDeadline counts from the attempt's start. It is zero for no extension.
		wantDeadline time.Duration
	}{
		"a minute before it passes, to five minutes from then": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.SetClock(4 * time.Minute)
			},
			wantDeadline: 9 * time.Minute,
		},
		"not earlier": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.SetClock(3 * time.Minute)
			},
		},
		"not beyond the end of the wait": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.SetClock(58 * time.Minute)
			},
			wantDeadline: time.Hour,
		},
		"not for a message that is still being written": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.SetClock(4 * time.Minute)
				w.ResponseDeadline = time.Time{}
			},
		},
		"not for the attempt of another process": {
			given: func(w *world) {
				w.JournalAttemptBy("manager-2", 2)
				w.SetClock(4 * time.Minute)
			},
		},
		"not after another process has bound the task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.SetClock(4 * time.Minute)
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ResponseDeadline = start.Add(time.Hour)
			test.given(w)
			w.SetAttemptDeadline(5 * time.Minute)

			step := NextWhileSending(w.state())

			var got time.Duration
			if extension, ok := step.(ExtendDeadline); ok {
				got = extension.Journal.Attempt.Deadline.Sub(start)
			}
			assert.Equal(t, "the time from start to the new deadline", got, test.wantDeadline)
		})
	}
}

func TestCanceledJobWithAnOpenSend(t *testing.T) {
	tests := map[string]struct {
		given func(w *world)
		want  v1alpha1.Reason
	}{
		"needs a user after five minutes if no tasks are listed": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetClock(5 * time.Minute)
			},
			want: v1alpha1.ReasonCancelBlocked,
		},
		"needs a user after five minutes if a lookup finds nothing": {
			given: func(w *world) {
				w.SetClock(5 * time.Minute)
				w.FindNothing()
			},
			want: v1alpha1.ReasonCancelBlocked,
		},
		"needs no user earlier": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetClock(5*time.Minute - time.Second)
			},
			want: v1alpha1.ReasonCanceling,
		},
		"needs no user before the first lookup": {
			given: func(w *world) {
				w.SetClock(5 * time.Minute)
			},
			want: v1alpha1.ReasonCanceling,
		},
		"needs no user if the send is timing out": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetAttemptDeadline(5 * time.Minute)
				w.SetClock(5 * time.Minute)
			},
			want: v1alpha1.ReasonCanceling,
		},
		"needs no user if it is deleted, because the deletion times out": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetClock(5 * time.Minute)
				w.DeleteAt(5 * time.Minute)
			},
			want: v1alpha1.ReasonCanceling,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.JournalAttempt(1)
			w.SetAttemptDeadline(time.Hour)
			w.Cancel()
			test.given(w)

			update := updateWhileSending(w)

			assert.Equal(t, "the reason", update.Status.Reason(), test.want)
		})
	}
}

func TestHeldResponseIsReportedAndItsTimeoutNamesTheField(t *testing.T) {
	w := newWorld(t)
	w.SetLookup(v1alpha1.LookupNone)
	journalLongAttempt(w, 1)

	w.SetClock(record.ReportWaitAfter)
	w.Apply(updateWhileSending(w))
	w.ExpectReason(v1alpha1.ReasonAwaitingResponse, "12:05:00", "spec.delivery.attemptTimeout")

	timeOutLongAttempt(w)
	w.ExpectReason(v1alpha1.ReasonOutcomeUnknown, "spec.delivery.attemptTimeout")
}

func TestDeletedJobReportsWhenItStopsWaitingForItsResponse(t *testing.T) {
	w := newWorld(t)
	w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	journalLongAttempt(w, 1)
	w.ResponseDeadline = start.Add(time.Hour)
	w.SetClock(time.Minute)
	w.DeleteAt(time.Minute)

	update := updateWhileSending(w)

	endOfWait := w.Now.Add(deletionTimeout).UTC().Format(time.RFC3339)
	assert.Contains(t, "the message", update.Status.Message(), endOfWait)
}

// dedup-proxy responds to a replay with InProgress immediately, so no send is open when the deadline passes.
func TestActiveDeadlineBetweenReplays(t *testing.T) {
	startReplaying := func(w *world) {
		w.EnableDeduplication()
		w.RecordAttempt(1, wire.InProgress)
		w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(20))
	}

	runCases(t, map[string]testCase{
		"a job is replayed before its deadline": {
			given: func(w *world) {
				startReplaying(w)
				w.SetClock(10 * time.Second)
			},
			wantCall: wire.SendMessage,
		},
		"an overdue job looks its task up": {
			given: func(w *world) {
				startReplaying(w)
				w.SetClock(time.Minute)
			},
			wantCall: wire.ListTasks,
		},
		"an overdue job is replayed if its task isn't listed": {
			given: func(w *world) {
				startReplaying(w)
				w.SetClock(time.Minute)
				w.FindNothing()
			},
			wantCall: wire.SendMessage,
		},
	})
}

// updateWhileSending returns the next step during an open send, which must be an Update.
func updateWhileSending(w *world) Update {
	w.t.Helper()

	step := NextWhileSending(w.state())
	update, ok := step.(Update)
	if !ok {
		w.t.Fatalf("the next step is %T %+v, want an Update", step, step)
	}

	return update
}
