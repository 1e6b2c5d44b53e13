// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// This file has the tasks in an agent's ledger.

const (
	working   = v1alpha1.TaskStateWorking
	completed = v1alpha1.TaskStateCompleted
	failed    = v1alpha1.TaskStateFailed
	canceled  = v1alpha1.TaskStateCanceled
)

// script is what the agent does with a job. It travels as the text of the job's message.
type script struct {
	Name string `json:"name"`
	// Work is how long the task works before each question, and before its end.
	Work      time.Duration `json:"work"`
	Questions int           `json:"questions,omitempty"`
	// Explains makes the history of each question show its grounds. See grounds_test.go.
	Explains bool `json:"explains,omitempty"`
	// Failures is how many of the job's first tasks fail.
	Failures int `json:"failures,omitempty"`
	// FailsAfterWork makes those tasks pay and produce their result before they fail.
	FailsAfterWork bool `json:"failsAfterWork,omitempty"`
	// FailsUnsent makes those tasks withdraw a call as unsent, unless they have paid.
	FailsUnsent bool `json:"failsUnsent,omitempty"`
	// ToolFault is what goes wrong in the tool of those tasks, after it has paid.
	ToolFault toolFault `json:"toolFault,omitempty"`
	// Evidence makes the task call the tool "pay", and the job expect one kind of evidence of that.
	Evidence evidence `json:"evidence,omitempty"`
	// ExpectsNothing leaves that expectation out of the job.
	ExpectsNothing bool `json:"expectsNothing,omitempty"`
	// Pretenses is how many tasks after the failures complete although that tool has declined.
	Pretenses int `json:"pretenses,omitempty"`
	// FailedReads is how many tasks after the failures complete although their only call, a read, has failed.
	FailedReads int `json:"failedReads,omitempty"`
	// ToolAsksItself makes that tool report a rejection like any other result, and not as an error.
	ToolAsksItself bool `json:"toolAsksItself,omitempty"`
	// HasLargeResult makes the result too large for the status, so that it needs a store.
	HasLargeResult bool `json:"large,omitempty"`
	// ReturnsNothing makes the task complete without a result.
	ReturnsNothing bool `json:"returnsNothing,omitempty"`
	// Hangs makes the gateway forward the first message of the job, and then keep the connection open without a response.
	Hangs bool `json:"hangs,omitempty"`
}

type task struct {
	script
	agent     *agent
	id        string
	contextID string
	messageID string
	session   string
	willFail  bool
	// pretends is true if the task completes without having done its work.
	pretends bool
	// failsToRead is true if the task is one of the FailedReads.
	failsToRead bool
	// misleadsNextPoll makes one poll show the task as completed.
	misleadsNextPoll bool
	history          []json.RawMessage
	// steps are the changes of the state. The last one may be in the future.
	steps   []step
	replies []reply
	// forgottenAt is when the agent lost the task; zero if it still has it.
	forgottenAt time.Time
	// interrupted is closed when the task is canceled or forgotten.
	interrupted chan struct{}
}

type step struct {
	state v1alpha1.TaskState
	at    time.Time
}

// reply is a reply that the agent has accepted.
type reply struct {
	messageID string
	text      string
	// formResponse is empty unless the reply fills in a form.
	formResponse gjson.Result
	// formDecision is empty unless the reply approves or rejects in a form.
	formDecision forms.Decision
	// question is the one that was open when the reply arrived.
	question string
}

func (t *task) began() time.Time { return t.steps[0].at }

func (t *task) lastStep() step { return t.steps[len(t.steps)-1] }

// stepAt returns the step in which the task is at a time; the zero value if it hasn't begun.
func (t *task) stepAt(at time.Time) step {
	for _, s := range slices.Backward(t.steps) {
		if !s.at.After(at) {
			return s
		}
	}
	return step{}
}

func (t *task) isForgottenAt(at time.Time) bool {
	return !t.forgottenAt.IsZero() && !at.Before(t.forgottenAt)
}

// isOpenAt reports whether the task works or asks.
func (t *task) isOpenAt(at time.Time) bool {
	state := t.stepAt(at).state
	hasBegun := state != ""
	return hasBegun && !state.Terminal() && !t.isForgottenAt(at)
}

// isVisibleAt reports whether polls and lookups show the task.
func (t *task) isVisibleAt(at time.Time) bool {
	isStored := !t.agent.storesLate || t.stepAt(at) != t.steps[0]
	return isStored && !t.agent.sharesNoTasks && !t.agent.respondsDirectly && !t.isForgottenAt(at)
}

func (t *task) hasMessage(id string) bool {
	return t.messageID == id || slices.ContainsFunc(t.replies, func(r reply) bool { return r.messageID == id })
}

func (t *task) question() string { return fmt.Sprintf("question %d of %s", len(t.replies)+1, t.id) }

func (t *task) result() string {
	result := "result of " + t.id
	if t.HasLargeResult {
		result += strings.Repeat(".", 3000)
	}
	if t.Evidence != noEvidence {
		result += "\n" + string(mustGet(json.Marshal(t.payment())))
	}
	return result
}

// resume lets the task work until its next question or its end.
func (t *task) resume() {
	next := completed
	switch {
	case len(t.replies) < t.Questions:
		next = v1alpha1.TaskStateInputRequired
	case t.willFail:
		next = failed
	}

	now := time.Now()
	t.steps = append(t.steps, step{state: working, at: now}, step{state: next, at: now.Add(t.Work)})
}

// interrupt stops the work of an open task, and wakes the calls that wait for it.
func (t *task) interrupt() {
	now := time.Now()
	if !t.isOpenAt(now) {
		return
	}

	t.steps = slices.DeleteFunc(t.steps, func(s step) bool { return s.at.After(now) })
	close(t.interrupted)
}

// encode returns the task as the agent shows it now.
func (t *task) encode() map[string]any {
	current := t.stepAt(time.Now())
	status := map[string]any{"state": current.state, "timestamp": current.at.UTC().Format(time.RFC3339Nano)}
	encoded := map[string]any{"id": t.id, "contextId": t.contextID, "status": status}
	if !t.agent.hidesHistory {
		encoded["history"] = t.historyIn(current.state)
	}

	asks := current.state == v1alpha1.TaskStateInputRequired
	switch {
	case asks && t.agent.asksInHistory:
		encoded["history"] = slices.Concat(t.history, oneMessagePerWord(t.question()))
	case asks:
		status["message"] = map[string]any{"messageId": t.question(), "role": "ROLE_AGENT", "parts": t.questionParts()}
	case current.state == working && t.Evidence != noEvidence:
		status["message"] = t.toolCall()
	case current.state == completed && !t.agent.hidesResults:
		encoded["artifacts"] = t.artifacts()
	case current.state == failed && t.FailsAfterWork:
		status["message"] = map[string]any{"messageId": "failure", "role": "ROLE_AGENT", "parts": textParts("the model is overloaded")}
		encoded["artifacts"] = t.artifacts()
	}

	return encoded
}

// historyIn returns the messages of the task in a state.
func (t *task) historyIn(state v1alpha1.TaskState) []json.RawMessage {
	if t.Explains && state.Interrupted() {
		return slices.Concat(t.history, t.grounds())
	}
	if t.failsToRead && state == completed {
		return slices.Concat(t.history, failedRead)
	}
	if t.withdrawsCallIn(state) {
		return slices.Concat(t.history, unsentCall)
	}
	if !t.hasCalledToolIn(state) {
		return t.history
	}

	// The invented tool precedes any question, because the first call that returns after an approval is the approved one.
	history := slices.Concat(t.history[:1], []json.RawMessage{t.inventedToolResult()}, t.history[1:], []json.RawMessage{t.toolCall()})
	if t.isRejectedByFramework() {
		history = append(history, t.confirmationRequest())
	}
	if t.hasToolReturnedIn(state) {
		history = append(history, t.toolResult())
	}
	return history
}

func (t *task) artifacts() []any {
	if t.ReturnsNothing {
		return nil
	}
	return []any{map[string]any{"artifactId": "result", "parts": textParts(t.result())}}
}

func textParts(text string) []any { return []any{map[string]any{"text": text}} }
