// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func looksFor(messageID string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); call.Query.MessageID != messageID {
			t.Errorf("the lookup is for message %q, want %s", call.Query.MessageID, messageID)
		}
	}
}

// hasTaskID checks the task in the status; empty for none.
func hasTaskID(task string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if s.TaskID != task {
			t.Errorf("the status has task %q, want %q", s.TaskID, task)
		}
	}
}

func TestAProcessBelievesOnlyWhatItSaw(t *testing.T) {
	failed := func() *world {
		return expiring(withGeneratedID(), time.Hour).recorded(1, wire.NotSent).at(time.Minute).restarted()
	}
	failing := func(w *world, outcome wire.Outcome) *world {
		lookup := CallKey{Operation: wire.ListTasks}
		return w.restarted().add(lookup, wire.Result{Outcome: outcome}).at(lookupFailureLimit).
			add(lookup, wire.Result{Outcome: outcome})
	}
	withoutInput := newWorld()
	withoutInput.Body.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	held, queued := newWorld().notFound(), newWorld().notFound().at(time.Minute)
	held.Body.Problem, queued.QueuedSince = withoutInput.Body.Problem, start
	held.advance().Calls.DropPayload()
	queued.advance().Calls.DropPayload()
	held.Body.Problem = nil
	const pending, unreachable = v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable
	outdated := unknownFor(0).resolved(v1alpha1.ResolutionResend, "").notFound().begunAt(-time.Second)
	outdated.Calls.DropPayload()
	refreshing := expiring(newWorld(), time.Hour).at(time.Hour).withAgentProblem()
	refreshing.Agent.Problem.Transient = true
	runRows(t,
		calling("an id from the UID of an object that is younger than the process is sent", withGeneratedID(), wire.SendMessage),
		calling("an id from the UID of an object that is older than the process is looked up",
			withGeneratedID().restarted(), wire.ListTasks, looksFor("uid-1")),
		calling("a message whose attempts are on record as failed is looked up", failed(), wire.ListTasks),
		calling("that message is sent if the lookup doesn't find it", failed().notFound(), wire.SendMessage),
		calling("a message that has waited for an input since its lookup is looked up again", held, wire.ListTasks),
		calling("a message that has only waited for a call slot is sent", queued.contextFree(), wire.SendMessage),
		calling("a message is looked up before it is Undelivered", failed().at(time.Hour), wire.ListTasks),
		calling("a message is looked up before it is Canceled", failed().withCancel(), wire.ListTasks),
		resting("a message that was delivered after the snapshot completes past its deadline",
			failed().at(time.Hour).task(wire.ListTasks, "t-5a", v1alpha1.TaskStateCompleted, start),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
		calling("an attempt in doubt is looked up before it is Unknown",
			expiring(newWorld(), time.Hour).recorded(1, wire.Ambiguous).at(time.Hour), wire.ListTasks),
		calling("the user's Resend is looked up first", unknownFor(0).resolved(v1alpha1.ResolutionResend, ""), wire.ListTasks),
		calling("the lookup comes before the check of the inputs", withoutInput, wire.ListTasks),
		calling("the lookup comes before the check of notAfter", withGeneratedID().restarted().withNotAfter(0), wire.ListTasks),
		calling("an agent without lookups holds nothing back",
			withGeneratedID().lookup(v1alpha1.LookupNone).restarted().pinged(), wire.SendMessage),
		calling("an id from the UID is sent if a reachable agent fails the lookup for a minute",
			failing(withGeneratedID(), wire.Ambiguous).contextFree(), wire.SendMessage),
		resting("an id from the UID waits while the agent is down", failing(withGeneratedID(), wire.NotSent), pending, unreachable),
		resting("an id from the manifest waits although the agent fails the lookup for a minute",
			failing(newWorld(), wire.Ambiguous), pending, v1alpha1.ReasonAgentFailing),
		resting("an id from the UID waits after one failed lookup",
			withGeneratedID().restarted().result(wire.ListTasks, wire.Ambiguous), pending, v1alpha1.ReasonAgentFailing),
		resting("an id from the UID waits while the agent refuses the credentials",
			failing(withGeneratedID(), wire.Unauthorized).contextFree(), pending,
			v1alpha1.ReasonAuthenticationFailed),
		calling("a lookup from before the attempt in doubt is repeated before the user's Resend", outdated, wire.ListTasks),
		resting("a message isn't Undelivered while its lookup waits for the RemoteAgent to be refreshed", refreshing, "", ""),
	)
}

func TestLookupAtAnAgentThatNamesItsContexts(t *testing.T) {
	naming := func(w *world) *world {
		w.Agent.ChoosesContextIDs, w.Delegation.Spec.ContextID = true, ""
		return w
	}
	searches := func(after time.Time) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
			if q := step.(Call).Query; q.ContextID != "" || !q.After.Equal(after) {
				t.Errorf("the lookup is %+v, want one in all contexts after %s", q, after)
			}
		}
	}
	refining := naming(newWorld())
	refining.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: "job"}}
	refining.Related.Refined = []*v1alpha1.Delegation{jobIn(v1alpha1.TaskStateCompleted)}
	runRows(t,
		calling("an id from the UID is younger than its object", naming(withGeneratedID()).restarted(), wire.ListTasks,
			searches(withGeneratedID().Delegation.CreationTimestamp.Add(-maxClockSkew))),
		calling("an id from the manifest may be older than a refused attempt",
			naming(newWorld()).recorded(1, wire.Unauthorized).at(time.Minute).restarted(),
			wire.ListTasks, searches(time.Time{})),
		calling("a refinement may be in another context than its target", refining, wire.ListTasks, searches(time.Time{})),
	)
}

func TestUndeliveredSaysWhetherAnEarlierDelegationMayHaveDelivered(t *testing.T) {
	expired := func() *world { return expiring(newWorld(), time.Hour).at(time.Hour) }
	runRows(t,
		resting("the reason says so if the agent's tasks have no history",
			expired().notFound().code(wire.CodeHistoryMissing), v1alpha1.PhaseUndelivered,
			v1alpha1.ReasonEarlierDeliveryUnknown),
		resting("the reason says so after failed attempts if the agent has no lookup", undeliveredJob(), v1alpha1.PhaseUndelivered,
			v1alpha1.ReasonEarlierDeliveryUnknown),
		calling("a retry keeps the messageId and looks it up first",
			expired().result(wire.ListTasks, wire.NotSent).advance().requestRetry(), wire.ListTasks, looksFor("m-71")),
	)
}

func TestLookupOfTheNextRetry(t *testing.T) {
	next := CallKey{wire.ListTasks, "t-5a"}
	found := func(state v1alpha1.TaskState) *world {
		return newWorld().task(wire.ListTasks, "t-5a", state, start).advance()
	}
	retried := func() *world {
		return found(v1alpha1.TaskStateFailed).
			add(next, wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-5b", State: v1alpha1.TaskStateCompleted}}).
			advance()
	}
	unstored := newWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateFailed, start)
	unstored.Result.StoreError = "the webhook is down"
	runRows(t,
		calling("a failed task whose results couldn't be stored at first is followed by a lookup of the next id",
			unstored.advance().polled(taskIn(v1alpha1.TaskStateFailed)), wire.ListTasks, looksFor("m-71-retry-1")),
		calling("a failed task is followed by a lookup of the next id, even without spec.retry",
			found(v1alpha1.TaskStateFailed), wire.ListTasks,
			looksFor("m-71-retry-1"), isUnfinished),
		calling("a rejected task is followed by a lookup of the next id",
			found(v1alpha1.TaskStateRejected), wire.ListTasks, looksFor("m-71-retry-1")),
		resting("the job fails if the agent has no further task",
			found(v1alpha1.TaskStateFailed).add(next, wire.Result{Outcome: wire.Absent}),
			v1alpha1.PhaseFailed, v1alpha1.ReasonFailed),
		resting("the job follows the task of the retry",
			retried().task(wire.ListTasks, "t-5b", v1alpha1.TaskStateCompleted, start),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted,
			hasTaskID("t-5b")),
	)
}

func TestLookupOfAReply(t *testing.T) {
	// rebuilt replies to a job that has had two tasks.
	rebuilt := func() *world {
		return replyToJob(jobBeforeRetry().at(retryDue).runTask("t-5b", v1alpha1.TaskStateInputRequired)).restarted().verified()
	}
	toOtherQuestion := func() *world {
		return rebuilt().withSpec(func(s *v1alpha1.DelegationSpec) { s.Continues.Digest = "cccccccccccccccc" })
	}
	first, second, absent := CallKey{wire.SearchTask, "t-5a"}, CallKey{wire.SearchTask, "t-5b"}, wire.Result{Outcome: wire.Absent}
	misaddressed := rebuilt()
	misaddressed.Related.Job.Spec.AgentRef.Name = "decoy"
	runRows(t,
		calling("a reply to another question is looked up in the job's earlier task",
			toOtherQuestion().add(second, absent), wire.SearchTask),
		calling("a reply is looked up in the job's latest task", rebuilt().add(first, absent), wire.SearchTask),
		calling("a reply that the asking task doesn't have is sent", rebuilt().add(second, absent), wire.SendMessage),
		resting("a reply that an earlier task has is Completed",
			toOtherQuestion().add(first, wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateFailed)}),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, hasTaskID("t-5a")),
		resting("a reply isn't looked up in the tasks of another agent's job",
			misaddressed, v1alpha1.PhaseRejected, v1alpha1.ReasonRejected),
	)
}

func TestTaskWithoutHistoryInTheGeneratedContextHoldsTheMessageBack(t *testing.T) {
	rebuilt := func() *world {
		return newWorld().withSpec(func(s *v1alpha1.DelegationSpec) { s.ContextID = "" }).notFound().code(wire.CodeHistoryMissing)
	}
	retried := expiring(newWorld().inOwnContext(), time.Hour).at(time.Hour).result(wire.ListTasks, wire.NotSent).
		advance().requestRetry().advance()
	retried.notFound().code(wire.CodeHistoryMissing)
	forcedEarlier := rebuilt()
	forcedEarlier.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71-retry-1", Force: true}
	runRows(t,
		resting("only force sends it", rebuilt(), v1alpha1.PhaseUndelivered, v1alpha1.ReasonEarlierDeliveryUnknown),
		calling("an agent that deduplicates gets it", rebuilt().deduplicating(), wire.SendMessage),
		resting("a retry without force doesn't send it", retried, v1alpha1.PhaseUndelivered, v1alpha1.ReasonEarlierDeliveryUnknown),
		resting("force in a request for another message doesn't send it",
			forcedEarlier, v1alpha1.PhaseUndelivered, v1alpha1.ReasonEarlierDeliveryUnknown),
	)
}

func TestALookupIsBounded(t *testing.T) {
	asks := func(contextID string, after time.Time, others ...string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
			call, _ := step.(Call)
			if call.Query.ContextID != contextID || !call.Query.After.Equal(after) ||
				!slices.Equal(call.Query.OtherContextIDs, others) {
				t.Errorf("the query is %+v, want the contexts %q and %q, and tasks after %s", call.Query, contextID, others, after)
			}
		}
	}
	refining := func(target *world, fixedContext, lastContext string) *world {
		w := newWorld()
		w.Delegation.Spec.ContextID, w.Delegation.Spec.Refines = "", []v1alpha1.DelegationReference{{Name: "draft"}}
		target.Delegation.Spec.ContextID, target.Delegation.Status.ContextID = fixedContext, lastContext
		w.Related.Refined = []*v1alpha1.Delegation{target.Delegation}
		return w
	}
	retried := func() *world { return jobBeforeRetry().at(retryDue).runTask("t-5b", v1alpha1.TaskStateCompleted) }
	first, second := record.GenerateContextID("books", "m-71"), record.GenerateContextID("books", "m-71-retry-1")
	run := newWorld()
	run.Agent.ChoosesContextIDs = true
	run.Delegation.Annotations = map[string]string{v1alpha1.ScheduledTimeAnnotation: "2026-09-30T11:00:00Z"}
	tooMany := wire.Result{Outcome: wire.Absent, Code: wire.CodeListingIncomplete, Detail: "the agent lists more than 10000 tasks"}
	listing := CallKey{Operation: wire.ListTasks}
	accepted := newWorld().journalled(1).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start).add(listing, tooMany)
	lost := func() *world {
		return newWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous).at(time.Hour)
	}
	runRows(t,
		calling("a refinement looks into the contexts of all tasks of its target",
			refining(retried(), "", second), wire.ListTasks, asks(second, time.Time{}, first)),
		calling("a failed target may have had one more retry",
			refining(failedJob(), "", first), wire.ListTasks, asks(first, time.Time{}, second)),
		calling("a target with a contextId has only that context",
			refining(retried(), "c-1", "c-1"), wire.ListTasks, asks("c-1", time.Time{})),
		calling("all contexts are searched if those of the target aren't known",
			refining(retried(), "", "c-9"), wire.ListTasks, asks("", time.Time{})),
		calling("a scheduled run looks back to its time",
			run, wire.ListTasks, asks("", time.Date(2026, 9, 30, 10, 55, 0, 0, time.UTC))),
		calling("10,000 tasks are enough before the first attempt", newWorld().add(listing, tooMany), wire.SendMessage),
		resting("the condition says that there were more",
			accepted, v1alpha1.PhaseWorking, v1alpha1.ReasonWorking, saysDelivered("more than 10000 tasks")),
		resting("10,000 tasks prove nothing after an attempt",
			lost().add(listing, tooMany), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
		resting("a listing that keeps failing after an attempt needs a user",
			lost().add(listing, agentError("no")).at(2*time.Hour).add(listing, agentError("no")),
			v1alpha1.PhaseSending, v1alpha1.ReasonAgentError, stalled(true)),
	)
}

func TestRetryOfARejectedMessageLooksItUp(t *testing.T) {
	retried := func() *world {
		return withGeneratedID().recorded(1, wire.Refused).requestRetry().advance().contextFree()
	}

	failing := retried().at(2*lookupFailureLimit).result(wire.ListTasks, wire.Ambiguous)
	failing.Result.Since = start

	runRows(t,
		calling("the lookup comes first", retried(), wire.ListTasks),
		calling("a message that isn't found is sent", retried().notFound(), wire.SendMessage),
		resting("a task that is found is bound", retried().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start),
			v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
		resting("a lookup that keeps failing isn't skipped", failing, v1alpha1.PhasePending, v1alpha1.ReasonAgentFailing),
	)
}

func TestWhenTheOnlyTaskInTheContextIsTheJobs(t *testing.T) {
	tests := map[string]struct {
		given func(*world)
		want  bool
	}{
		"while an attempt is in doubt": {
			given: func(w *world) { w.journalled(1) },
			want:  true,
		},
		"not before the first attempt": {
			given: func(*world) {},
		},
		"not in a context that the user has chosen": {
			given: func(w *world) {
				w.Delegation.Spec.ContextID = "month"
				w.journalled(1)
			},
		},
		"not at a shared agent": {
			given: func(w *world) {
				w.Agent.Shared = true
				w.journalled(1)
			},
		},
		"not at an agent that deduplicates": {
			given: func(w *world) { w.deduplicating().journalled(1) },
		},
		"not after a forced retry": {
			given: func(w *world) {
				w.inRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
				w.journalled(1)
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.Delegation.Spec.ContextID = ""
			test.given(w)
			dec := newDecision(w.state())
			dec.envelope.ContextID = cmp.Or(dec.envelope.ContextID, record.GenerateContextID("books", "m-71"))

			if got := dec.lookupCall().Query.AcceptsOnlyTask; got != test.want {
				t.Errorf("the lookup accepts the only task: %t, want %t", got, test.want)
			}
		})
	}
}

func TestAnUnknownJobNamesTheTasksInItsContext(t *testing.T) {
	tests := map[string]struct {
		shared    bool
		wantNamed bool
	}{
		"at its namespace's own agent": {wantNamed: true},
		"but not at a shared agent":    {shared: true},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld().recorded(1, wire.Ambiguous).at(time.Hour)
			w.Agent.Shared = test.shared
			w.add(CallKey{Operation: wire.ListTasks},
				wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing, CandidateTaskIDs: []string{"t-1", "t-2"}})

			message := w.advance().Delegation.Status.Message()

			if named := strings.Contains(message, "t-1, t-2"); named != test.wantNamed {
				t.Errorf("the message %q names the tasks: %t, want %t", message, named, test.wantNamed)
			}
		})
	}
}
