// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the scenarios and the oracle for the removal of finished Delegations.

const helmRelease = "meta.helm.sh/release-name"

// removalScenarios remove jobs by a TTL or by the prune command.
//
// Time is virtual. The argument of withTTL is in seconds, and each expectRemaining first lets cleanUpTime pass.
var removalScenarios = map[string]func(*world){
	"removal of a job takes its replies along, except for Helm's": func(w *world) {
		w.setUp(traits{holdsResponse: true}).submit(books, script{Name: "pay", Work: 2 * time.Minute, Questions: 2}, withTTL(0))
		w.approveSlowTask("pay")
		w.markAsHelms("pay-reply-1")
		w.approveSlowTask("pay")
		w.expectRemaining("pay-reply-1")

		w.run(`kubectl patch delegation -n books pay-reply-1 -p '{"metadata":{"annotations":{%q:null}}}'`, helmRelease)
		w.run("kubectl delegation prune -n books --older-than 1s")
		w.expectRemaining()
	},
	"removal waits while an open question holds a job back": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, cantCancel: true, lookup: v1alpha1.LookupNone})
		a.submit(books, script{Name: "pay", Work: 2 * time.Minute, Questions: 1}, inContext("month"), withTTL(5))
		a.submit(books, script{Name: "report"}, inContext("month"), suspended)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.run("kubectl delegation cancel -n books pay")
		w.expectRemaining("pay", "report")

		w.setSuspend("delegation", books, "report", false)
		w.mustAwait(books, "report", v1alpha1.ReasonWaitingForContext)
		w.run("kubectl delegation prune -n books --older-than 1s")
		w.expectRemaining("pay", "report")
		a.expectTasks("report")

		w.run("kubectl delegation cancel -n books report")
		w.expectRemaining("report")
	},
	"removal by prune spares a needed result and Helm's job": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submit(books, script{Name: "audit", Work: 2 * time.Minute}, withResultOf("old-source"), suspended)
		a.submit(books, script{Name: "old-source", Work: 2 * time.Minute})
		a.submit(books, script{Name: "old-helm", Work: 2 * time.Minute})
		a.submit(books, script{Name: "old-pay", Work: 2 * time.Minute, Questions: 1})
		w.approveSlowTask("old-pay")
		w.markAsHelms("old-helm")

		w.run("kubectl delegation prune -n books --older-than 1s -l batch=old")
		w.expectRemaining("audit", "old-helm", "old-source")

		w.setSuspend("delegation", books, "audit", false)
		w.mustAwait(books, "audit", v1alpha1.ReasonCompleted)
		w.run("kubectl delegation prune -n books --older-than 1s -l batch=old")
		w.expectRemaining("audit", "old-helm")
	},
}

// approveSlowTask replies to the next question of a job, and waits for longer than its task then works.
func (w *world) approveSlowTask(name string) {
	w.mustAwait(books, name, v1alpha1.ReasonInputRequired)
	w.run("kubectl delegation reply -n books %s '%s' --yes", name, replyTo(w.get(books, name).Status.Question))
	time.Sleep(3 * time.Minute)
}

func (w *world) markAsHelms(name string) {
	w.run(`kubectl patch delegation -n books %s -p '{"metadata":{"annotations":{%q:"books"}}}'`, name, helmRelease)
}

// expectRemaining checks which Delegations exist after the manager has had time to clean up.
func (w *world) expectRemaining(want ...string) {
	time.Sleep(cleanUpTime)

	all, _ := w.api.list(objectKey{resource: delegations}, "")
	got := make([]string, len(all))
	for i, v := range all {
		got[i] = v.key.name
	}
	w.expect(slices.Equal(got, want), "the remaining Delegations are %v; want %v", got, want)
}

// checkRemoval checks that a manager had a reason to delete a Delegation, and that no other one needed it.
func (h *history) checkRemoval(j *job, d *v1alpha1.Delegation, at time.Time, expired bool) {
	oldRun := d.Labels[v1alpha1.ScheduleLabel] != "" && d.Status.Phase.Finished()
	due := expired || oldRun || h.followsDeletedJob(d, at)
	if !due {
		h.violate(promiseRetention, "%s is deleted at %s, before its time", j, h.when(at))
	}

	for _, other := range h.jobs {
		if other.needsAt(j, at) || other.dependsOnQuestionAt(d, at) {
			h.violate(promiseRetention, "%s is deleted at %s, although %s needs it", j, h.when(at), other)
		}
	}
}

// followsDeletedJob reports whether d is a removable reply whose job had been deleted by a time.
func (h *history) followsDeletedJob(d *v1alpha1.Delegation, at time.Time) bool {
	return slices.ContainsFunc(h.jobs, func(j *job) bool {
		deletion := j.findDeletion()
		return deletion != nil && !deletion.at.After(at) && isRemovableReply(d, j.last())
	})
}

// checkRepliesAreRemoved checks that a deleted job leaves none of the replies behind that had finished by then.
func (h *history) checkRepliesAreRemoved(j *job) {
	deletion := j.findDeletion()
	if deletion == nil || j.at(h.end) != nil {
		return
	}

	for _, other := range h.jobs {
		remains := other.at(h.end) != nil && other.findDeletion() == nil
		if remains && isRemovableReply(other.at(deletion.at), j.last()) {
			h.violate(promiseRetention, "%s outlives its job", other)
		}
	}
}

// findDeletion returns the first version with a deletion timestamp, or nil if there is none.
func (j *job) findDeletion() *version {
	return j.findFirst(func(d *v1alpha1.Delegation) bool { return d.DeletionTimestamp != nil })
}

// dependsOnQuestionAt reports whether j is unfinished at a time, and replies to a finished job or is held back by its
// open question. It leaves out a Delegation that the manager may not have seen in that state.
func (j *job) dependsOnQuestionAt(asker *v1alpha1.Delegation, at time.Time) bool {
	d := j.unfinishedAt(at)
	if d == nil || d.Spec.RetryRequest != nil {
		return false
	}
	if !d.CreationTimestamp.Before(asker.Status.CompletionTime) {
		return false
	}

	sameAgent := d.Namespace == asker.Namespace && d.AgentKey() == asker.AgentKey()
	sameContext := d.Spec.ContextID != "" && d.Spec.ContextID == asker.Spec.ContextID
	leftOpen := asker.Status.Phase == v1alpha1.PhaseCanceled && asker.Status.State.Interrupted()
	heldBack := sameAgent && sameContext && leftOpen

	return heldBack || isReplyTo(d, asker)
}

func isRemovableReply(d, asker *v1alpha1.Delegation) bool {
	return isReplyTo(d, asker) && d.Status.Phase.Finished() && d.Annotations[helmRelease] == ""
}

func isReplyTo(d, asker *v1alpha1.Delegation) bool {
	if d == nil || d.Spec.Continues == nil {
		return false
	}
	return d.Namespace == asker.Namespace && d.Spec.Continues.Name == asker.Name
}
