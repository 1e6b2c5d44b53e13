// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func replyAfterLookupOf(w *world, task *wire.Task) {
	w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
	w.ForgetCalls()
	w.AddTaskCall(wire.SearchTask, defaultTaskID, wire.Result{Outcome: wire.Absent, Searched: task})
}

func TestReplyBelongsToItsQuestion(t *testing.T) {
	runCases(t, map[string]testCase{
		"a reply polls the task first": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.ForgetCalls()
			},
			wantWrites: new(0),
			wantCall:   wire.GetTask,
		},
		"a reply claims the unchanged question": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateInputRequired)
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a lookup that has just seen the question saves the poll": {
			given: func(w *world) {
				replyAfterLookupOf(w, taskIn(v1alpha1.TaskStateInputRequired))
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a lookup of an earlier reconcile doesn't": {
			given: func(w *world) {
				replyAfterLookupOf(w, taskIn(v1alpha1.TaskStateInputRequired))
				w.Calls.DropPayload()
			},
			wantWrites: new(0),
			wantCall:   wire.GetTask,
		},
		"nor does a lookup that has seen another question": {
			given: func(w *world) {
				task := taskIn(v1alpha1.TaskStateInputRequired)
				task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: []byte("pay 9000")}}}}
				replyAfterLookupOf(w, task)
			},
			wantWrites: new(0),
			wantCall:   wire.GetTask,
		},
		"a reply waits while the task can't be polled": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Respond(wire.GetTask, wire.NotSent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"a reply with another digest leaves the open question alone": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Delegation.Spec.Continues.Digest = "cccccccccccccccc"
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a changed file closes the question": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateInputRequired)
				w.Result.Task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: []byte("pay 9000")}}}}
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a task that has continued closes the question": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply that waited isn't sent to the next question": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Suspend()
				w.WriteOnce()

				w.AddNextQuestion()
				w.Delegation.Spec.Suspend = false
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply that claimed before a crash isn't sent to the next question": {
			given: func(w *world) {
				replyWithClaim(w)
				w.AddNextQuestion()
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
	})
}

func TestReplyToARepeatedQuestion(t *testing.T) {
	replyToRepetition := func(w *world) {
		job := w.Another()
		job.RepeatQuestion()

		w.ReplyTo(job)
		w.Delegation.UID = "uid-2" // the first reply has the default UID
		w.Poll(askingTask(firstQuestion))
	}

	runCases(t, map[string]testCase{
		"a reply with the new digest claims the repeated question": {
			given:      replyToRepetition,
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a reply with the first digest is rejected": {
			given: func(w *world) {
				replyToRepetition(w)
				w.Delegation.Spec.Continues.Digest = w.Related.Job.Status.Questions[0].Digest
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply with the new digest is rejected if the agent has moved on to a question in the same words": {
			given: func(w *world) {
				replyToRepetition(w)
				w.Poll(askingTask(firstQuestion, withOtherID))
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
	})
}

func TestReplyAfterARestoreOrRebuild(t *testing.T) {
	// The reply comes from Git, with the digest that the first question had before the rebuild.
	rebuildJobAndReply := func(w *world, changes ...func(*wire.Task)) {
		original := w.Another()
		original.AskQuestion()

		rebuilt := w.Another()
		rebuilt.FindQuestion(changes...)

		w.ReplyTo(rebuilt)
		w.Delegation.Spec.Continues = nameLatestQuestion(original.Delegation)
	}

	runCases(t, map[string]testCase{
		"an earlier reply is sent if the history shows that its question is still open": {
			given:    func(w *world) { rebuildJobAndReply(w, withHistory()) },
			wantCall: wire.SendMessage,
		},
		"an earlier reply is rejected if the history shows that the same words are a later question": {
			given:       func(w *world) { rebuildJobAndReply(w, withHistory("r-1")) },
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
		"an earlier reply is rejected if the position of the question is uncertain": {
			given:       func(w *world) { rebuildJobAndReply(w) },
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
		"a new reply is sent although the position is uncertain": {
			given: func(w *world) {
				job := w.Another()
				job.FindQuestion()
				w.ReplyTo(job)
			},
			wantCall: wire.SendMessage,
		},
		"a reply is rejected if the poll shows a reply that the job's status lacks": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.Poll(askingTask(firstQuestion, withHistory("r-1")))
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
		"a reply to a repeated question is rejected if the task has moved on": {
			given: func(w *world) {
				job := w.Another()
				job.AskQuestion()
				job.Poll(askingTask(firstQuestion, withHistory("r-1")))
				job.Settle()

				w.ReplyTo(job)
				w.Poll(askingTask(firstQuestion, withHistory("r-1")))
				w.Result.Task.State = v1alpha1.TaskStateAuthRequired
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
		"a reply waits while the task is too large to show its question": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired))
				w.Result.Task.Truncated = true
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{wire.CodeResponseTooLarge},
		},
		"no replay is sent if the poll shows another reply": {
			given: func(w *world) {
				w.ReplyToQuestion()
				attemptReplayableReply(w, wire.Ambiguous)
				w.SetClock(time.Minute)
				w.Poll(askingTask(firstQuestion, withHistory("r-1")))
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestReplayOfAReplyIsWithheld(t *testing.T) {
	pollWithoutTheReply := func(w *world, state v1alpha1.TaskState) {
		w.RespondWithTask(wire.GetTask, defaultTaskID, state)
		w.Result.Task.History = []string{"m-71"}
	}

	tests := map[string]struct {
		given      func(w *world)
		wantReplay bool
	}{
		"not while its question is open": {
			given: func(w *world) {
				pollWithoutTheReply(w, v1alpha1.TaskStateInputRequired)
				w.Agent.Shared = true
			},
			wantReplay: true,
		},
		"if the task asks something else and shows no history": {
			given: func(w *world) {
				job := w.Another()
				job.AskQuestion()
				w.Related.Job.Status = job.Delegation.Status
				w.ReadLatestQuestion()

				w.Poll(askingTask(nextQuestion))
			},
		},
		"if the job has seen the task work since": {
			given: func(w *world) {
				pollWithoutTheReply(w, v1alpha1.TaskStateInputRequired)
				w.Related.Job.Status.State = v1alpha1.TaskStateWorking
			},
		},
		"if another reply has the claim": {
			given: func(w *world) { w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending)) },
		},
		"if the task has continued without it": {
			given: func(w *world) { pollWithoutTheReply(w, v1alpha1.TaskStateWorking) },
		},
		"if the same words are a new question": {
			given: func(w *world) {
				pollWithoutTheReply(w, v1alpha1.TaskStateInputRequired)
				w.AddNextQuestion()
			},
		},
		"if the task's ids are from the tenant's own agent": {
			given: func(w *world) {
				w.Agent.Shared = true
				w.Related.Job.Spec.AgentRef.Name = "decoy"
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
			w.EnableDeduplication()
			w.JournalAttempt(1)
			w.SetClock(timeout)
			w.VerifyQuestion()
			test.given(w)

			got := w.Decide()

			if replays := got.Call.Operation == wire.SendMessage; replays != test.wantReplay {
				t.Errorf("the next step is %s, want a replay: %t", describeStep(got.Step), test.wantReplay)
			}
		})
	}
}

func TestReplyThatA429HoldsBackNamesTheRemedy(t *testing.T) {
	throttlePoll := func(w *world) {
		w.VerifyQuestion()
		w.Result.Result = wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests, ErrorReturned: true}
	}

	runCases(t, map[string]testCase{
		"before its first attempt": {
			given: func(w *world) {
				w.ReplyToQuestion()
				throttlePoll(w)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentBusy,
			wantMessage: []string{"requestsPerMinute"},
		},
		"before a replay": {
			given: func(w *world) {
				w.ReplyToQuestion()
				attemptReplayableReply(w, wire.Ambiguous)
				w.SetClock(time.Minute)
				throttlePoll(w)
			},
			anyStatus:   true,
			wantMessage: []string{"requestsPerMinute"},
		},
	})
}

func TestReplyInDoubtKeepsPollingWhileItsTaskRuns(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	attemptReplayableReply(w, wire.Ambiguous)
	w.SetClock(5 * time.Second)
	w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
	w.Result.Task.History = []string{"m-71"}

	wait := nextStep[Wait](w)

	if got := wait.Until.Sub(w.Now); got <= 0 || got > 10*time.Second {
		t.Errorf("the reply waits for %s, want another poll within 10s", got)
	}
}

func TestReplyInDoubtIsUnknownIfItsBodyCannotBeBuiltAgain(t *testing.T) {
	loseQuestion := func(w *world) {
		w.ReplyToQuestion()
		attemptReplayableReply(w, wire.Ambiguous)
		w.SetClock(10 * time.Minute)
		w.VerifyQuestion()
		w.Body = Body{Problem: &record.Report{Reason: v1alpha1.ReasonRejected, Phase: v1alpha1.PhaseRejected}}
	}

	runCases(t, map[string]testCase{
		"it isn't replayed": {
			given:      loseQuestion,
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestNoReplayOfAReplyIsSentWhileTheJobShowsAnotherQuestion(t *testing.T) {
	loseResponse := func(w *world) (job *world) {
		job = w.ReplyToQuestion()
		attemptReplayableReply(w, wire.Ambiguous)
		w.SetClock(time.Minute)
		w.VerifyQuestion()

		return job
	}

	runCases(t, map[string]testCase{
		"a replay is sent while the job shows the same question": {
			given:    func(w *world) { loseResponse(w) },
			wantCall: wire.SendMessage,
		},
		"no replay is sent if the job shows the next question": {
			given: func(w *world) {
				job := loseResponse(w)
				workAndAskNextQuestion(job)
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"no replay is sent if the number has another question's text": {
			given: func(w *world) {
				loseResponse(w)
				replaceJobWithOneAsking(w, nextQuestion)
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

// If writes are slow, the backoff of an attempt ends within the reconcile that has polled the task before that attempt.
func TestEachAttemptOfAReplyNeedsItsOwnPoll(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	key := CallKey{wire.GetTask, defaultTaskID}
	firstPoll := &CallResult{Started: w.Now, Result: wire.Result{Outcome: wire.Accepted, Task: askingTask(firstQuestion)}}
	w.Calls = Calls{}
	w.Calls.Add(key, firstPoll, w.Now)

	w.SetClock(time.Second)
	attemptReplayableReply(w, wire.Ambiguous)
	w.SetClock(time.Minute)
	w.Calls = Calls{key: firstPoll}

	assert.Equal(t, "the next call", nextStep[Call](w).Operation, wire.GetTask)
}

func TestAttemptFromAClockThatIsAheadCausesNoEndlessPolls(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	w.Send(wire.NotSent)
	w.Settle()
	w.EditAttempt(func(attempt *record.Attempt) { attempt.Started = start.Add(time.Hour) })

	w.SetClock(time.Minute)
	w.VerifyQuestion()

	w.Expect(testCase{wantCall: wire.SendMessage})
}

func TestAReplyInDoubtStaysSendingIfThePollBeforeItsReplayFails(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	attemptReplayableReply(w, wire.Ambiguous)

	w.SetClock(time.Minute)
	w.Respond(wire.GetTask, wire.NotSent)

	w.Expect(testCase{
		wantPhase:  v1alpha1.PhaseSending,
		wantReason: v1alpha1.ReasonRecovering,
	})
}

// replaceJobWithOneAsking gives the reply a job as after a restore: its first question has the text, and no claim.
func replaceJobWithOneAsking(w *world, text string) {
	w.t.Helper()

	job := w.Another()
	job.AskQuestion()
	job.Poll(askingTask(text))
	job.Settle()

	w.Related.Job = job.Delegation
}
