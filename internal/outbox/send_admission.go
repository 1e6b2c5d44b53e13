// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file decides when a job may start a task alongside the agent's other jobs. An admitted job may run one of the
// RemoteAgent's spec.delivery.maxActiveTasks tasks. Replies, cancellations, lookups and replays need no admission.

const (
	// StopPause is how long queued jobs are held back after a job with the same namespace and agent is stopped.
	StopPause = 5 * time.Second

	// maxAttemptsPerAdmission is the number of failed attempts after which a job loses its admission. The agent may be
	// refusing only this message, and that must not block the queue.
	maxAttemptsPerAdmission = 5
)

// Admission specifies whether a job may start a task at an agent that has a task limit.
type Admission int

const (
	// AdmissionUnknown means that admission hasn't been requested. Next returns RequestAdmission when it needs to know.
	AdmissionUnknown Admission = iota
	// Admitted means that the job may start a task.
	Admitted
	// AdmissionQueued means that the job is waiting in the agent's queue.
	AdmissionQueued
)

// requireAdmission holds a job back until it fits within the agent's task limit.
func (dec jobDecision) requireAdmission() Step {
	if dec.Agent.MaxActiveTasks == 0 || dec.Admission == Admitted {
		return nil
	}
	if dec.Admission == AdmissionUnknown {
		return RequestAdmission{}
	}

	wait := dec.untilDeadline()
	wait.Queued = true
	return dec.planHold(dec.explain(textQueued), wait)
}

// requireAdmissionBeforeLookup queues a job ahead of its lookup, so that a long queue doesn't flood the agent with
// lookups after each restart. A job that is also waiting for something else passes, and stops at a later gate.
func (dec jobDecision) requireAdmissionBeforeLookup() Step {
	if dec.Agent.Suspended || dec.waitsFor(v1alpha1.WaitsForContext) {
		return nil
	}

	if dec.BreakerOpen && dec.waitsFor(v1alpha1.WaitsForAdmission) {
		return dec.requireClosedBreaker()
	}

	step := dec.requireAdmission()
	if step == nil || dec.Admission == AdmissionUnknown || dec.waitsFor(v1alpha1.WaitsForAdmission) {
		return step
	}

	// The job is about to be reported as queued, so check that nothing else blocks it.
	if dec.checkRefined() != nil {
		return nil
	}
	if dec.hasInputs() {
		if dec.Body.NotBuilt {
			return dec.planBuildMessage()
		}
		if dec.Body.Problem != nil {
			return nil
		}
	}
	if dec.contextBlocker() != nil {
		return nil
	}

	return step
}

// requireStopPauseElapsed prevents a bulk cancel or delete from starting some of the jobs that it is about to stop.
// Such a command stops the jobs one at a time, and each of them frees capacity or a context for the next. The job stays
// admitted during the pause.
func (dec jobDecision) requireStopPauseElapsed() Step {
	pauseEnd := dec.LastStop.Add(StopPause)
	if !dec.Now.Before(pauseEnd) || !dec.wasQueued() {
		return nil
	}
	return Wait{Until: earliest(pauseEnd, dec.untilDeadline().Until), Queued: true}
}

// wasQueued reports whether the job has been waiting for something that stopping another job can free.
func (dec jobDecision) wasQueued() bool {
	return dec.WaitedForSlot || dec.waitsFor(v1alpha1.WaitsForAdmission) || dec.waitsFor(v1alpha1.WaitsForContext)
}

// IsActive reports whether a Delegation counts against the RemoteAgent's maxActiveTasks: it may have a running task,
// and doesn't need a user's action.
func IsActive(summary *record.Summary) bool {
	rec := summary.Record
	if summary.Continues != nil || summary.Lifecycle.IsFinished() || rec.IsFinalized() {
		return false
	}

	if rec.Lifecycle == record.RetryBegun {
		// The status still describes the previous task.
		return rec.AttemptsInRetry() > 0
	}
	if rec.Lifecycle == record.RetryRequested || summary.State.Terminal() {
		return false
	}

	switch rec.Delivery {
	case record.Accepted:
		return summary.OpenQuestion() == nil && !isStalledOnItsOwn(&rec.Status)
	case record.InDoubt, record.Unreadable:
		if rec.Status.Attempts < rec.LatestAttempt() {
			return true // the status predates the attempt
		}
		queuedForResend := rec.Status.Delivery.WaitsFor == v1alpha1.WaitsForAdmission
		return !queuedForResend && !isStalledOnItsOwn(&rec.Status)
	default:
		return false
	}
}

// isStalledOnItsOwn reports whether a job needs a user's action for a problem that the agent's other jobs don't have.
// During a problem of the whole agent, the tasks keep running, and the queue would exceed the limit once it is fixed.
func isStalledOnItsOwn(status *v1alpha1.DelegationStatus) bool {
	switch status.Delivery.WaitsFor {
	case v1alpha1.WaitsForAgent, v1alpha1.WaitsForAgentSettings, v1alpha1.WaitsForOverdueTask:
		return false
	default:
		return status.Reason().Class() == v1alpha1.ClassNeedsAttention
	}
}

// KeepsAdmission reports whether a job stays admitted after a failed attempt, because it is only waiting for the agent
// to recover. If such jobs lost their admission, the whole queue would call an agent that is down.
func KeepsAdmission(summary *record.Summary) bool {
	rec := summary.Record
	if rec == nil || summary.TaskID != "" || summary.InDoubt {
		return false
	}
	if summary.Stopped || rec.Spec.Suspend {
		return false
	}

	switch rec.Status.Delivery.WaitsFor {
	case v1alpha1.WaitsForCallSlot, v1alpha1.WaitsForAgent, v1alpha1.WaitsForAgentSettings:
		return rec.AttemptsInRetry() < maxAttemptsPerAdmission
	default:
		return false
	}
}
