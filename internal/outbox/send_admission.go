// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file says when a job may start a task beside the other jobs of its agent. A place is the right to run one of the
// RemoteAgent's spec.delivery.maxActiveTasks tasks. Replies, cancellations, lookups and copies need no place.

// StopPause is how long no job starts a task after another job of its namespace and agent was canceled or deleted.
const StopPause = 5 * time.Second

// unknownCountsFor is how long an Unknown message counts against maxActiveTasks.
const unknownCountsFor = time.Hour

// keepsPlaceForAttempts is the number of failed attempts after which a job gives up its place. The agent may be
// refusing only this message, which must not block the queue.
const keepsPlaceForAttempts = 5

// Admission says whether a job may start a task at an agent that limits its tasks.
type Admission int

// The states of a place.
const (
	// PlaceUnknown says that the caller hasn't asked. Next returns RequestAdmission before it depends on the answer.
	PlaceUnknown Admission = iota
	Admitted
	AdmissionQueued
)

// IsActive reports whether a Delegation counts against the RemoteAgent's maxActiveTasks. If until isn't zero, it only
// counts until then. A task that waits for a person doesn't count.
func IsActive(d *record.Summary) (_ bool, until time.Time) {
	if d.Continues != nil || d.Lifecycle.IsFinished() || d.Record.IsReleased() {
		return false, until
	}
	switch r := d.Record; {
	case r.Lifecycle == record.RetryBegun: // the status is about an earlier task
		return r.CountAttempts() > 0, until
	case r.Lifecycle == record.RetryRequested, d.State.Terminal(), r.Delivery == record.EndedLocally:
		return false, until
	case r.Delivery == record.Accepted:
		return d.OpenQuestion() == nil, until
	case r.Delivery == record.Unknown, r.Delivery == record.Resending:
		return true, r.Attempt.Deadline.Add(unknownCountsFor)
	default:
		return !r.IsUnsent(), until
	}
}

// KeepsAdmission reports whether a job keeps its place after a failed attempt, because it only waits for the agent to work
// again. If such jobs gave up their places, the whole queue would call an agent that is down.
func KeepsAdmission(d *record.Summary) bool {
	r := d.Record
	if r == nil || d.TaskID != "" || d.IsOpen || d.IsStopped || r.Spec.Suspend {
		return false
	}
	waitsForAgent := slices.Contains([]v1alpha1.WaitsFor{
		v1alpha1.WaitsForTurn, v1alpha1.WaitsForAgent, v1alpha1.WaitsForAgentSettings,
	}, r.Status.Delivery.WaitsFor)
	return waitsForAgent && r.CountAttempts() < keepsPlaceForAttempts
}

func (dec jobDecision) requireAdmission() Step {
	switch {
	case dec.Agent.MaxActiveTasks == 0, dec.Admission == Admitted:
		return nil
	case dec.Admission == PlaceUnknown:
		return RequestAdmission{}
	}
	wait := dec.waitForDeadline()
	wait.IsQueued = true
	return dec.reportHold(dec.explain(textQueued), wait)
}

// pauseAfterStop keeps a command that stops many jobs from starting some of them. Such a command stops one job after
// the other, and each of them frees a place or a context. The job keeps its place during the pause.
func (dec jobDecision) pauseAfterStop() Step {
	if end := dec.LastStop.Add(StopPause); dec.Now.Before(end) {
		return Wait{Until: earliest(end, dec.waitForDeadline().Until), IsQueued: true}
	}
	return nil
}

// queueBeforeLookup queues a job for a place before its lookup, so that a long queue doesn't flood the agent with
// lookups after each restart. It returns nil if the job has its place, or if it also waits for something else.
func (dec jobDecision) queueBeforeLookup() Step {
	if dec.Agent.IsSuspended || dec.waitsFor(v1alpha1.WaitsForContext) {
		return nil
	}
	step := dec.requireAdmission()
	if step == nil || dec.Admission == PlaceUnknown || dec.waitsFor(v1alpha1.WaitsForPlace) {
		return step
	}
	switch {
	case dec.checkRefined() != nil:
		return nil
	case dec.hasInputs() && dec.Body.IsMissing:
		return dec.planBuildMessage()
	case dec.hasInputs() && dec.Body.Problem != nil, dec.findContextBlocker() != nil:
		return nil
	}
	return step
}
