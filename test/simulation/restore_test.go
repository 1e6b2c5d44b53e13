// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"

	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the disasters after which Delegations come back with new UIDs. All other objects stay as they are.

// restoreCommand is the origin of the writes that bring Delegations back.
const restoreCommand = "restore"

const veleroLabel = "velero.io/restore-name"

// restoreScenarios restore a job that was unsent in its backup.
var restoreScenarios = map[string]func(*world){
	"restored unsent job stays Unknown until the user resends it": func(w *world) {
		a := w.restoreSuspendedPayment(ordinary)

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		w.expectMessage(books, "pay", "after its backup")
		a.expectArrivals(0)

		w.run("kubectl delegation resolve -n books pay --resend")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"restored unsent job is sent to an agent that deduplicates": func(w *world) {
		w.restoreSuspendedPayment(deduplicatingOnly)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
}

// restoreSuspendedPayment restores the unsent job "pay" with Velero, and resumes it.
func (w *world) restoreSuspendedPayment(traits traits) *agent {
	a := w.setUp(traits)
	a.submitPayment(suspended)
	w.mustAwait(books, "pay", v1alpha1.ReasonSuspended)

	w.crashAnd(restoreWithVelero)
	w.setSuspend("delegation", books, "pay", false)
	return a
}

// crashAnd kills the only manager, and starts another one after a disaster.
func (w *world) crashAnd(disaster func(*world)) {
	w.processes[0].crash()
	disaster(w)

	w.disturbFor(0)
	w.startManager()
}

func keepCluster(*world) {}

func restoreWithStatus(w *world) {
	for _, j := range w.loseDelegations() {
		backup := j.versions[len(j.versions)-1]
		w.recreate(backup)

		status := mustGet(json.Marshal(map[string]any{"status": backup.object.Object["status"]}))
		mustGet(w.api.do(w.newTerminal(restoreCommand).by, http.MethodPatch, j.key, true, status))
	}
}

func restoreWithoutStatus(w *world) {
	for _, j := range w.loseDelegations() {
		w.recreate(j.versions[len(j.versions)-1])
	}
}

func restoreWithVelero(w *world) {
	for _, j := range w.loseDelegations() {
		backup := j.versions[len(j.versions)-1].object.DeepCopy()
		backup.SetLabels(map[string]string{veleroLabel: "restore-1"})
		must(w.newTerminal(restoreCommand).write(http.MethodPost, j.key, mustGet(json.Marshal(backup.Object))))
	}
}

func rebuildFromGit(w *world) {
	for _, j := range w.loseDelegations() {
		w.recreate(j.versions[0])
	}
}

// recreate creates an object from one of its versions. The API server drops the status.
func (w *world) recreate(v *version) {
	must(w.newTerminal(restoreCommand).write(http.MethodPost, v.key, v.text))
}

// loseDelegations removes all Delegations despite their finalizers, and returns their lifecycles.
func (w *world) loseDelegations() []*job {
	w.api.mu.Lock()
	defer w.api.mu.Unlock()

	var lost []*job
	for _, j := range groupIntoJobs(w.api.history) {
		if last := j.versions[len(j.versions)-1]; last.event != watch.Deleted {
			w.api.store(w.newTerminal("lose the cluster").by, watch.Deleted, j.key, last.object.DeepCopy())
			lost = append(lost, j)
		}
	}
	return lost
}

// hasRestoredAttempt reports whether a Delegation came from a backup that has an attempt, or may have missed one.
func (j *job) hasRestoredAttempt() bool {
	first := j.versions[0]
	isMarked := first.object.GetLabels()[veleroLabel] != ""
	return first.by.command == restoreCommand && (readAttempt(first.delegation) > 0 || isMarked)
}
