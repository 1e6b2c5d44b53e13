// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the expectations that scenarios share. Those without a namespace look in books.

const (
	// noPhase is the phase of a Delegation that doesn't exist, or that no manager has seen.
	noPhase v1alpha1.Phase = ""
	// noReason is the reason of such a Delegation.
	noReason v1alpha1.Reason = ""
)

// mustAwait is await for a step without which a scenario can't continue.
func (w *world) mustAwait(namespace, name string, reason v1alpha1.Reason) {
	isReached := w.await(namespace, name, reason)
	w.expect(isReached, "%s/%s is %s, and never became %s", namespace, name, describe(w.get(namespace, name)), reason)
}

// mustAwaitDeletion waits until a Delegation is gone.
func (w *world) mustAwaitDeletion(namespace, name string) { w.mustAwait(namespace, name, noReason) }

// expectWithinSeconds expects a job to get a reason within ten seconds.
func (w *world) expectWithinSeconds(job string, reason v1alpha1.Reason) {
	began := time.Now()
	w.mustAwait(books, job, reason)

	took := time.Since(began)
	w.expect(took <= 10*time.Second, "%s took %s to become %q; want at most 10s", job, took, reason)
}

// expectEnd waits for a Delegation to end, and expects it to do so in a phase and within a limit.
func (w *world) expectEnd(namespace, name string, limit time.Duration, want v1alpha1.Phase) {
	deadline := time.Now().Add(limit)
	for time.Now().Before(deadline) && !w.get(namespace, name).Status.Phase.Finished() {
		time.Sleep(time.Second)
	}

	d := w.get(namespace, name)
	w.expect(d.Status.Phase == want, "%s/%s is %s; want %s within %s", namespace, name, describe(d), want, limit)
}

// expectReason expects a job to have a reason now.
func (w *world) expectReason(name string, want v1alpha1.Reason) {
	got := w.get(books, name).Status.Reason()
	w.expect(got == want, "the reason of %s is %q; want %q", name, got, want)
}

// expectPhase expects a job to be in a phase now.
func (w *world) expectPhase(name string, want v1alpha1.Phase) {
	d := w.get(books, name)
	w.expect(d.Status.Phase == want, "%s is %s; want %q", name, describe(d), want)
}

func (w *world) expectPhaseAfter(wait time.Duration, name string, want v1alpha1.Phase) {
	time.Sleep(wait)
	w.expectPhase(name, want)
}

// expectNoWriteDuring lets time pass, and expects a job to stay as it is.
func (w *world) expectNoWriteDuring(duration time.Duration, name string) {
	before := w.get(books, name).ResourceVersion
	time.Sleep(duration)

	after := w.get(books, name).ResourceVersion
	w.expect(after == before, "%s went from resourceVersion %s to %s; want no write", name, before, after)
}

// expectMessage expects the condition Ready of a Delegation to contain a text.
func (w *world) expectMessage(namespace, name, text string) {
	ready := meta.FindStatusCondition(w.get(namespace, name).Status.Conditions, v1alpha1.ConditionReady)
	w.expect(ready != nil && strings.Contains(ready.Message, text), "%s has the condition %v; want %q in it", name, ready, text)
}

// expectSuggestion expects describe to suggest a command for a Delegation.
func (w *world) expectSuggestion(namespace, name, want string) {
	got := w.suggestedStep(w.get(namespace, name)).Command
	w.expect(got == want, "describe suggests %q for %s; want %q", got, name, want)
}

// expectTasks expects the ledger to have one task of a job for each state, in that order. Without a state, it
// expects no task.
func (a *agent) expectTasks(name string, want ...v1alpha1.TaskState) {
	var got []v1alpha1.TaskState
	for _, t := range a.listTasksOf(name) {
		got = append(got, t.stepAt(time.Now()).state)
	}

	a.w.expect(slices.Equal(got, want), "the tasks of %s are %v; want %v", name, got, want)
}

// expectStartOrder expects the ledger to have exactly the tasks of some jobs, in that order.
func (a *agent) expectStartOrder(want ...string) {
	got := a.listStarted()
	a.w.expect(slices.Equal(got, want), "the tasks began in the order %q; want %q", got, want)
}

func (a *agent) expectStartedTasks(want int) {
	started := a.listStarted()
	a.w.expect(len(started) == want, "%d tasks have begun, for %q; want %d", len(started), started, want)
}

func (a *agent) expectOpenTasks(want int) {
	got := len(a.listTasks(func(t *task) bool { return t.isOpenAt(time.Now()) }))
	a.w.expect(got == want, "%d tasks are open; want %d", got, want)
}

// expectPeakTasks expects the highest number of tasks that have worked at the same time.
func (a *agent) expectPeakTasks(want int) {
	peak := 0
	for _, t := range a.listTasks(anyTask) {
		concurrent := a.listTasks(func(other *task) bool { return other.stepAt(t.began()).state == working })
		peak = max(peak, len(concurrent))
	}

	a.w.expect(peak == want, "up to %d tasks have worked at the same time; want %d", peak, want)
}

func (a *agent) expectNoThrottling() {
	_, throttled := a.listRequests()
	a.w.expect(len(throttled) == 0, "the rate limit has refused %d requests; want none", len(throttled))
}

// expectNoDoubt expects that no message has been Unknown so far. The oracle checks that only if there was no fault.
func (w *world) expectNoDoubt() {
	h := w.readHistory()
	h.checkNoDoubt()

	for _, v := range h.violations {
		w.report(v)
	}
}

// awaitTaskOf waits for up to ten minutes until the first task of a job has begun.
func (a *agent) awaitTaskOf(name string) {
	deadline := time.Now().Add(10 * time.Minute)
	for !a.hasStarted(name) && time.Now().Before(deadline) {
		time.Sleep(100 * time.Millisecond)
	}

	a.w.expect(a.hasStarted(name), "no task has begun for %s", name)
}

func (a *agent) expectArrivals(want int) {
	got := len(a.listArrivals())
	a.w.expect(got == want, "%d messages have reached %s; want %d", got, a.key.name, want)
}

func (a *agent) listTasksOf(name string) []*task {
	return a.listTasks(func(t *task) bool { return t.Name == name })
}

// listStarted returns the jobs of the agent's tasks, in the order in which the tasks began.
func (a *agent) listStarted() []string {
	var names []string
	for _, t := range a.listTasks(anyTask) {
		names = append(names, t.Name)
	}
	return names
}

func (a *agent) hasStarted(name string) bool { return slices.Contains(a.listStarted(), name) }

func (a *agent) listArrivals() []arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.arrivals)
}
