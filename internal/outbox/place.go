// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file enforces spec.delivery.maxActiveTasks and spec.suspend of a RemoteAgent. A place is the right to run one of
// those tasks. Both fields only block an attempt that starts a task. Replies, cancellations, lookups and copies of an
// open attempt always pass.

// unknownCountsFor is how long an Unknown message counts against maxActiveTasks.
const unknownCountsFor = time.Hour

// keepsPlaceForAttempts is the number of failed attempts after which a job gives up its place. The agent may be
// refusing only this message, which must not block the queue.
const keepsPlaceForAttempts = 5

// Place says whether a job may start a task at an agent that limits its tasks.
type Place int

// The states of a place.
const (
	// PlaceUnknown says that the caller hasn't asked. Next returns AskForPlace before it depends on the answer.
	PlaceUnknown Place = iota
	PlaceReserved
	PlaceAwaited
)

// IsActive reports whether a Delegation counts against the RemoteAgent's maxActiveTasks. If until isn't zero, it only
// counts until then. A task that waits for a person doesn't count.
func IsActive(d *v1alpha1.Delegation) (_ bool, until time.Time) {
	isReleased := d.DeletionTimestamp != nil && !slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer)
	if d.Spec.Continues != nil || StaysFinished(d) || isReleased {
		return false, until
	}
	switch dec, _ := newDecision(State{Delegation: d}); {
	case dec.isJournalAhead():
		return dec.attempt != nil, until
	case d.Status.TaskID != "":
		return !d.Status.IsFinished() && !d.Status.State.Terminal() && d.Status.OpenQuestion() == nil, until
	case dec.isUnsent():
		return false, until
	case d.Status.Phase == v1alpha1.PhaseUnknown:
		return true, dec.attempt.Deadline.Add(unknownCountsFor)
	}
	return true, until
}

// KeepsPlace reports whether a job keeps its place after a failed attempt, because it only waits for the agent to work
// again. If such jobs gave up their places, the whole queue would call an agent that is down.
func KeepsPlace(d *v1alpha1.Delegation) bool {
	waitsForAgent := slices.Contains([]v1alpha1.Reason{
		v1alpha1.ReasonAgentUnreachable, v1alpha1.ReasonAgentBusy, v1alpha1.ReasonAuthenticationFailed,
		v1alpha1.ReasonEgressDenied, v1alpha1.ReasonWrongEndpoint,
	}, d.Status.Reason())
	isUnsent := d.Status.TaskID == "" && d.Status.Delivery.State != v1alpha1.DeliveryOpen
	return waitsForAgent && isUnsent && d.Status.Attempts < keepsPlaceForAttempts &&
		!isCanceledOrDeleted(d) && !d.Spec.Suspend
}

// startsTask reports whether the next attempt would start a new task. Replies and copies of an open attempt don't.
func (dec *decision) startsTask() bool { return dec.spec.Continues == nil && dec.isUnsent() }

// awaitPlace holds back an attempt that would start a task. It returns nil if the attempt may begin.
func (dec *decision) awaitPlace() Step {
	switch {
	case !dec.startsTask():
		return nil
	case dec.Agent.IsSuspended:
		return dec.reportNotSent(dec.explain(textAgentSuspended), dec.waitForDeadline())
	case dec.Agent.MaxActiveTasks == 0, dec.Place == PlaceReserved:
		return nil
	case dec.Place == PlaceUnknown:
		return AskForPlace{}
	}
	wait := dec.waitForDeadline()
	wait.IsQueued = true
	return dec.reportNotSent(dec.explain(textQueued), wait)
}

// queueBeforeLookup queues a job for a place before its lookup, so that a long queue doesn't flood the agent with
// lookups after each restart. It returns nil if the job has its place, or if it also waits for something else.
func (dec *decision) queueBeforeLookup() Step {
	if dec.Agent.IsSuspended {
		return nil
	}
	step := dec.awaitPlace()
	if step == nil || dec.Place == PlaceUnknown || dec.status.Reason() == v1alpha1.ReasonQueued {
		return step
	}
	hasInputs := slices.ContainsFunc(dec.spec.Message.Parts, func(p v1alpha1.Part) bool { return p.ValueFrom != nil })
	switch {
	case dec.checkTargets() != nil:
		return nil
	case hasInputs && dec.Body.IsMissing:
		return dec.buildMessage()
	case hasInputs && dec.checkBody() != nil,
		dec.needsFreeContext() && FindContextBlocker(dec.Delegation, dec.envelope, dec.Related.InContext) != nil:
		return nil
	}
	return step
}
