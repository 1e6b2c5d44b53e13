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

func TestQuestionWithoutAReply(t *testing.T) {
	withLink := func(query string) func(*wire.Task) {
		return func(task *wire.Task) {
			task.MessageParts = append(task.MessageParts, wire.ArtifactPart{URL: "https://example.com/draft?" + query})
		}
	}

	runCases(t, map[string]testCase{
		"the same question isn't written again": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a newer timestamp isn't written": {
			given: func(w *world) {
				w.AskQuestion(withTime(0))
				w.Poll(askingTask(firstQuestion, withTime(time.Second)))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"another id of the message isn't written": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(firstQuestion, withOtherID))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"another query of a link isn't written": {
			given: func(w *world) {
				w.AskQuestion(withLink("signature=1"))
				w.Poll(askingTask(firstQuestion, withLink("signature=2")))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a poll that lacks the artifacts isn't written": {
			given: func(w *world) {
				w.AskQuestion(withDraft("one"))
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a poll that lacks the message isn't written": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"a change beyond the preview is written to the same question": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(firstQuestion))
				w.Result.Task.MessageParts[0].Content = []byte(firstQuestion + " EUR 9999")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"other artifacts are written to the same question": {
			given: func(w *world) {
				w.AskQuestion(withDraft("one"))
				w.Poll(askingTask(firstQuestion, withDraft("two")))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"another text without a timestamp is the same question in other words": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: nextQuestion}),
		},
		"another text with a newer timestamp is the next question": {
			given: func(w *world) {
				w.AskQuestion(withTime(0))
				w.Poll(askingTask(nextQuestion, withTime(time.Second)))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"the same text after the task has worked is the next question": {
			given: func(w *world) {
				w.AskQuestion()
				seeTaskWork(w)
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion}),
		},
	})
}

func TestQuestionAfterAReply(t *testing.T) {
	runCases(t, map[string]testCase{
		"a newer timestamp isn't a new question": {
			given: func(w *world) {
				askAndReceiveReply(w, withTime(0))
				w.Poll(askingTask(firstQuestion, withTime(time.Second)))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"a further artifact isn't a new question": {
			given: func(w *world) {
				askAndReceiveReply(w, withDraft("one"))
				w.Poll(askingTask(firstQuestion, withDraft("two")))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"another text is a new question": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"another id of the message is a new question": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.Poll(askingTask(firstQuestion, withOtherID))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion}),
		},
		"other artifacts are a new question if the task asks without a message": {
			given: func(w *world) {
				askAndReceiveReply(w, withoutMessage, withDraft("one"))
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired, withDraft("two")))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2}),
		},
		"a request for credentials is a new question": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.Poll(askingTask(firstQuestion))
				w.Result.Task.State = v1alpha1.TaskStateAuthRequired
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseAuthRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion}),
		},
	})
}

func TestQuestionThatOutlastsItsReplyIsRepeated(t *testing.T) {
	// The time of the reply has whole seconds.
	repeatDue := start.Add(repeatAfter).Truncate(time.Second).Sub(start)

	runCases(t, map[string]testCase{
		"the job is Working at first, and polls again 30 seconds after the reply": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.SetClock(repeatDue - time.Second)
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites:    new(0),
			wantWaitUntil: repeatDue,
			wantPhase:     v1alpha1.PhaseWorking,
			wantReason:    v1alpha1.ReasonWorking,
			check: func(t *testing.T, got observed) {
				showsLatestQuestion(shownQuestion{number: 1})(t, got)
				assert.Equal(t, "whether the wait ends in a poll", got.Wait.Poll, true)
			},
		},
		"the same question is repeated after 30 seconds": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.SetClock(repeatDue)
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion, repeated: true}),
		},
		"a repeated question has no text that the poll lacks": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.SetClock(repeatDue)
				w.Poll(taskIn(v1alpha1.TaskStateInputRequired))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, repeated: true}),
		},
		"a poll that began before the 30 seconds doesn't repeat the question": {
			given: func(w *world) {
				askAndReceiveReply(w)
				w.SetClock(time.Minute)
				w.Poll(askingTask(firstQuestion))
				w.Result.Started = start.Add(time.Second)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"a repeated question isn't repeated again without a reply": {
			given: func(w *world) {
				w.RepeatQuestion()
				w.SetClock(time.Hour)
				w.Poll(askingTask(firstQuestion))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion, repeated: true}),
		},
		"a repeated question is dropped when the task works": {
			given: func(w *world) {
				w.RepeatQuestion()
				w.Poll(taskIn(v1alpha1.TaskStateWorking))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check:      showsLatestQuestion(shownQuestion{number: 1}),
		},
		"a slow agent's next question replaces the repeated one": {
			given: func(w *world) {
				w.RepeatQuestion()
				w.Poll(askingTask(nextQuestion, withOtherID))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
	})
}

func TestStatusKeepsTheLatestQuestions(t *testing.T) {
	w := newWorld(t)
	w.AskQuestion()

	for range maxQuestions + 2 {
		workAndAskNextQuestion(w)
	}

	questions := w.Delegation.Status.Questions
	if len(questions) != maxQuestions {
		t.Fatalf("the status has %d questions, want %d", len(questions), maxQuestions)
	}
	assert.Equal(t, "the number of the oldest question", questions[0].Number, 4)
}

func TestAQuestionHasAPosition(t *testing.T) {
	numberIsUncertain := func(want bool) func(*testing.T, observed) {
		return func(t *testing.T, got observed) {
			assert.Same(t, "numberUncertain", got.Status.LatestQuestion().Internal.NumberUncertain, want)
		}
	}

	runCases(t, map[string]testCase{
		"the replies in the history give the number": {
			given:      func(w *world) { w.FindQuestion(withHistory("r-1", "r-2")) },
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check: func(t *testing.T, got observed) {
				showsLatestQuestion(shownQuestion{number: 3, preview: firstQuestion})(t, got)
				numberIsUncertain(false)(t, got)
			},
		},
		"the number of a found task without a history is uncertain": {
			given:      func(w *world) { w.FindQuestion() },
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      numberIsUncertain(true),
		},
		"the first number of a task that the job has made is certain": {
			given:      func(w *world) { w.AskQuestion() },
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      numberIsUncertain(false),
		},
		"the number is uncertain if the last question had no reply of this cluster": {
			given: func(w *world) {
				w.AskQuestion()
				seeTaskWork(w)
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      numberIsUncertain(true),
		},
		"the number never falls below the recorded one": {
			given: func(w *world) {
				w.AskQuestion()
				seeTaskWork(w)
				w.Poll(askingTask(nextQuestion, withHistory()))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"another text after another client's reply is the next question": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(nextQuestion, withHistory("r-1")))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"the same text after another client's reply is a repeated question": {
			given: func(w *world) {
				w.AskQuestion()
				w.Poll(askingTask(firstQuestion, withHistory("r-1")))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: firstQuestion, repeated: true}),
		},
		"the number of a restored job's task is uncertain": {
			given: func(w *world) {
				w.AskQuestion()
				w.RestoreWithoutStatus()
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateInputRequired)
				w.Settle()
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      numberIsUncertain(true),
		},
		"the number after an uncertain one is uncertain": {
			given: func(w *world) {
				w.FindQuestion()
				w.ReceiveReply(taskIn(v1alpha1.TaskStateWorking))
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      numberIsUncertain(true),
		},
	})
}

func TestQuestionsWithoutTimestamps(t *testing.T) {
	poll := func(w *world, state v1alpha1.TaskState, messageID, text string) {
		w.RespondWithTask(wire.GetTask, defaultTaskID, state)
		w.Result.Task.Timestamp = time.Time{}
		w.Result.Task.MessageID = messageID
		w.Result.Task.Message = text
		w.Result.Task.MessageParts = []wire.ArtifactPart{{Content: []byte(text)}}
		w.Settle()
	}
	claim := func(w *world) (reply *world) {
		reply = w.Another()
		reply.Delegation = w.OlderReply(v1alpha1.PhaseSending)
		reply.Related.Job = w.Delegation
		reply.ClaimQuestion()
		w.Related.Replier = reply.Delegation

		return reply
	}
	repeatQuestion := func(w *world) {
		claim(w).MarkQuestionReplied()
		w.SetClock(time.Minute)
		poll(w, v1alpha1.TaskStateInputRequired, "q1", "pay?")
	}

	tests := map[string]struct {
		given      func(w *world)
		wantNumber int32
	}{
		"a repeated question with a claim and no attempt is dropped when the task moves on": {
			given: func(w *world) {
				repeatQuestion(w)
				claim(w)
				poll(w, v1alpha1.TaskStateWorking, "", "")
			},
			wantNumber: 1,
		},
		"a question with another message id replaces a repeated question": {
			given: func(w *world) {
				repeatQuestion(w)
				poll(w, v1alpha1.TaskStateInputRequired, "q2", "pay?")
			},
			wantNumber: 2,
		},
		"other words are the next question if a reply may have arrived": {
			given: func(w *world) {
				reply := claim(w)
				journalReplyAttempt(reply, defaultTaskID)
				w.SetClock(time.Minute)
				poll(w, v1alpha1.TaskStateInputRequired, "q1", "ship?")
			},
			wantNumber: 2,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateWorking)
			w.Delegation.Status.StateTime = nil
			poll(w, v1alpha1.TaskStateInputRequired, "q1", "pay?")

			test.given(w)

			question := w.Delegation.Status.LatestQuestion()
			assert.Equal(t, "the number of the latest question", question.Number, test.wantNumber)
			assert.Equal(t, "whether it is repeated", question.Repeated, false)
		})
	}
}

func TestTheStoredFilesOfAQuestion(t *testing.T) {
	tests := map[string]struct {
		repetition *wire.Task
		wantFiles  int
	}{
		"are inherited by a repetition with the same message": {
			repetition: askingTask(firstQuestion, withHistory("r-1")),
			wantFiles:  1,
		},
		"aren't inherited without a message, since the task may be asking something else": {
			repetition: askingTask(firstQuestion, withHistory("r-1"), withoutMessage),
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.AskQuestion()
			w.Delegation.Status.LatestQuestion().Artifacts = make([]v1alpha1.ArtifactStatus, 1)

			w.Poll(test.repetition)
			w.Settle()

			question := w.Delegation.Status.LatestQuestion()
			assert.Equal(t, "the question's number", question.Number, 2)
			assert.Equal(t, "the number of its files", len(question.Artifacts), test.wantFiles)
		})
	}
}

// askAndReceiveReply has the agent accept a reply at start. Its response still shows the question.
func askAndReceiveReply(job *world, changes ...func(*wire.Task)) {
	job.t.Helper()

	job.AskQuestion(changes...)
	job.ReceiveReply(askingTask(firstQuestion, changes...))
}

// seeTaskWork records a poll that shows a working task.
func seeTaskWork(job *world) {
	job.t.Helper()

	job.Poll(taskIn(v1alpha1.TaskStateWorking))
	job.Settle()
}

func workAndAskNextQuestion(job *world) {
	job.t.Helper()

	seeTaskWork(job)
	job.Poll(askingTask(nextQuestion))
	job.Settle()
}

// shownQuestion is what a job's status shows of its latest question.
type shownQuestion struct {
	number int32
	// preview is status.question. It is empty if the question is closed or has no text.
	preview  string
	repeated bool
}

// showsLatestQuestion checks the latest question, and that the Ready condition warns only of a repeated one.
func showsLatestQuestion(want shownQuestion) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()

		question := got.Status.LatestQuestion()
		if question == nil {
			t.Fatalf("the status has no question, want %+v", want)
		}

		shown := shownQuestion{number: question.Number, preview: got.Status.Question, repeated: question.Repeated}
		assert.Same(t, "the latest question", shown, want)

		const warning = "may repeat the work"
		message := requireCondition(t, &got.Status, v1alpha1.ConditionReady).Message
		if want.repeated {
			assert.Contains(t, "the message", message, warning)
		} else {
			assert.Omits(t, "the message", message, warning)
		}
	}
}

func TestAQuestionWithOnlyDataIsNotAdvisedADecision(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateWorking)

	w.Poll(askingTask(`{"pending":"refund"}`, func(task *wire.Task) { task.MessageParts[0].MediaType = "application/json" }))

	w.Expect(testCase{
		wantPhase:        v1alpha1.PhaseInputRequired,
		wantReason:       v1alpha1.ReasonInputRequired,
		wantMessage:      []string{"reply with the data", "add a text"},
		wantNotInMessage: []string{"approve"},
	})
}
