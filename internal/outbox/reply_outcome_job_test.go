// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResponseToAReplyIsWrittenToTheJob(t *testing.T) {
	tests := map[string]struct {
		response      *wire.Task
		wantJobPhase  v1alpha1.Phase
		wantQuestions int32
		// wantStored is true if the response has content for the job.
		wantStored bool
	}{
		"a working task makes the job Working": {
			response:      taskIn(v1alpha1.TaskStateWorking),
			wantJobPhase:  v1alpha1.PhaseWorking,
			wantQuestions: 1,
		},
		"the artifacts of a working task are stored": {
			response:      taskIn(v1alpha1.TaskStateWorking, withDraft("report")),
			wantJobPhase:  v1alpha1.PhaseWorking,
			wantQuestions: 1,
			wantStored:    true,
		},
		"a completed task completes the job with its results": {
			response:      taskIn(v1alpha1.TaskStateCompleted, withDraft("report")),
			wantJobPhase:  v1alpha1.PhaseCompleted,
			wantQuestions: 1,
			wantStored:    true,
		},
		"a failed task schedules the job's retry": {
			response:      taskIn(v1alpha1.TaskStateFailed),
			wantJobPhase:  v1alpha1.PhasePending,
			wantQuestions: 1,
			wantStored:    true,
		},
		"the same question makes the job Working": {
			response:      askingTask(firstQuestion),
			wantJobPhase:  v1alpha1.PhaseWorking,
			wantQuestions: 1,
		},
		"another question is the job's next one": {
			response:      askingTask(nextQuestion),
			wantJobPhase:  v1alpha1.PhaseInputRequired,
			wantQuestions: 2,
			wantStored:    true,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToQuestion()

			w.SendAndReceive(test.response)

			claim := requireLatestClaim(w)
			assert.Equal(t, "the name in the claim", claim.Name, "reply")
			assert.Equal(t, "the time in the claim", claim.Time, nil)

			jobWrite := nextStep[UpdateJob](w).Update

			assert.Equal(t, "the job's phase", jobWrite.Status.Phase, test.wantJobPhase)
			assert.Equal(t, "the number of questions", questionCount(&jobWrite.Status), test.wantQuestions)
			assert.Equal(t, "IsReplied of the first question", jobWrite.Status.Questions[0].IsReplied(), true)
			assert.Equal(t, "whether the job stores the response", jobWrite.ResultToStore != nil, test.wantStored)

			w.Related.Job.Status = jobWrite.Status
			replyWrite := nextStep[Update](w)

			reply := replyWrite.Status
			assert.Equal(t, "the reply's phase", reply.Phase, v1alpha1.PhaseCompleted)
			assert.Equal(t, "the reply's reason", reply.Reason(), v1alpha1.ReasonCompleted)
			assert.Equal(t, "the reply's task", reply.TaskID, defaultTaskID)
			assert.Equal(t, "the reply's state", reply.State, test.response.State)
			assert.Same(t, "repliesTo", reply.Delivery.Internal.RepliesTo, v1alpha1.QuestionPosition{Number: 1, TaskID: defaultTaskID})
			assert.Equal(t, "the number of the reply's questions", len(reply.Questions), 0)
			assert.Equal(t, "the result that the reply stores", replyWrite.ResultToStore, nil)
		})
	}
}

func TestResponseWithoutATaskIsStoredAtTheJob(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()

	w.Send(wire.Accepted)
	w.Result.DirectMessage = new("invoice 4711 is paid")

	if nextStep[UpdateJob](w).Update.ResultToStore == nil {
		t.Error("the job's write stores nothing, want the response")
	}
}

func TestResponseThatTheJobCannotTake(t *testing.T) {
	tests := map[string]func(reply, job *world){
		"the reply keeps the results if the job is gone": func(reply, _ *world) {
			reply.SendAndReceive(taskIn(v1alpha1.TaskStateCompleted, withDraft("report")))
			reply.Related.Job = nil
		},
		"the reply keeps the results if the job has finished": func(reply, job *world) {
			reply.SendAndReceive(taskIn(v1alpha1.TaskStateCompleted, withDraft("report")))
			job.Poll(taskIn(v1alpha1.TaskStateCompleted))
			job.Settle()
		},
		"the reply keeps a response without a task": func(reply, job *world) {
			reply.Send(wire.Accepted)
			reply.Result.DirectMessage = new("noted")
			job.Delegation.Status = nextStep[UpdateJob](reply).Update.Status
		},
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			reply := newWorld(t)
			job := reply.ReplyToQuestion()
			given(reply, job)

			update := nextStep[Update](reply)

			assert.Equal(t, "the reply's phase", update.Status.Phase, v1alpha1.PhaseCompleted)
			if update.ResultToStore == nil {
				t.Error("the reply's write stores nothing, want the response")
			}
		})
	}
}

func TestLateResponseDoesNotReplaceTheNextQuestion(t *testing.T) {
	w := newWorld(t)
	job := w.ReplyToQuestion()
	w.SendAndReceive(taskIn(v1alpha1.TaskStateWorking))
	workAndAskNextQuestion(job)

	w.Settle()

	status := job.Delegation.Status
	if len(status.Questions) != 2 {
		t.Fatalf("the questions are %+v, want two", status.Questions)
	}
	assert.Equal(t, "the open question", status.Question, nextQuestion)
	assert.Equal(t, "IsReplied of the first question", status.Questions[0].IsReplied(), true)
	assert.Equal(t, "the reply to the next question", status.Questions[1].Reply, nil)
}

func TestResponseDoesNotReplaceTheClaimOfAnotherReply(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	w.SendAndReceive(taskIn(v1alpha1.TaskStateWorking))
	w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending))

	w.Settle()

	assert.Equal(t, "the name in the claim", requireLatestClaim(w).Name, "other")
}

func TestReplyCompletesFromTheStatusOfItsJob(t *testing.T) {
	// The manager crashes after it has written the response to the job, and before it writes the reply's own status.
	crashAfterResponse := func(w *world, state v1alpha1.TaskState) {
		w.ReplyToQuestion()
		w.SendAndReceive(taskIn(state))
		w.Related.Job.Status = nextStep[UpdateJob](w).Update.Status

		w.ForgetCalls()
		w.Self = "manager-2"
	}

	runCases(t, map[string]testCase{
		"a reply completes without a call after a crash": {
			given:       func(w *world) { crashAfterResponse(w, v1alpha1.TaskStateWorking) },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCompleted,
			wantReason:  v1alpha1.ReasonCompleted,
			wantMessage: []string{"has accepted the reply"},
		},
		"a reply completes although the job has finished": {
			given:       func(w *world) { crashAfterResponse(w, v1alpha1.TaskStateCompleted) },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCompleted,
			wantReason:  v1alpha1.ReasonCompleted,
			wantMessage: []string{"has accepted the reply"},
		},
		"a canceled reply completes, and doesn't cancel the task": {
			given: func(w *world) {
				crashAfterResponse(w, v1alpha1.TaskStateWorking)
				w.Cancel()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCompleted,
			wantReason:  v1alpha1.ReasonCompleted,
			wantMessage: []string{"has accepted the reply"},
		},
		"a deleted reply loses its finalizer, and doesn't cancel the task": {
			given: func(w *world) {
				crashAfterResponse(w, v1alpha1.TaskStateWorking)
				w.DeleteAt(0)
			},
			wantWrites:  new(1),
			wantStep:    RemoveFinalizer{},
			wantPhase:   v1alpha1.PhaseCompleted,
			wantReason:  v1alpha1.ReasonCompleted,
			wantMessage: []string{"has accepted the reply"},
		},
	})
}

func TestPollWhileAnotherProcessSendsTheReply(t *testing.T) {
	pollCompletedTaskWithReply := func(w *world) {
		w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
		w.Result.Task.History = []string{record.MessageID(w.Delegation)}
	}

	runCases(t, map[string]testCase{
		"a poll without a result doesn't finish the job while another process waits for the response to the reply": {
			given: func(w *world) {
				replyWithClaim(w)
				w.JournalAttemptBy("other", 1)
				pollCompletedTaskWithReply(w)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"a poll without a result finishes the job after the deadline of the reply's attempt": {
			given: func(w *world) {
				replyWithClaim(w)
				w.JournalAttemptBy("other", 1)
				w.SetClock(timeout)
				pollCompletedTaskWithReply(w)
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a poll with a result finishes the job during the attempt of another process": {
			given: func(w *world) {
				replyWithClaim(w)
				w.JournalAttemptBy("other", 1)
				pollCompletedTaskWithReply(w)
				w.Result.Task.Artifacts = []wire.Artifact{{ID: "report"}}
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a reply that is found without an attempt writes its own status before that of the job": {
			given: func(w *world) {
				replyWithClaim(w)
				pollCompletedTaskWithReply(w)
			},
			wantWrites: new(1),
			wantStep:   UpdateJob{},
		},
	})
}
