// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has an agent that reports unfinished work as completed, as LangGraph's Agent Server does.

var unreliable = traits{holdsResponse: true, completesUnreliably: true}

// completionScenarios run the job "pay" at that agent.
//
// Time is virtual.
var completionScenarios = map[string]func(*world){
	"completion that a poll confirms keeps the result of its response": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, completesUnreliably: true, hidesResults: true})
		w.disturbFor(2 * responseLag)

		a.submit(books, script{Name: "pay", Work: time.Second})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"completion after a reply counts": func(w *world) {
		a := w.setUp(unreliable)
		a.awaitQuestion()

		w.answerQuestionOf("pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"completion in the response for a stopped run cancels the job": func(w *world) {
		a := w.setUp(unreliable)
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonAwaitingResponse)

		a.endLatestTask(canceled)

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCanceled)
	},
	"completion in a single poll leaves the question open": func(w *world) {
		a := w.setUp(unreliable)
		a.awaitQuestion()

		a.changeLatestTask(func(t *task) { t.misleadsNextPoll = true })

		w.expectPhaseAfter(10*time.Minute, "pay", v1alpha1.PhaseInputRequired)
		w.expect(!a.listTasks(anyTask)[0].misleadsNextPoll, "the task wasn't polled")
	},
	"completion without a reply fails the job, also after a restore without the status": func(w *world) {
		a := w.setUp(unreliable)
		a.awaitQuestion()

		a.endLatestTask(completed)
		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)
		w.expectMessage(books, "pay", "without a reply")
		w.crashAnd(restoreWithoutStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
	},
}

// endLatestTask is what a user of the agent's own interface can do to a task.
func (a *agent) endLatestTask(state v1alpha1.TaskState) {
	a.w.log(a.key.name, "makes its latest task %s", state)

	a.changeLatestTask(func(t *task) {
		t.interrupt()
		t.steps = append(t.steps, step{state: state, at: time.Now()})
	})
}

func (a *agent) changeLatestTask(change func(*task)) {
	a.mu.Lock()
	defer a.mu.Unlock()

	change(a.tasks[len(a.tasks)-1])
}

// encodeForPoll is like encode, unless the task misleads this poll.
func (t *task) encodeForPoll() map[string]any {
	if !t.misleadsNextPoll {
		return t.encode()
	}

	t.misleadsNextPoll = false
	return t.encodeAsCompleted()
}

func (t *task) encodeAsCompleted() map[string]any {
	encoded := t.encode()
	encoded["status"] = map[string]any{"state": completed}
	encoded["artifacts"] = t.artifacts()
	return encoded
}
