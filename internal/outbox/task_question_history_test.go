// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestQuestionFromHistoryWaitsForAPoll(t *testing.T) {
	responses := map[string]func(*wire.Task){
		"a response without a message records no question":                 withoutMessage,
		"a response with the text only in its history records no question": onlyInHistory,
	}
	for name, response := range responses {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)

			w.AskQuestion(response)

			assert.Equal(t, "status.taskId", w.Delegation.Status.TaskID, defaultTaskID)
			assert.Equal(t, "the number of questions", len(w.Delegation.Status.Questions), 0)
		})
	}

	t.Run("the response to a reply records no next question", func(t *testing.T) {
		w := newWorld(t)
		askInHistory(w)

		w.ReceiveReply(taskSaying(nextQuestion, "r-1"))

		question := w.Delegation.Status.LatestQuestion()
		assert.Equal(t, "the number of the latest question", question.Number, 1)
		assert.Equal(t, "IsReplied", question.IsReplied(), true)
	})
}

func TestQuestionFromHistory(t *testing.T) {
	runCases(t, map[string]testCase{
		"the same text isn't written again": {
			given: func(w *world) {
				askInHistory(w)
				w.Poll(askingTask(firstQuestion, onlyInHistory, withTime(time.Second)))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a poll without the history isn't written": {
			given: func(w *world) {
				askInHistory(w)
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"the history doesn't replace a message": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(taskSaying("Thinking"))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"the history doesn't replace an artifact": {
			given: func(w *world) {
				w.AskQuestion(withoutMessage, withDraft("one"))
				w.Poll(taskSaying("Thinking"))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"a message replaces the text from the history": {
			given: func(w *world) {
				askInHistory(w)
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: nextQuestion}),
		},
		"the question has no preview if results go to a bucket": {
			given: func(w *world) {
				w.AskQuestion(withoutMessage)
				w.Delegation.Spec.Output.Store = v1alpha1.OutputBucket
				w.Poll(taskSaying(firstQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"a poll that lags behind the reply doesn't reopen the question": {
			given: func(w *world) {
				askInHistory(w)
				w.ReceiveReply(taskIn(v1alpha1.TaskStateInputRequired))
				w.Poll(taskSaying(firstQuestion))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"the same text after the reply is the next question": {
			given: func(w *world) {
				askInHistory(w)
				w.ReceiveReply(taskIn(v1alpha1.TaskStateInputRequired))
				w.Poll(taskSaying(firstQuestion, "r-1"))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion}),
		},
		"a message after the reply is the next question": {
			given: func(w *world) {
				askInHistory(w)
				w.ReceiveReply(taskIn(v1alpha1.TaskStateInputRequired))
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"a question in the history may follow one with a message": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.Poll(taskSaying(nextQuestion, "r-1"))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
	})
}

func TestArtifactsDoNotHideAQuestionFromHistory(t *testing.T) {
	withOutput := withDraft("ls output")

	runCases(t, map[string]testCase{
		"a poll adds the text": {
			given: func(w *world) {
				w.AskQuestion(withoutMessage, withOutput)
				w.Poll(askingTask(firstQuestion, withHistory(), onlyInHistory, withOutput))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a poll without the history keeps the text": {
			given: func(w *world) {
				w.AskQuestion(onlyInHistory, withOutput)
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired, withOutput))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a poll without the artifacts isn't written": {
			given: func(w *world) {
				w.AskQuestion(onlyInHistory, withOutput)
				w.Poll(taskSaying(firstQuestion))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"the next turn is the next question": {
			given: func(w *world) {
				w.AskQuestion(onlyInHistory, withOutput)
				w.ReceiveReply(taskIn(v1alpha1.TaskStateInputRequired, withOutput))
				w.Poll(askingTask(nextQuestion, withHistory("r-1"), onlyInHistory, withOutput))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"a reply to the artifact alone is rejected": {
			given: func(w *world) {
				w.ReplyToQuestion(withoutMessage, withOutput)
				w.Poll(askingTask(firstQuestion, withHistory(), onlyInHistory, withOutput))
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
	})
}

func TestReplyToAQuestionFromHistory(t *testing.T) {
	replyToHistory := func(w *world) {
		job := w.Another()
		askInHistory(job)
		w.ReplyTo(job)
	}

	runCases(t, map[string]testCase{
		"the reply is sent if the text is the same": {
			given: func(w *world) {
				replyToHistory(w)
				w.Poll(taskSaying(firstQuestion))
			},
			wantCall: wire.SendMessage,
		},
		"the history doesn't invalidate a reply to a message": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.Poll(taskSaying("Thinking"))
			},
			wantCall: wire.SendMessage,
		},
		"the reply is rejected if the text has changed": {
			given: func(w *world) {
				replyToHistory(w)
				w.Poll(taskSaying(nextQuestion))
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
		"the reply is rejected if the same text follows another reply": {
			given: func(w *world) {
				replyToHistory(w)
				w.Poll(taskSaying(firstQuestion, "r-1"))
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"asking something else"},
		},
	})
}

// askInHistory makes the Delegation a job that has recorded the first question from its task's history.
func askInHistory(job *world) {
	job.t.Helper()

	job.AskQuestion(withoutMessage)
	job.Poll(taskSaying(firstQuestion))
	job.Settle()
}

// taskSaying returns a task that waits for input, and has the text only in its history, after the given replies.
func taskSaying(text string, replies ...string) *wire.Task {
	return askingTask(text, withHistory(replies...), onlyInHistory)
}

func onlyInHistory(task *wire.Task) {
	task.MessageID = ""
	task.MessageFromHistory = true
}
