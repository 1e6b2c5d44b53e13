// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file is the oracle for starvation. An agent that only enforces a rate limit is healthy, whether or not its
// RemoteAgent declares that limit.

const (
	// sendsWithin is how long a healthy agent may get none of the waiting messages. It exceeds the five minutes for which
	// the send of a stopped job may hang before that job asks for a user.
	sendsWithin = 8 * time.Minute
	// cancelsWithin is how long each cancellation may take. It ends before a deletion gives up on its task.
	cancelsWithin = 4 * time.Minute
)

func (h *history) checkNothingStarves(a *agent) {
	for _, j := range h.jobs {
		if j.agentKey() == a.key {
			h.checkMessageGetsThrough(j, a)
			h.checkCancellationGetsThrough(j, a)
		}
	}
}

// checkMessageGetsThrough looks for a time in which a message waited for its agent without a good cause.
func (h *history) checkMessageGetsThrough(j *job, a *agent) {
	const interval = 5 * time.Second

	since := latest(j.created(), h.recovered())
	for at := since; at.Before(h.end); at = at.Add(interval) {
		d := j.unfinishedAt(at)
		if d == nil || !waitsForAgent(d) || h.isOccupied(a, at.Add(-interval), at) {
			since = at
		}
		if at.Sub(since) <= sendsWithin {
			continue
		}

		if a.isHealthyDuring(since, at) {
			h.violate(promiseThrough, "%s has waited since %s, and is still %s at %s", j, h.when(since), describe(d), h.when(at))
			return
		}
		since = at
	}
}

// waitsForAgent reports whether only the limits of its agent keep a message from being sent.
func waitsForAgent(d *v1alpha1.Delegation) bool {
	if d.Status.Phase != v1alpha1.PhasePending {
		return d.Status.Phase == noPhase
	}

	reasons := []v1alpha1.Reason{v1alpha1.ReasonQueued, v1alpha1.ReasonAgentBusy, v1alpha1.ReasonAgentFailing}
	return slices.Contains(reasons, d.Status.Reason()) && !isHeldByBreaker(d)
}

// isOccupied reports whether a task of an agent has begun or changed during an interval, or one of its jobs may make
// others wait at the end of it.
func (h *history) isOccupied(a *agent, from, to time.Time) bool {
	hasChanged := slices.ContainsFunc(h.tasks, func(t *task) bool {
		return t.agent == a && t.stepAt(from) != t.stepAt(to)
	})

	return hasChanged || slices.ContainsFunc(h.jobs, func(j *job) bool {
		d := j.unfinishedAt(to)
		return d != nil && j.agentKey() == a.key && mayBlockOthers(d, to)
	})
}

// mayBlockOthers reports whether a Delegation follows a running task, recovers an attempt, or awaits a response that
// is either still wanted or reported as Stalled.
func mayBlockOthers(d *v1alpha1.Delegation, at time.Time) bool {
	if d.Status.Phase != v1alpha1.PhaseSending {
		return d.Status.Phase == v1alpha1.PhaseWorking
	}
	if d.Status.Delivery.Internal.WaitsFor != v1alpha1.WaitsForResponse {
		return true
	}

	seconds := d.Spec.ActiveDeadlineSeconds
	isOverdue := seconds != nil && at.Sub(journalField(d, "started").Time()) > time.Duration(*seconds)*time.Second
	isWanted := !isStopped(d) && !isOverdue
	return isWanted || meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled)
}

// checkCancellationGetsThrough checks that the agent is asked to cancel the task of a stopped job. At a declared rate
// limit, each of its other stopped jobs may go first.
func (h *history) checkCancellationGetsThrough(j *job, a *agent) {
	stop := j.findFirst(hasTaskToCancel)
	if stop == nil {
		return
	}

	since := latest(stop.at, h.recovered())
	due := since.Add(cancelsWithin + time.Duration(h.countStoppedJobs(a))*a.timePerPoll())
	d := j.unfinishedAt(due)
	t := h.findTask(stop.delegation.Status.TaskID)
	if d == nil || t == nil || due.After(h.end) {
		return
	}

	allowed, _ := a.listRequests()
	isAsked := slices.ContainsFunc(allowed, func(r request) bool {
		return r.method == methodCancelTask && r.taskID() == t.id && r.at.Before(due)
	})
	if !isAsked && t.isOpenAt(due) && a.isHealthyDuring(since, due) {
		h.violate(promiseThrough, "%s is %s, and task %s has got no cancellation by %s", j, describe(d), t.id, h.when(due))
	}
}

func (h *history) countStoppedJobs(a *agent) (count int) {
	for _, j := range h.jobs {
		if j.agentKey() == a.key && j.findFirst(hasTaskToCancel) != nil {
			count++
		}
	}
	return count
}

func hasTaskToCancel(d *v1alpha1.Delegation) bool {
	isCanceledByDeletion := d.DeletionTimestamp != nil && d.Spec.DeletionPolicy != v1alpha1.DeletionOrphan
	hasTask := d.Spec.Continues == nil && d.Status.TaskID != ""
	return hasTask && (d.Spec.Cancel || isCanceledByDeletion || hasCancelingRejection(d))
}

func (a *agent) isHealthyDuring(from, to time.Time) bool {
	return !slices.ContainsFunc(a.contactsDuring(from, to), contact.hasFailed)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
