// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const diagnosis = "The logs show a leak."

func TestQuestionIsWrittenWithItsGrounds(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateWorking)

	w.PollGrounds(diagnosis, logsRead(1))
	w.WriteOnce()

	w.RequireGrounds(diagnosis, logsRead(1))
	nextStep[Wait](w)
}

func TestLongWordsAreShortened(t *testing.T) {
	w := newWorld(t)

	w.AskWithGrounds(strings.Repeat("word ", 1000))

	if got := len(w.Delegation.Status.StateMessage); got == 0 || got > maxStateMessageBytes {
		t.Errorf("status.stateMessage has %d bytes, want 1 to %d", got, maxStateMessageBytes)
	}
}

func TestGroundsOfAnOpenQuestionDoNotChange(t *testing.T) {
	polls := map[string]func(*world){
		"for the same grounds": func(w *world) { w.PollGrounds(diagnosis, logsRead(1)) },
		"for other grounds":    func(w *world) { w.PollGrounds("It is harmless.", logsRead(2)) },
		"for no history":       func(w *world) { w.PollGrounds("", nil) },
	}

	for name, poll := range polls {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.AskWithGrounds(diagnosis)

			w.SetClock(time.Minute)
			poll(w)

			nextStep[Wait](w)
		})
	}
}

func TestQuestionRecordedWithoutGroundsGainsThemAndKeepsItsDigest(t *testing.T) {
	w := newWorld(t)
	w.AskQuestion()
	recorded := w.Delegation.Status.DeepCopy().Questions

	w.PollGrounds(diagnosis, logsRead(1))
	update := nextStep[Update](w)
	w.Apply(update)

	w.RequireGrounds(diagnosis, logsRead(1))
	assert.Equal(t, "the questions", w.Delegation.Status.Questions, recorded)
	assert.Same(t, "the content to store", update.ResultToStore, nil)
	assert.Same(t, "the Event", update.Event, nil)
}

func TestDigestDoesNotCoverTheGrounds(t *testing.T) {
	plain := newWorld(t)
	plain.AskWithGrounds("")
	explained := newWorld(t)
	explained.AskWithGrounds(diagnosis)

	assert.Same(t, "the digest", explained.Delegation.Status.OpenQuestion().Digest, plain.Delegation.Status.OpenQuestion().Digest)
}

func TestGroundsLeaveWithTheirQuestion(t *testing.T) {
	tests := map[string]func(*world){
		"when the agent accepts a reply": func(w *world) { w.ReceiveReply(askingTask(firstQuestion)) },
		"when the task works again":      func(w *world) { w.Poll(taskIn(v1alpha1.TaskStateWorking)) },
		"when the next one has none":     func(w *world) { w.ReceiveReply(askingTask("Scale up too?", withOtherID)) },
		"when it is reworded":            func(w *world) { w.Poll(askingTask("Delete it?")) },
		"when the task ends":             func(w *world) { w.PollEnd(v1alpha1.TaskStateCanceled, Evidence{}) },
	}

	for name, moveOn := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.AskWithGrounds(diagnosis)

			w.SetClock(10 * time.Second)
			moveOn(w)
			w.Settle()

			w.RequireGrounds("", nil)
		})
	}
}

func TestToolsOfAQuestionChangeNeitherVerdictNorRetry(t *testing.T) {
	ends := map[string]func(*world){
		"a failure without a call":    func(w *world) { w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory()) },
		"a failure without a history": func(w *world) { w.PollEnd(v1alpha1.TaskStateFailed, Evidence{}) },
		"a completion without a call": func(w *world) { w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory()) },
	}

	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			statusAfter := func(tools []v1alpha1.ToolStatus) v1alpha1.DelegationStatus {
				w := newWorld(t)
				w.AskQuestion()
				w.PollGrounds("", tools)
				w.Settle()

				end(w)
				w.WriteOnce()
				return w.Delegation.Status
			}

			assert.Equal(t, "the status", statusAfter(logsRead(1)), statusAfter(nil))
		})
	}
}

func TestWordsAreNotStoredForAConfidentialJob(t *testing.T) {
	for _, store := range []v1alpha1.OutputStore{v1alpha1.OutputNone, v1alpha1.OutputBucket} {
		t.Run(string(store), func(t *testing.T) {
			w := newWorld(t)
			w.Delegation.Spec.Output.Store = store

			w.AskWithGrounds(diagnosis)

			w.RequireGrounds("", logsRead(1))
		})
	}
}

func TestWordsStayOutOfTheConditionsOfACanceledQuestion(t *testing.T) {
	w := newWorld(t)
	w.AskWithGrounds(diagnosis)

	w.Cancel()
	w.Settle()
	w.Respond(wire.CancelTask, wire.Refused)
	w.Settle()

	status := &w.Delegation.Status
	assert.Omits(t, "the conditions", fmt.Sprint(status.Summary, status.Conditions), diagnosis)
}

func TestWordsExpireFromAJobThatHasEndedAtItsQuestion(t *testing.T) {
	w := newWorld(t)
	w.Delegation.Spec.Output.TTLSecondsAfterFinished = new(int32(60))
	w.AskWithGrounds(diagnosis)
	w.SetClock(time.Hour)
	w.Respond(wire.GetTask, wire.Absent)
	w.RepeatOutcomeFor(time.Hour)
	w.Settle()

	status := &w.Delegation.Status
	status.StoredBytes = status.ComputeStoredBytes()
	assert.Same(t, "the words before the TTL", status.StateMessage, diagnosis)

	w.Now = status.CompletionTime.Add(time.Minute)
	writeExpiry(w)

	assert.Omits(t, "the status", fmt.Sprint(*status), diagnosis)
	nextStep[Wait](w)
}

// AskWithGrounds makes the Delegation a job named "job", whose task has read the logs and asks firstQuestion.
func (w *world) AskWithGrounds(words string) {
	w.t.Helper()

	w.Rename("job")
	w.BindTask(v1alpha1.TaskStateWorking)
	w.PollGrounds(words, logsRead(1))
	w.Settle()
	w.EndReconcile()
}

// PollGrounds makes a poll that returns firstQuestion with grounds.
func (w *world) PollGrounds(words string, tools []v1alpha1.ToolStatus) {
	w.Poll(askingTask(firstQuestion, func(task *wire.Task) { task.LastWords = words }))
	w.Result.Evidence = &Evidence{Generation: w.Delegation.Generation, Tools: tools}
}

func (w *world) RequireGrounds(words string, tools []v1alpha1.ToolStatus) {
	w.t.Helper()

	assert.Same(w.t, "status.stateMessage", w.Delegation.Status.StateMessage, words)
	assert.Equal(w.t, "status.tools", w.Delegation.Status.Tools, tools)
}

func logsRead(times int32) []v1alpha1.ToolStatus {
	return []v1alpha1.ToolStatus{{Name: "read_logs", Succeeded: times}}
}
