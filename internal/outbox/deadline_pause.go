// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file pauses a job's deadlines while it waits for a user or another job. Like the deadline of a resumed batch/v1
// Job, they restart from zero, so status.delivery.resumeTime is all that has to be remembered of a wait.

// setDeliveryPause pauses or restarts the delivery deadline, according to what the draft is waiting for.
func (s *statusDraft) setDeliveryPause() {
	dec := s.decision

	awaitsDelivery := dec.isUnsentJob() && s.TaskID == "" && !s.Phase.Finished()
	paused := awaitsDelivery && (dec.isHeldBySpec() || s.waitsForUnfinishedJob())

	if s.Delivery.DeadlinePaused && !paused {
		s.Delivery.ResumeTime = dec.startTime()
	}
	s.Delivery.DeadlinePaused = paused
}

func (dec *decision) isUnsentJob() bool {
	return !dec.record.IsReply() && dec.record.IsUnsent()
}

// isHeldBySpec reports whether a job is suspended or refines an unfinished job. These waits count even if the status
// reports another problem, such as a missing agent.
func (dec *decision) isHeldBySpec() bool {
	if dec.spec.Suspend || dec.Agent.Suspended {
		return true
	}

	// Only the first attempt waits for the refined jobs. It fixes the references, even if one of them is retried later.
	if dec.record.Delivery != record.Fresh {
		return false
	}

	return slices.ContainsFunc(dec.Related.Refined, func(target *record.Summary) bool {
		return target != nil && !target.Lifecycle.IsFinished()
	})
}

// waitsForUnfinishedJob reports whether the draft is waiting for the result or the context of an unfinished job.
func (s *statusDraft) waitsForUnfinishedJob() bool {
	if s.Delivery.WaitsFor != v1alpha1.WaitsForContext {
		return s.Delivery.WaitsFor == v1alpha1.WaitsForDelegation
	}

	blocker := jobDecision{s.decision}.contextBlocker()
	if blocker == nil || blocker.Lifecycle.IsFinished() {
		return false
	}

	// Two messages whose attempts fail in turn must not keep restarting each other's deadline.
	return blocker.TaskID != "" || s.decision.record.Delivery == record.Fresh
}

// activeSince returns the time from which the active deadline counts, or nil while the deadline is paused.
func (dec jobDecision) activeSince() *metav1.Time {
	if dec.isPausedByQuestion() {
		// The question stays open until the agent responds to the reply, which may be only after the work is done.
		return dec.claimingReplySendTime()
	}

	if dec.status.StartTime.Before(dec.status.Delivery.ResumeTime) {
		return dec.status.Delivery.ResumeTime
	}
	return dec.status.StartTime
}

// isPausedByQuestion reports whether the status has an open question that has stopped the active deadline. A question
// comes too late for that if the operator has already tried to cancel the overdue task.
func (dec jobDecision) isPausedByQuestion() bool {
	return dec.status.OpenQuestion() != nil && !dec.isCancelingOverdueTask()
}

// resumeTimeAfterQuestion returns status.delivery.resumeTime for an update that closes the open question.
func (dec jobDecision) resumeTimeAfterQuestion() *metav1.Time {
	return cmp.Or(dec.claimingReplySendTime(), stampTime(dec.Now))
}

// claimingReplySendTime returns when the reply to the open question was sent, or nil if no reply is on its way. After a
// reply has failed or become Unknown, the job is waiting for a user again.
func (dec jobDecision) claimingReplySendTime() *metav1.Time {
	reply := dec.Related.ClaimingReply
	if !dec.mayHaveReply(dec.status.OpenQuestion()) || reply.Record.Delivery != record.InDoubt {
		return nil
	}
	return newDecision(State{Now: dec.Now, Delegation: reply.Record.Delegation}).startTime()
}
