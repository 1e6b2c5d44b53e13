// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestUsageOf(t *testing.T) {
	deadline := start.Add(timeout)
	openCall := Usage{TaskUntil: deadline.Add(time.Minute), SendUntil: deadline}
	runningTask := Usage{TaskUntil: untilChanged}

	tests := map[string]struct {
		given func(*world)
		want  Usage
	}{
		"an unsent message doesn't count": {
			given: func(*world) {},
		},
		"an attempt without an outcome is an open send until its deadline": {
			given: func(w *world) { w.JournalAttempt(1) },
			want:  openCall,
		},
		"the attempt of another process is an open send after its recovery has begun": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				w.Settle()
			},
			want: openCall,
		},
		"an attempt is an open send while the status still shows Stalled": {
			given: func(w *world) {
				w.FindNothing()
				w.Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec}
				w.Settle()
				w.JournalAttempt(1)
			},
			want: openCall,
		},
		"the attempt of another process is an open send although the job is stalled": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonJournalInvalid}
				w.Settle()
			},
			want: openCall,
		},
		"a stalled job whose call has ended doesn't count": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonJournalInvalid}
				w.Settle()
			},
		},
		"an attempt in doubt is a task for a minute after its call has ended": {
			given: func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
			want:  Usage{TaskUntil: stampTimeRoundedUp(start).Add(time.Minute)},
		},
		"a job keeps counting until it can be replayed": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
			},
			want: Usage{TaskUntil: untilChanged},
		},
		"a message that the agent says is in progress keeps counting": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.InProgress)
			},
			want: Usage{TaskUntil: untilChanged, SendUntil: untilChanged},
		},
		"an attempt that didn't reach the agent doesn't count": {
			given: func(w *world) { w.RecordAttempt(1, wire.NotSent) },
		},
		"an Unknown message doesn't count": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
				w.Settle()
			},
		},
		"a working task counts": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			want:  runningTask,
		},
		"a task counts while its RemoteAgent is invalid": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec, WaitsFor: v1alpha1.WaitsForAgent}
				w.Settle()
			},
			want: runningTask,
		},
		"a task that waits for a reply doesn't count": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateInputRequired) },
		},
		"a task whose question can't be stored doesn't count": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Poll(askingTask("Pay?"))
				w.Result.StoreError = "the bucket is down"
				w.Settle()
			},
		},
		"a completed task doesn't count": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateCompleted) },
		},
		"a deleted job counts until its task is canceled": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.DeleteAt(time.Minute)
			},
			want: runningTask,
		},
		"a deleted job that only another finalizer keeps doesn't count": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.DeleteAt(time.Minute)
				w.Delegation.Finalizers = []string{"example.com/audit"}
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			got := UsageOf(record.Summarize(w.Delegation))

			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("unexpected usage (-want +got):\n%s", diff)
			}
		})
	}
}
