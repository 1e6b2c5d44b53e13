// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// taskSaying is a task that waits for input, and has the text only in its history, after the given replies.
func taskSaying(text string, replies ...string) *wire.Task {
	return askingTask(text, withHistory(replies...), onlyInHistory)
}

func onlyInHistory(t *wire.Task) {
	t.MessageID = ""
	t.MessageFromHistory = true
}

// jobAskingInHistory is a job that has recorded the first question from its task's history.
func jobAskingInHistory() *world {
	return askingJob(withoutMessage).polled(taskSaying(firstQuestion)).advance()
}

func TestQuestionFromHistoryWaitsForAPoll(t *testing.T) {
	for _, response := range []func(*wire.Task){withoutMessage, onlyInHistory} {
		if status := askingJob(response).Delegation.Status; status.TaskID == "" || len(status.Questions) > 0 {
			t.Errorf("got task %q with %+v; want a bound task without a question", status.TaskID, status.Questions)
		}
	}

	job := jobAskingInHistory()
	replyToJob(job).respondedWith(taskSaying(nextQuestion, "r-1")).advance()
	if question := job.Delegation.Status.LatestQuestion(); question.Number != 1 || !question.IsReplied() {
		t.Errorf("got %+v; want the first question with its reply", question)
	}
}

func TestQuestionFromHistory(t *testing.T) {
	const asks = v1alpha1.PhaseInputRequired
	first := showsQuestion(1, firstQuestion, false)
	second := showsQuestion(2, nextQuestion, false)
	replied := func() *world {
		job := jobAskingInHistory()
		replyToJob(job).respondedWith(askingTask("", withoutMessage)).advance()
		return job
	}
	confidential := askingJob(withoutMessage)
	confidential.Delegation.Spec.Output.Store = v1alpha1.OutputBucket

	runRows(t,
		jobRow("the same text isn't written again",
			jobAskingInHistory().polled(askingTask(firstQuestion, onlyInHistory, withTime(time.Second))), 0, asks, first),
		jobRow("a poll without the history isn't written", jobAskingInHistory().polled(askingTask("", withoutMessage)), 0, asks, first),
		jobRow("it doesn't replace a message", askingJob().polled(taskSaying("Thinking")), 0, asks, first),
		jobRow("it doesn't replace an artifact",
			askingJob(withoutMessage, withDraft("one")).polled(taskSaying("Thinking")), 0, asks, showsQuestion(1, "", false)),
		jobRow("a message replaces it", jobAskingInHistory().polled(askingTask(nextQuestion)), 1, asks, showsQuestion(1, nextQuestion, false)),
		jobRow("it has no preview if results go to a bucket",
			confidential.polled(taskSaying(firstQuestion)), 1, asks, showsQuestion(1, "", false)),
		jobRow("a poll that lags behind the reply doesn't reopen it",
			replied().polled(taskSaying(firstQuestion)), 0, v1alpha1.PhaseWorking, showsQuestion(1, "", false)),
		jobRow("the same text after the reply is the next question",
			replied().polled(taskSaying(firstQuestion, "r-1")), 1, asks, showsQuestion(2, firstQuestion, false)),
		jobRow("a message after the reply is the next question", replied().polled(askingTask(nextQuestion)), 1, asks, second),
		jobRow("it may follow a question with a message", repliedJob().polled(taskSaying(nextQuestion, "r-1")), 1, asks, second),
	)
}

func TestArtifactsDoNotHideAQuestionFromHistory(t *testing.T) {
	const asks = v1alpha1.PhaseInputRequired
	output := withDraft("ls output")
	saying := func(text string, replies ...string) *wire.Task {
		return askingTask(text, withHistory(replies...), onlyInHistory, output)
	}
	asking := func() *world { return askingJob(onlyInHistory, output) }
	replied := asking()
	replyToJob(replied).respondedWith(askingTask("", withoutMessage, output)).advance()
	first := showsQuestion(1, firstQuestion, false)

	runRows(t,
		jobRow("a poll adds the words", askingJob(withoutMessage, output).polled(saying(firstQuestion)), 1, asks, first),
		jobRow("a poll without the history keeps them", asking().polled(askingTask("", withoutMessage, output)), 0, asks, first),
		jobRow("a poll without the artifacts isn't written", asking().polled(taskSaying(firstQuestion)), 0, asks, first),
		jobRow("the next turn is the next question",
			replied.polled(saying(nextQuestion, "r-1")), 1, asks, showsQuestion(2, nextQuestion, false)),
		resting("a reply to the artifact alone is rejected", replyToJob(askingJob(withoutMessage, output)).polled(saying(firstQuestion)),
			v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed, names("asking something else")),
	)
}

func TestReplyToAQuestionFromHistory(t *testing.T) {
	rejected := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed, names("asking something else"))
	}

	runRows(t,
		calling("it is sent if the text is the same", replyToJob(jobAskingInHistory()).polled(taskSaying(firstQuestion)), wire.SendMessage),
		calling("the history doesn't invalidate a reply to a message", replyToJob(askingJob()).polled(taskSaying("Thinking")), wire.SendMessage),
		rejected("it is rejected if the text has changed",
			replyToJob(jobAskingInHistory()).polled(taskSaying(nextQuestion))),
		rejected("it is rejected if the same text follows another reply",
			replyToJob(jobAskingInHistory()).polled(taskSaying(firstQuestion, "r-1"))),
	)
}
