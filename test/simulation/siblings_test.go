// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Siblings are two agents that keep their tasks in one database, so that each lists and returns the other's tasks.

var siblingScenarios = map[string]func(*world){
	"job doesn't take the task of a sibling that lists it":         messageIDStaysAtOneAgent(traits{}),
	"job doesn't take the task of a sibling that deduplicates":     messageIDStaysAtOneAgent(traits{deduplicates: true}),
	"messageId stays used at a sibling that doesn't show its task": messageIDStaysAtOneAgent(ordinary),
	"forced retry doesn't take a messageId to a sibling": func(w *world) {
		a, b := w.setUpSiblings(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")
		b.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonMessageIDInUse)

		w.run("kubectl delegation retry -n books pay --force")

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseRejected)
		b.expectArrivals(0)
	},
	"deletion cancels a task although a job for a sibling has the same message": func(w *world) {
		a, b := w.setUpSiblings(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		b.submitRenamed()
		w.mustAwait(books, "pay-2026", v1alpha1.ReasonMessageIDInUse)

		w.deleteAndWait(books, "pay")

		a.expectTasks("pay", canceled)
	},
	"one event reaches both siblings with a messageId for each": func(w *world) {
		a, b := w.setUpSiblings(traits{deduplicates: true})

		a.submitAs(books, "review", script{Name: "commit"}, withMessageID("4f2a9c-review"))
		b.submitAs(books, "scan", script{Name: "commit"}, withMessageID("4f2a9c-scan"))

		w.mustAwait(books, "review", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "scan", v1alpha1.ReasonCompleted)
		a.expectTasks("commit", completed)
		b.expectTasks("commit", completed)
	},
	"job waits for the question of a sibling in its context, and starts when that job ends": func(w *world) {
		a, b := w.setUpSiblings(ordinary)
		a.submit(books, script{Name: "first", Work: time.Second, Questions: 1}, inContext("c-1"))
		w.mustAwait(books, "first", v1alpha1.ReasonInputRequired)
		b.submit(books, script{Name: "second", Work: time.Minute}, inContext("c-1"))
		w.mustAwait(books, "second", v1alpha1.ReasonWaitingForContext)
		w.expectSuggestion(books, "second", "kubectl delegation watch -n books second")

		w.answerQuestionOf("first")

		w.mustAwait(books, "first", v1alpha1.ReasonCompleted)
		w.expectWithinSeconds("second", v1alpha1.ReasonWorking)
	},
	"jobs of a context alternate between siblings in the order of their creation": func(w *world) {
		a, b := w.setUpSiblings(ordinary)

		for i, agent := range []*agent{a, b, a, b} {
			agent.submit(books, script{Name: fmt.Sprint("job", i), Work: 20 * time.Second}, inContext("c-1"))
		}

		for i := range 3 {
			w.mustAwait(books, fmt.Sprint("job", i), v1alpha1.ReasonCompleted)
			w.expectWithinSeconds(fmt.Sprint("job", i+1), v1alpha1.ReasonWorking)
		}
	},
}

// messageIDStaysAtOneAgent applies a job for the sibling while the first job exists, and again after its deletion.
func messageIDStaysAtOneAgent(traits traits) func(*world) {
	return func(w *world) {
		a, b := w.setUpSiblings(traits)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		b.submitRenamed()
		w.mustAwait(books, "pay-2026", v1alpha1.ReasonMessageIDInUse)
		w.deleteAndWait(books, "pay")
		b.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonMessageIDInUse)
		w.expectSuggestion(books, "pay", "")
		b.expectArrivals(0)
	}
}

func (w *world) setUpSiblings(traits traits) (first, second *agent) {
	w.startManager()
	first = w.startAgent(platform, "shared", traits)
	second = first.startSibling()
	return first.register(), second.register()
}

// startSibling starts an agent of the same kind that shares a's tasks. Neither may be registered yet.
func (a *agent) startSibling() *agent {
	sibling := a.w.startAgent(a.key.namespace, "sibling", a.traits)
	sibling.mu = a.mu
	sibling.sibling = a
	a.sibling = sibling
	return sibling
}

// storedTasks returns the tasks in the agent's database. The caller holds the mutex.
func (a *agent) storedTasks() []*task {
	if a.sibling == nil {
		return slices.Clone(a.tasks)
	}
	return slices.Concat(a.tasks, a.sibling.tasks)
}

// sendEventToSiblings gives one messageId to a job for each sibling. The first job may be deleted in between.
func (t team) sendEventToSiblings() {
	s := t.inventScript("")
	id := withMessageID("m-" + s.Name)

	t.agent.submit(t.namespace, s, id)
	time.Sleep(t.between(0, pick(t.dice, time.Second, 2*s.Work+time.Second)))
	if t.chance(50) {
		t.w.deleteAndWait(t.namespace, s.Name)
	}

	t.agent.sibling.submitAs(t.namespace, s.Name+"-twin", s, id)
}

func (t team) shareContextWithSibling() {
	for i := range 2 + t.IntN(2) {
		s := t.inventScript(fmt.Sprint(i))
		t.submit(s, t.inContextOf(s))
		t.mayInterfere(s.Name)
		t.agent = t.agent.sibling
	}
}

// checkTaskIsOfOwnAgent checks that a job never names a task of its agent's sibling.
func (h *history) checkTaskIsOfOwnAgent(j *job) {
	taken := j.findFirst(func(d *v1alpha1.Delegation) bool {
		t := h.findTask(d.Status.TaskID)
		return t != nil && t.agent.sibling != nil && t.agent.sibling.key == j.agentKey()
	})
	if taken != nil {
		h.violate(promiseOwnAgent, "%s has task %s at %s", j, taken.delegation.Status.TaskID, h.when(taken.at))
	}
}
