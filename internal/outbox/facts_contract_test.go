// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestAReplayNeedsTheEndpointAndContractOfTheAttempt(t *testing.T) {
	runCases(t, map[string]testCase{
		"no replay goes to another endpoint": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				w.MoveAgent("endpoint-2")
			},
			wantCall: wire.ListTasks,
		},
		"a later promise to deduplicate permits no replay": {
			given: func(w *world) {
				stayInDoubtUntil(w, time.Hour)
				w.EnableDeduplication()
			},
			wantCall: wire.ListTasks,
		},
		"a withdrawn promise permits no replay": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				w.Agent.Deduplicates = false
			},
			wantCall: wire.ListTasks,
		},
		"a longer retention doesn't apply to an earlier attempt": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, retention)
				changeRetentions(w, 2*retention)
			},
			wantCall: wire.ListTasks,
		},
		"a shorter retention applies to an earlier attempt": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				changeRetentions(w, time.Minute)
			},
			wantCall: wire.ListTasks,
		},
		"a replay doesn't extend the retention": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetClock(retention)
			},
			wantCall: wire.ListTasks,
		},
		"a lost journal permits no replay": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				w.RemoveJournal()
			},
			wantCall: wire.ListTasks,
		},
		"an attempt that certainly failed fixes no contract": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RecordAttempt(1, wire.NotSent)

				w.SetClock(time.Hour)
				w.EnableDeduplication()
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetClock(2 * time.Hour)
			},
			wantCall: wire.SendMessage,
		},
		"InProgress permits no replay after the retention": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.InProgress)
				changeRetentions(w, time.Minute)
				w.SetClock(2 * time.Minute)
			},
			wantCall: wire.ListTasks,
		},
		"InProgress permits no replay of a later attempt, which the agent may have accepted": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.InProgress)
				w.JournalAttemptBy("other", 2)
				w.SetClock(timeout)
			},
			wantCall: wire.ListTasks,
		},
		"InProgress permits no replay an hour later": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.InProgress)
				w.SetClock(time.Hour)
			},
			wantCall: wire.ListTasks,
		},
	})
}

func TestALookupProvesNothingBeyondTheContractOfTheAttempt(t *testing.T) {
	tests := map[string]func(w *world){
		"after a later promise to list all tasks": func(w *world) {
			stayInDoubtUntil(w, time.Hour)
			w.SetLookup(v1alpha1.LookupAuthoritative)
			w.FindNothing()
		},
		"after the retention of the attempt": func(w *world) {
			w.SetLookup(v1alpha1.LookupAuthoritative)
			stayInDoubtUntil(w, retention)
			changeRetentions(w, 2*retention)
			w.FindNothing()
		},
		"after today's retention": func(w *world) {
			w.SetLookup(v1alpha1.LookupAuthoritative)
			stayInDoubtUntil(w, time.Hour)
			changeRetentions(w, time.Minute)
			w.FindNothing()
		},
	}

	for name, given := range tests {
		t.Run(name, testCase{given: given, wantPhase: v1alpha1.PhaseUnknown, wantReason: v1alpha1.ReasonOutcomeUnknown}.run)
	}
}

func TestACallSaysNothingAboutAnotherEndpoint(t *testing.T) {
	runCases(t, map[string]testCase{
		"a message is looked up again before it is sent to a corrected endpoint": {
			given: func(w *world) {
				w.FindNothing()
				w.MoveAgent("endpoint-2")
			},
			wantCall: wire.ListTasks,
		},
		"a lookup at another endpoint doesn't prove that an attempt never arrived": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				stayInDoubtUntil(w, time.Hour)

				w.MoveAgent("endpoint-2")
				w.FindNothing()
				w.MoveAgent("endpoint-1")
			},
			wantCall: wire.ListTasks,
		},
		"polls at another endpoint don't count for a lost task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.MoveAgent("endpoint-2")
				w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.Absent})
				w.Settle()

				w.SetClock(time.Hour)
				w.MoveAgent("endpoint-1")
				w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.Absent})
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWrongEndpoint,
		},
		"a reply is looked up again at a corrected endpoint": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.Restart()
				w.AddTaskCall(wire.SearchTask, defaultTaskID, wire.Result{Outcome: wire.Absent})

				w.MoveAgent("endpoint-2")
				w.VerifyQuestion()
			},
			wantCall: wire.SearchTask,
		},
		"a context is listed again at a corrected endpoint": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.MoveAgent("endpoint-2")
			},
			wantCall: wire.ListContext,
		},
	})
}

func TestTaskThatAnotherEndpointDoesNotKnow(t *testing.T) {
	denyAtNewEndpoint := func(w *world) {
		w.MoveAgent("endpoint-2")
		w.SetClock(time.Hour)
		w.Respond(wire.GetTask, wire.Absent)
		w.RepeatOutcomeFor(time.Hour)
	}

	runCases(t, map[string]testCase{
		"a task that an attempt has made is Stalled": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				denyAtNewEndpoint(w)
			},
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonWrongEndpoint,
			wantStalled: new(true),
		},
		"a task that a lookup has found is Stalled": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.Settle()
				denyAtNewEndpoint(w)
			},
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonWrongEndpoint,
			wantStalled: new(true),
		},
		"a task that a lookup has found is Stalled at the endpoint of a failed attempt": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.EditAttempt(func(a *record.Attempt) { a.Endpoint = "endpoint-2" })
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.Settle()

				denyAtNewEndpoint(w)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWrongEndpoint,
		},
		"the job continues at the earlier endpoint": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				denyAtNewEndpoint(w)
				w.Settle()

				w.MoveAgent("endpoint-1")
				w.Poll(taskIn(v1alpha1.TaskStateWorking))
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestTheBodyIsFixedOnceAnAttemptMayHaveArrived(t *testing.T) {
	changeInputAfter := func(w *world, outcome wire.Outcome) {
		w.EnableDeduplication()
		w.RecordAttempt(1, outcome)
		w.SetClock(time.Hour)
		w.ChangeInput()
	}

	runCases(t, map[string]testCase{
		"the new body is sent after an attempt that certainly failed": {
			given:    func(w *world) { changeInputAfter(w, wire.NotSent) },
			wantCall: wire.SendMessage,
		},
		"an attempt in doubt is looked up": {
			given:    func(w *world) { changeInputAfter(w, wire.Ambiguous) },
			wantCall: wire.ListTasks,
		},
		"an attempt in doubt that isn't found waits for the earlier body": {
			given: func(w *world) {
				changeInputAfter(w, wire.Ambiguous)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonInputChanged,
		},
		"an attempt in doubt that is found completes": {
			given: func(w *world) {
				changeInputAfter(w, wire.Ambiguous)
				w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"the user's Resend waits for the earlier body": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.ChangeInput()
				w.Resolve(v1alpha1.ResolutionResend)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonInputChanged,
		},
	})
}

func TestLookupsAndPromisesHoldOnlyForOneCaller(t *testing.T) {
	runCases(t, map[string]testCase{
		"a lookup with earlier credentials is repeated": {
			given: func(w *world) {
				w.FindNothing()
				w.Result.Credentials = "1"
				w.Agent.Credentials = "2"
			},
			wantCall: wire.ListTasks,
		},
		"a lookup that was refused in an earlier reconcile is repeated before the attempt": {
			given: func(w *world) {
				w.Respond(wire.ListTasks, wire.Refused)
				w.EndReconcile()
			},
			wantCall: wire.ListTasks,
		},
		"another caller sends no replay": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Hour)
				w.Agent.Caller = "another caller"
			},
			wantCall: wire.ListTasks,
		},
		"another caller's lookup proves nothing": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				stayInDoubtUntil(w, time.Hour)
				w.Agent.Caller = "another caller"
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestAbsenceIsProofOnlyIfNothingSuggestsAnArrival(t *testing.T) {
	loseReply := func(w *world, questionChanges ...func(*wire.Task)) {
		w.ReplyToQuestion(questionChanges...)
		w.SetLookup(v1alpha1.LookupAuthoritative)
		w.Send(wire.Ambiguous)
		w.Settle()

		w.SetClock(timeout + consistencyDelay)
	}

	runCases(t, map[string]testCase{
		"a lookup that began before the consistency delay is repeated": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				stayInDoubtUntil(w, timeout+consistencyDelay)
				w.FindNothing()
				w.Result.Started = w.Now.Add(-time.Second)
			},
			wantCall: wire.ListTasks,
		},
		"a message that got a direct response before a restore isn't sent again": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.JournalAttempt(1)
				w.Respond(wire.SendMessage, wire.Accepted)
				w.Result.DirectMessage = new("paid")
				w.Settle()

				w.RestoreWithoutStatus()
				w.SetClock(time.Hour)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"a reply is sent again if the task is unchanged": {
			given: func(w *world) {
				loseReply(w, withTime(0))
				w.Poll(askingTask(firstQuestion, withTime(0), withHistory()))
			},
			wantCall: wire.SendMessage,
		},
		"a poll that began before the consistency delay is repeated": {
			given: func(w *world) {
				loseReply(w, withTime(0))
				w.Poll(askingTask(firstQuestion, withTime(0), withHistory()))
				w.Result.Started = w.Now.Add(-time.Second)
			},
			wantCall: wire.GetTask,
		},
		"a reply is Unknown if the question has another timestamp": {
			given: func(w *world) {
				loseReply(w, withTime(0))
				w.Poll(askingTask(firstQuestion, withTime(time.Second), withHistory()))
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a reply is Unknown if the question had no timestamp": {
			given: func(w *world) {
				loseReply(w)
				w.Poll(askingTask(firstQuestion, withHistory()))
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a reply is Unknown if the task works": {
			given: func(w *world) {
				loseReply(w, withTime(0))
				w.Poll(taskIn(v1alpha1.TaskStateWorking, withTime(0), withHistory()))
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestNoMessageIsBuiltForAReplayThatCannotFollow(t *testing.T) {
	runCases(t, map[string]testCase{
		"a message that didn't reach the agent only backs off": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.NotSent)
				w.Body = Body{NotBuilt: true}
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"a canceled message is only looked up": {
			given: func(w *world) {
				makeReplayDue(w)
				w.Cancel()
				w.Body = Body{NotBuilt: true}
			},
			wantCall: wire.ListTasks,
		},
	})
}

// changeRetentions sets how long the agent promises to deduplicate messages, and to list their tasks.
func changeRetentions(w *world, duration time.Duration) {
	w.Agent.Retention = duration
	w.Agent.LookupRetention = duration
}
