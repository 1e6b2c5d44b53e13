// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAProcessBelievesOnlyWhatItSaw(t *testing.T) {
	runCases(t, map[string]testCase{
		"sends an id from the UID of an object that is younger than the process": {
			given:    func(w *world) { w.UseGeneratedMessageID() },
			wantCall: wire.SendMessage,
		},
		"looks up an id from the UID of an object that is older than the process": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "uid-1",
		},
		"looks up a message whose attempts are on record as failed": {
			given:    func(w *world) { restartAfterFailedAttempt(w) },
			wantCall: wire.ListTasks,
		},
		"sends a message with failed attempts if the lookup doesn't find it": {
			given: func(w *world) {
				restartAfterFailedAttempt(w)
				w.FindNothing()
			},
			wantCall: wire.SendMessage,
		},
		"looks the message up again after waiting for an input": {
			given: func(w *world) {
				w.FindNothing()
				w.RemoveInput()
				w.Settle()
				w.EndReconcile()
				w.ProvideInput()
			},
			wantCall: wire.ListTasks,
		},
		"doesn't look the message up again after waiting only for a call slot": {
			given: func(w *world) {
				w.FindNothing()
				w.Queue = QueueWait{Since: start, ForCall: true}
				w.SetClock(time.Minute)
				w.Settle()
				w.EndReconcile()
				w.FindContextFree()
			},
			wantCall: wire.SendMessage,
		},
		"looks the message up again if a wait for a call slot has followed a hold": {
			given: func(w *world) {
				w.FindNothing()
				w.Delegation.Spec.Suspend = true
				w.Settle()
				w.EndReconcile()
				w.Delegation.Spec.Suspend = false
				w.Queue = QueueWait{Since: start, ForCall: true}
				w.SetClock(time.Minute)
				w.Settle()
				w.EndReconcile()
				w.FindContextFree()
			},
			wantCall: wire.ListTasks,
		},
		"looks a message up before it is Undelivered": {
			given: func(w *world) {
				restartAfterFailedAttempt(w)
				w.SetClock(time.Hour)
			},
			wantCall: wire.ListTasks,
		},
		"looks a message up before it is Canceled": {
			given: func(w *world) {
				restartAfterFailedAttempt(w)
				w.Cancel()
			},
			wantCall: wire.ListTasks,
		},
		"completes a message that was delivered after the snapshot, even past its deadline": {
			given: func(w *world) {
				restartAfterFailedAttempt(w)
				w.SetClock(time.Hour)
				w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"looks an attempt in doubt up before it is Unknown": {
			given: func(w *world) {
				w.SetDeliveryDeadline(time.Hour)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
			},
			wantCall: wire.ListTasks,
		},
		"looks the message up before the user's Resend": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionResend)
			},
			wantCall: wire.ListTasks,
		},
		"repeats a lookup from before the attempt in doubt before the user's Resend": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionResend)
				w.FindNothing()
				w.Result.Started = start.Add(-time.Second)
				w.EndReconcile()
			},
			wantCall: wire.ListTasks,
		},
		"looks the message up before checking the inputs": {
			given:    func(w *world) { w.RemoveInput() },
			wantCall: wire.ListTasks,
		},
		"looks the message up before checking notAfter": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
				w.SetNotAfter(0)
			},
			wantCall: wire.ListTasks,
		},
		"sends to an agent without lookups": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetLookup(v1alpha1.LookupNone)
				w.Restart()
				w.Ping()
			},
			wantCall: wire.SendMessage,
		},
		"sends an id from the UID if a reachable agent fails the lookup for a minute": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
				failLookupsForAMinute(w, wire.Ambiguous)
				w.FindContextFree()
			},
			wantCall: wire.SendMessage,
		},
		"holds an id from the UID back while the agent is down": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
				failLookupsForAMinute(w, wire.NotSent)
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"holds an id from the manifest back although the agent fails the lookup for a minute": {
			given: func(w *world) {
				w.Restart()
				failLookupsForAMinute(w, wire.Ambiguous)
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentFailing,
		},
		"holds an id from the UID back after one failed lookup": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
				w.Respond(wire.ListTasks, wire.Ambiguous)
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentFailing,
		},
		"holds an id from the UID back while the agent refuses the credentials": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Restart()
				failLookupsForAMinute(w, wire.Unauthorized)
				w.FindContextFree()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAuthenticationFailed,
		},
		"doesn't make a message Undelivered while its lookup waits for the RemoteAgent to be refreshed": {
			given: func(w *world) {
				w.SetDeliveryDeadline(time.Hour)
				w.SetClock(time.Hour)
				w.BreakAgent()
				w.Agent.Problem.Transient = true
			},
			wantStep:  Wait{},
			wantPhase: "",
		},
	})
}

func TestATaskThatIsFoundBeforeTheFirstAttemptGetsAFinalizer(t *testing.T) {
	addsFinalizer := func(t *testing.T, got observed) {
		if len(got.Updates) == 0 || !got.Updates[0].AddsFinalizer {
			t.Errorf("the writes are %+v, want the first to add the finalizer", got.Updates)
		}
	}

	runCases(t, map[string]testCase{
		"a working task gets one": {
			given:      func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      addsFinalizer,
		},
		"a completed task gets one, for its receipt": {
			given:      func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      addsFinalizer,
		},
	})
}

// The message may have been sent long before the Delegation was created.
func TestTheLookupBeforeTheFirstAttemptHasNoTimeLimit(t *testing.T) {
	w := newWorld(t)
	w.UseGeneratedContextID()
	w.Agent.ChoosesContextIDs = true

	w.Expect(testCase{
		wantWrites: new(0),
		wantCall:   wire.ListTasks,
		check: func(t *testing.T, got observed) {
			assert.Same(t, "the lookup's earliest time", got.Call.Query.After, time.Time{})
		},
	})
}

func TestLookupAtAnAgentThatNamesItsContexts(t *testing.T) {
	runCases(t, map[string]testCase{
		"searches back to the creation of the object for an id from the UID": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				letAgentNameContexts(w)
				w.Restart()
			},
			wantCall: wire.ListTasks,
			check:    searchesAllContextsAfter(newWorld(t).Delegation.CreationTimestamp.Add(-maxClockSkew)),
		},
		"searches all times for an id from the manifest, which may be older than a refused attempt": {
			given: func(w *world) {
				letAgentNameContexts(w)
				w.RecordAttempt(1, wire.Unauthorized)
				w.SetClock(time.Minute)
				w.Restart()
			},
			wantCall: wire.ListTasks,
			check:    searchesAllContextsAfter(time.Time{}),
		},
		"searches all contexts for a refinement, which may be in another one than its target": {
			given: func(w *world) {
				letAgentNameContexts(w)
				w.Refine(w.JobWithTask(v1alpha1.TaskStateCompleted))
			},
			wantCall: wire.ListTasks,
			check:    searchesAllContextsAfter(time.Time{}),
		},
	})
}

func TestUndeliveredSaysWhetherAnEarlierDelegationMayHaveDelivered(t *testing.T) {
	runCases(t, map[string]testCase{
		"the reason says so if the agent's tasks have no history": {
			given: func(w *world) {
				w.SetDeliveryDeadline(time.Hour)
				w.SetClock(time.Hour)
				findTaskWithoutHistory(w)
			},
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"the reason says so after failed attempts if the agent has no lookup": {
			given:      func(w *world) { w.EndUndelivered() },
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"a retry keeps the messageId and looks it up first": {
			given: func(w *world) {
				missDeadlineWhileAgentIsDown(w)
				w.RequestRetry()
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71",
		},
	})
}

func TestLookupOfTheNextRetry(t *testing.T) {
	runCases(t, map[string]testCase{
		"follows a failed task whose results couldn't be stored at first": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateFailed)
				w.Result.StoreError = "the webhook is down"
				w.Settle()
				w.Poll(taskIn(v1alpha1.TaskStateFailed))
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
		},
		"follows a failed task, even without spec.retry": {
			given:          func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateFailed) },
			wantCall:       wire.ListTasks,
			wantMessageID:  "m-71-retry-1",
			wantUnfinished: true,
		},
		"follows a rejected task": {
			given:         func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateRejected) },
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
		},
		"fails the job if the agent has no further task": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateFailed)
				w.Settle()
				w.AddTaskCall(wire.ListTasks, defaultTaskID, wire.Result{Outcome: wire.Absent})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"binds the task of the retry": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateFailed)
				w.Settle()
				retry := &wire.Task{ID: "t-5b", State: v1alpha1.TaskStateCompleted}
				w.AddTaskCall(wire.ListTasks, defaultTaskID, wire.Result{Outcome: wire.Accepted, Task: retry})
				w.Settle()
				w.FindTask("t-5b", v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			wantTaskID: new("t-5b"),
		},
	})
}

func TestLookupOfAReply(t *testing.T) {
	runCases(t, map[string]testCase{
		"searches the job's earlier task for a reply to another question": {
			given: func(w *world) {
				rebuildReplyToSecondTask(w)
				w.Delegation.Spec.Continues.Digest = "cccccccccccccccc"
				w.AddTaskCall(wire.SearchTask, "t-5b", wire.Result{Outcome: wire.Absent})
			},
			wantCall: wire.SearchTask,
		},
		"searches the job's latest task": {
			given: func(w *world) {
				rebuildReplyToSecondTask(w)
				w.AddTaskCall(wire.SearchTask, defaultTaskID, wire.Result{Outcome: wire.Absent})
			},
			wantCall: wire.SearchTask,
		},
		"sends a reply that the asking task doesn't have": {
			given: func(w *world) {
				rebuildReplyToSecondTask(w)
				w.AddTaskCall(wire.SearchTask, "t-5b", wire.Result{Outcome: wire.Absent})
			},
			wantCall: wire.SendMessage,
		},
		"completes a reply that an earlier task has": {
			given: func(w *world) {
				rebuildReplyToSecondTask(w)
				w.Delegation.Spec.Continues.Digest = "cccccccccccccccc"
				w.AddTaskCall(wire.SearchTask, defaultTaskID, wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateFailed)})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			wantTaskID: new(defaultTaskID),
		},
		"doesn't search the tasks of another agent's job": {
			given: func(w *world) {
				rebuildReplyToSecondTask(w)
				w.Related.Job.Spec.AgentRef.Name = "decoy"
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
	})
}

func TestTaskWithoutHistoryInTheGeneratedContextHoldsTheMessageBack(t *testing.T) {
	runCases(t, map[string]testCase{
		"the message isn't sent without force": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				findTaskWithoutHistory(w)
			},
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"an agent that deduplicates gets the message": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				w.EnableDeduplication()
				findTaskWithoutHistory(w)
			},
			wantCall: wire.SendMessage,
		},
		"a retry without force doesn't send the message": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				missDeadlineWhileAgentIsDown(w)
				w.RequestRetry()
				w.Settle()
				findTaskWithoutHistory(w)
			},
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"force in a request for another messageId doesn't send the message": {
			given: func(w *world) {
				w.UseGeneratedContextID()
				findTaskWithoutHistory(w)
				w.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71-retry-1", Force: true}
			},
			wantPhase:  v1alpha1.PhaseUndelivered,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
	})
}

func TestALookupIsBounded(t *testing.T) {
	firstContext := record.GenerateContextID("books", "m-71")
	retryContext := record.GenerateContextID("books", "m-71-retry-1")

	runCases(t, map[string]testCase{
		"a refinement searches the contexts of all tasks of its target": {
			given: func(w *world) {
				target := refineDraft(w)
				target.RunRetry(v1alpha1.TaskStateCompleted)
				target.UseGeneratedContextID()
				target.Delegation.Status.ContextID = retryContext
			},
			wantCall: wire.ListTasks,
			check:    searchesContexts(retryContext, firstContext),
		},
		"a refinement allows for one more retry of a failed target": {
			given: func(w *world) {
				target := refineDraft(w)
				target.FailForGood()
				target.UseGeneratedContextID()
				target.Delegation.Status.ContextID = firstContext
			},
			wantCall: wire.ListTasks,
			check:    searchesContexts(firstContext, retryContext),
		},
		"a refinement searches only the context that its target names": {
			given: func(w *world) {
				target := refineDraft(w)
				target.RunRetry(v1alpha1.TaskStateCompleted)
				target.Delegation.Spec.ContextID = "c-1"
				target.Delegation.Status.ContextID = "c-1"
			},
			wantCall: wire.ListTasks,
			check:    searchesContexts("c-1"),
		},
		"a refinement searches all contexts if those of its target aren't known": {
			given: func(w *world) {
				target := refineDraft(w)
				target.RunRetry(v1alpha1.TaskStateCompleted)
				target.UseGeneratedContextID()
				target.Delegation.Status.ContextID = "c-9"
			},
			wantCall: wire.ListTasks,
			check:    searchesAllContextsAfter(time.Time{}),
		},
		"a scheduled run searches back to its time": {
			given: func(w *world) {
				w.Agent.ChoosesContextIDs = true
				w.Delegation.Annotations = map[string]string{v1alpha1.ScheduledTimeAnnotation: "2026-09-30T11:00:00Z"}
			},
			wantCall: wire.ListTasks,
			check:    searchesAllContextsAfter(time.Date(2026, 9, 30, 10, 55, 0, 0, time.UTC)),
		},
		"10,000 tasks are enough before the first attempt": {
			given:    func(w *world) { listTooManyTasks(w) },
			wantCall: wire.SendMessage,
		},
		"the Delivered condition says that there were more tasks": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
				listTooManyTasks(w)
			},
			wantPhase:            v1alpha1.PhaseWorking,
			wantReason:           v1alpha1.ReasonWorking,
			wantDeliveredMessage: "more than 10000 tasks",
		},
		"10,000 tasks prove nothing after an attempt": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
				listTooManyTasks(w)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a lookup that keeps failing after an attempt stalls the job": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
				w.AddCall(wire.ListTasks, agentError("no"))
				w.SetClock(2 * time.Hour)
				w.AddCall(wire.ListTasks, agentError("no"))
			},
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonAgentError,
			wantStalled: new(true),
		},
	})
}

func TestRetryOfARejectedMessageLooksItUp(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up first": {
			given:    func(w *world) { retryRejectedMessage(w) },
			wantCall: wire.ListTasks,
		},
		"sends a message that isn't found": {
			given: func(w *world) {
				retryRejectedMessage(w)
				w.FindNothing()
			},
			wantCall: wire.SendMessage,
		},
		"binds a task that is found": {
			given: func(w *world) {
				retryRejectedMessage(w)
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"doesn't skip a lookup that keeps failing": {
			given: func(w *world) {
				retryRejectedMessage(w)
				w.SetClock(2 * lookupFailureLimit)
				w.Respond(wire.ListTasks, wire.Ambiguous)
				w.RepeatOutcomeFor(2 * lookupFailureLimit)
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentFailing,
		},
	})
}

func TestWhenTheOnlyTaskInTheContextIsTheJobs(t *testing.T) {
	tests := map[string]struct {
		given func(*world)
		want  bool
	}{
		"it is while an attempt is in doubt": {
			given: func(w *world) { w.JournalAttempt(1) },
			want:  true,
		},
		"it isn't before the first attempt": {
			given: func(*world) {},
			want:  false,
		},
		"it isn't in a context that the user has chosen": {
			given: func(w *world) {
				w.Delegation.Spec.ContextID = "month"
				w.JournalAttempt(1)
			},
			want: false,
		},
		"it isn't at a shared agent": {
			given: func(w *world) {
				w.Agent.Shared = true
				w.JournalAttempt(1)
			},
			want: false,
		},
		"it isn't at an agent that deduplicates": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.JournalAttempt(1)
			},
			want: false,
		},
		"it isn't after a forced retry": {
			given: func(w *world) {
				w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
				w.JournalAttempt(1)
			},
			want: false,
		},
		"it isn't after a forced retry whose request has lost its force since": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()
				w.JournalRetry()
				w.WriteOnce()
				w.JournalAttempt(2)

				w.Delegation.Spec.RetryRequest.Force = false
			},
			want: false,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.UseGeneratedContextID()
			test.given(w)
			dec := newDecision(w.state())
			dec.envelope.ContextID = cmp.Or(dec.envelope.ContextID, record.GenerateContextID("books", "m-71"))

			query := dec.lookupCall().Query

			assert.Equal(t, "AcceptsOnlyTask", query.AcceptsOnlyTask, test.want)
		})
	}
}

func TestAnUnknownJobNamesTheTasksInItsContext(t *testing.T) {
	runCases(t, map[string]testCase{
		"names them at its namespace's own agent": {
			given:       func(w *world) { findCandidatesAfterLostResponse(w, "t-1", "t-2") },
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"t-1, t-2"},
		},
		"doesn't name them at a shared agent": {
			given: func(w *world) {
				findCandidatesAfterLostResponse(w, "t-1", "t-2")
				w.Agent.Shared = true
			},
			wantPhase:        v1alpha1.PhaseUnknown,
			wantReason:       v1alpha1.ReasonOutcomeUnknown,
			wantNotInMessage: []string{"t-1, t-2"},
		},
	})
}

func TestALookupWithRejectedCredentialsBacksOffFurtherThanOtherCalls(t *testing.T) {
	w := newWorld(t)
	w.Respond(wire.ListTasks, wire.Unauthorized)
	w.RepeatOutcomeFor(time.Hour)

	got := w.Decide()

	if delay := got.Wait.Until.Sub(w.Now); delay < authBackoff.Max {
		t.Errorf("the next lookup follows after %s, want at least %s", delay, authBackoff.Max)
	}
}

// restartAfterFailedAttempt restarts the manager a minute after an attempt that didn't reach the agent. The messageId is
// the UID, and the deliveryDeadline is an hour.
func restartAfterFailedAttempt(w *world) {
	w.UseGeneratedMessageID()
	w.SetDeliveryDeadline(time.Hour)
	w.RecordAttempt(1, wire.NotSent)
	w.SetClock(time.Minute)
	w.Restart()
}

func failLookupsForAMinute(w *world, outcome wire.Outcome) {
	w.AddCall(wire.ListTasks, wire.Result{Outcome: outcome})
	w.SetClock(lookupFailureLimit)
	w.AddCall(wire.ListTasks, wire.Result{Outcome: outcome})
}

func letAgentNameContexts(w *world) {
	w.Agent.ChoosesContextIDs = true
	w.UseGeneratedContextID()
}

// findTaskWithoutHistory adds a lookup that can't tell whether a task has the message.
func findTaskWithoutHistory(w *world) {
	w.FindNothing()
	w.Result.Code = wire.CodeHistoryMissing
}

// findCandidatesAfterLostResponse loses a response. An hour later, a lookup finds only tasks without a history.
func findCandidatesAfterLostResponse(w *world, taskIDs ...string) {
	w.RecordAttempt(1, wire.Ambiguous)
	w.SetClock(time.Hour)
	w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing, CandidateTaskIDs: taskIDs})
}

func listTooManyTasks(w *world) {
	w.AddCall(wire.ListTasks, wire.Result{
		Outcome: wire.Absent,
		Code:    wire.CodeListingIncomplete,
		Detail:  "the agent lists more than 10000 tasks",
	})
}

// missDeadlineWhileAgentIsDown makes the job Undelivered without an attempt or a successful lookup.
func missDeadlineWhileAgentIsDown(w *world) {
	w.SetDeliveryDeadline(time.Hour)
	w.SetClock(time.Hour)
	w.Respond(wire.ListTasks, wire.NotSent)
	w.Settle()
}

// rebuildReplyToSecondTask makes w a reply that is older than the process. Its job's first task has failed, and t-5b asks.
func rebuildReplyToSecondTask(w *world) {
	job := w.Another()
	job.RunRetry(v1alpha1.TaskStateInputRequired)

	w.ReplyTo(job)
	w.Restart()
	w.VerifyQuestion()
}

// refineDraft makes w a refinement without a contextId, and returns its target, which has no attempt yet.
func refineDraft(w *world) *world {
	target := w.Another()
	w.UseGeneratedContextID()
	w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: "draft"}}
	w.Related.Refined = []*v1alpha1.Delegation{target.Delegation}

	return target
}

func retryRejectedMessage(w *world) {
	w.UseGeneratedMessageID()
	w.RecordAttempt(1, wire.Refused)
	w.RequestRetry()
	w.Settle()
	w.FindContextFree()
}

// searchesContexts checks that the lookup covers all tasks in exactly these contexts.
func searchesContexts(contextID string, others ...string) func(*testing.T, observed) {
	return searchesWithin(wire.Query{ContextID: contextID, OtherContextIDs: others})
}

// searchesAllContextsAfter checks that the lookup is limited only by a time. The zero time is no limit.
func searchesAllContextsAfter(after time.Time) func(*testing.T, observed) {
	return searchesWithin(wire.Query{After: after})
}

func searchesWithin(want wire.Query) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()

		query := got.Call.Query
		assert.Equal(t, "the lookup's context", query.ContextID, want.ContextID)
		if !slices.Equal(query.OtherContextIDs, want.OtherContextIDs) {
			t.Errorf("the lookup's other contexts are %q, want %q", query.OtherContextIDs, want.OtherContextIDs)
		}
		if !query.After.Equal(want.After) {
			t.Errorf("the lookup covers tasks after %s, want %s", query.After, want.After)
		}
	}
}
