// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMessagesOfAContextAreSerialized(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits for a task that asks": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addTaskToContext(w, v1alpha1.TaskStateInputRequired)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"Delegation other is ahead"},
		},
		"waits for a task that works": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addTaskToContext(w, v1alpha1.TaskStateWorking)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"waits for an attempt in doubt": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := w.Another()
				other.JournalAttempt(1)
				addToContext(w, other, "other", time.Minute)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"waits for an Unknown message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := w.Another()
				other.StayUnknownFor(0)
				addToContext(w, other, "other", time.Minute)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"waits after a failed attempt too": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.SetClock(time.Minute)
				addTaskToContext(w, v1alpha1.TaskStateInputRequired)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"waits for an older message that is ready": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addToContext(w, readyMessage(w), "other", -time.Minute)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"waits for the message before it in the queue": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addTaskToContext(w, v1alpha1.TaskStateInputRequired)
				addToContext(w, queuedMessage(w), "second", -2*time.Minute)
				addToContext(w, queuedMessage(w), "third", -time.Minute)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"third"},
		},
		"waits for the message that its context was generated for, even if that is suspended": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := readyMessage(w)
				other.Suspend()
				other.UseGeneratedContextID()
				addToContext(w, other, "other", time.Minute)
				w.Delegation.Spec.ContextID = address(other.Delegation, relatedObjects{}, false).ContextID
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"other"},
		},
		"doesn't wait for a task that has ended": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addTaskToContext(w, v1alpha1.TaskStateFailed)
			},
			wantCall: wire.SendMessage,
		},
		"doesn't wait for an abandoned attempt": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := w.Another()
				other.StayUnknownFor(0)
				other.Resolve(v1alpha1.ResolutionAbandon)
				other.Settle()
				addToContext(w, other, "other", -time.Minute)
			},
			wantCall: wire.SendMessage,
		},
		"doesn't wait for a younger message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				addToContext(w, readyMessage(w), "other", time.Minute)
			},
			wantCall: wire.SendMessage,
		},
		"doesn't wait for a suspended message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := readyMessage(w)
				other.Suspend()
				other.Settle()
				addToContext(w, other, "other", -time.Minute)
			},
			wantCall: wire.SendMessage,
		},
		"doesn't wait for a message that lacks an input": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := readyMessage(w)
				other.RemoveInput()
				other.Settle()
				addToContext(w, other, "other", -time.Minute)
			},
			wantCall: wire.SendMessage,
		},
		"never holds back the replay of an attempt in doubt": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
				addTaskToContext(w, v1alpha1.TaskStateInputRequired)
			},
			wantCall: wire.SendMessage,
		},
	})
}

func TestContextIsListedAtTheAgent(t *testing.T) {
	runCases(t, map[string]testCase{
		"lists and reserves a context that the spec names": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				forgetListing(w)
			},
			wantCall:      wire.ListContext,
			wantContextID: "c-recon-09",
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "NeedsFreeContext", got.Call.NeedsFreeContext, true)
			},
		},
		"lists a generated context if the lookup is from an earlier reconcile": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				w.FindNothing()
				w.EndReconcile()
				forgetListing(w)
			},
			wantCall: wire.ListContext,
		},
		"repeats a listing from an earlier reconcile": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.EndReconcile()
			},
			wantCall: wire.ListContext,
		},
		"waits for an unfinished task": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				findTaskInContext(w, "t-orphan")
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForContext,
			wantMessage: []string{"t-orphan"},
		},
		"lists a context with an unfinished task again": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				findTaskInContext(w, "t-orphan")
				w.Settle()
				w.EndReconcile()
				w.SetClock(time.Minute)
			},
			wantCall: wire.ListContext,
		},
		"keeps backing off from a busy context after a 429": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetClock(20 * time.Second)
				findTaskInContext(w, "t-orphan")
				w.SetClock(time.Minute)
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests})
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{"t-orphan"}})
				w.Settle()
				w.EndReconcile()
				w.SetClock(time.Minute + 10*time.Second)
			},
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonWaitingForContext,
			wantWaitUntil: 80 * time.Second, // after half of the 40 seconds for which the context has been busy
		},
		"stalls if the listing keeps failing": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Ambiguous, Code: "HTTP500"})
				w.SetClock(time.Hour)
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Ambiguous, Code: "HTTP500"})
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentError,
			wantStalled: new(true),
			wantMessage: []string{"taskLookup", "repeats the work"},
		},
		"sends if the agent lists no tasks": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Refused, Code: wire.CodeLookupUnsupported})
			},
			wantCall: wire.SendMessage,
		},
		"sends if the agent refuses the listing for another reason": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Refused, Code: "InvalidParams"})
			},
			wantCall: wire.SendMessage,
		},
		"doesn't ask an agent without lookups": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetLookup(v1alpha1.LookupNone)
				forgetListing(w)
			},
			wantCall: wire.Ping,
		},
		"doesn't list a context that derives from the UID": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.UseGeneratedContextID()
				forgetListing(w)
			},
			wantCall: wire.Ping,
		},
		"lists a context that derives from the UID for a retry, since others may have used it after the end": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.UseGeneratedContextID()
				w.SetNotAfter(0)
				w.Settle()
				w.RequestRetry()
				w.JournalRetry()
			},
			wantCall: wire.ListContext,
		},
		"lists a context that derives from the UID if the spec names it": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Delegation.Spec.ContextID = record.GenerateContextID("books", "uid-1")
				forgetListing(w)
			},
			wantCall: wire.ListContext,
		},
		"doesn't list a generated context that the lookup found empty": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				w.FindNothing()
				forgetListing(w)
			},
			wantCall: wire.SendMessage,
		},
		"lists a generated context in which the lookup found a task": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				w.EnableDeduplication()
				w.Respond(wire.ListTasks, wire.Absent)
				w.Result.Code = wire.CodeHistoryMissing
				forgetListing(w)
			},
			wantCall: wire.ListContext,
		},
		"recovers a task that may be the message's own by a replay": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.FindNothing()
				findTaskInContext(w, "t-orphan")
				w.Result.Code = wire.CodeHistoryMissing
			},
			wantCall: wire.SendMessage,
		},
		"waits for a task without a history if the messageId is new": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.EnableDeduplication()
				findTaskInContext(w, "t-orphan")
				w.Result.Code = wire.CodeHistoryMissing
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForContext,
		},
	})
}

func TestMessageWaitsForAnyUnfinishedTaskInItsContext(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits for a task that a younger Delegation has found": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				other := w.Another()
				other.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
				other.Settle()
				addToContext(w, other, "younger", time.Minute)
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForContext,
		},
		"waits for another message's task at an agent that deduplicates": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.FindNothing()
				findTaskInContext(w, "t-other")
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForContext,
		},
		"waits for a task without a history at an agent that doesn't deduplicate": {
			given: func(w *world) {
				w.FindNothing()
				findTaskInContext(w, "t-other")
				w.Result.Code = wire.CodeHistoryMissing
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForContext,
		},
	})
}

func TestOnlyTheNextMessagesOfAQueueAreWoken(t *testing.T) {
	w := newWorld(t)
	for i, name := range []string{"a", "b", "c", "d"} {
		addToContext(w, queuedMessage(w), name, time.Duration(i)*time.Minute)
	}
	queue := summarize(w.Related.InContext...)

	var woken []types.UID
	for _, message := range NextInContext(queue[1], queue) {
		woken = append(woken, message.UID)
	}

	if want := []types.UID{"uid-a", "uid-c"}; !slices.Equal(woken, want) {
		t.Errorf("a change of b wakes %v, want %v", woken, want)
	}
}

func TestAJobDoesNotWaitForAnOutdatedCopyOfItself(t *testing.T) {
	w := newWorld(t)
	w.FindNothing()

	cached := w.Another()
	cached.JournalAttempt(1)
	w.Related.InContext = []*v1alpha1.Delegation{cached.Delegation}

	w.Expect(testCase{wantCall: wire.SendMessage})
}

// addToContext puts another Delegation into the context of w. It was created so much later than the default job.
func addToContext(w, other *world, name string, later time.Duration) {
	other.Rename(name)
	other.Delegation.CreationTimestamp.Time = other.Delegation.CreationTimestamp.Add(later)
	w.Related.InContext = append(w.Related.InContext, other.Delegation)
}

// addTaskToContext puts a younger job named "other" into the context of w. Its task is in a state.
func addTaskToContext(w *world, state v1alpha1.TaskState) {
	other := w.Another()
	other.BindTask(state)
	addToContext(w, other, "other", time.Minute)
}

// readyMessage returns another job that nothing holds back.
func readyMessage(w *world) *world {
	other := w.Another()
	other.UseGeneratedMessageID()

	return other
}

// queuedMessage returns another job whose status shows that it waits for its context.
func queuedMessage(w *world) *world {
	first := w.Another()
	first.BindTask(v1alpha1.TaskStateWorking)

	queued := readyMessage(w)
	addToContext(queued, first, "first", -time.Hour)
	queued.Settle()

	return queued
}

// findTaskInContext adds a listing of the context that shows an unfinished task.
func findTaskInContext(w *world, taskID string) {
	w.AddCall(wire.ListContext, wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{taskID}})
}

// forgetListing drops the listing of the context that a world has by default.
func forgetListing(w *world) {
	delete(w.Calls, CallKey{Operation: wire.ListContext})
}
