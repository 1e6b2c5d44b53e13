// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps a job from ending while another manager may still record the response to its send, as during a
// rollout. Only that response may have the task or its result, and a finished job can no longer take them.

// statusWriteGrace is how long another manager may take between its writes of the journal and of the status.
const statusWriteGrace = 10 * time.Second

// needsOtherResponse reports whether the task has completed without a result that another manager may still receive.
func (dec jobDecision) needsOtherResponse(draft *statusDraft, result *CallResult) bool {
	if result.Operation == wire.SendMessage || result.Task.State != v1alpha1.TaskStateCompleted {
		return false
	}
	return draft.lacksResult(result) && dec.mayOtherSendBeOpen(&draft.DelegationStatus)
}

// mayOtherSendBeOpen reports whether another manager may still be waiting for the response to the job's message.
func (dec jobDecision) mayOtherSendBeOpen(status *v1alpha1.DelegationStatus) bool {
	if status.RecoveredBy != v1alpha1.RecoveredByLookup || dec.record.HasMissedTaskStart() {
		return false
	}
	if len(status.Questions) > 0 {
		return false // a send returns at the first question
	}
	return dec.attempt.Holder != dec.Self && dec.Now.Before(dec.attempt.Deadline)
}

// planOtherResponseWait records that the task has completed, so that neither a deadline nor the loss of the task can
// fail the job while it waits. planStorage continues from there.
func (dec jobDecision) planOtherResponseWait(draft *statusDraft, result *CallResult) Step {
	// The other manager may have reported that it can't store the response. The two must not overwrite each other.
	if dec.record.Delivery == record.Storing {
		return dec.waitForOtherResponse()
	}

	draft.State = result.Task.State
	draft.StateMessage = dec.stateMessage(result.Task)
	dec.applyTools(draft, dec.evidenceOf(result))
	draft.applyReport(dec.explain(text.OtherResponse, "time", dec.attempt.Deadline.UTC().Format(time.RFC3339)))

	return dec.planUpdate(draft, dec.waitForOtherResponse())
}

// waitForOtherResponse returns the wait for the attempt's deadline, at which a last poll completes the job.
func (dec jobDecision) waitForOtherResponse() Step {
	return limitWait(Wait{Until: dec.attempt.Deadline, Poll: true}, dec.nextDuplicateCancel())
}

// planSenderStatusWait lets a manager that has journaled the end of a new task write the status too. Nobody else may
// bind that task, because a journal can be forged. It returns nil if there is no such write to wait for.
func (dec *decision) planSenderStatusWait() Step {
	if dec.record.IsReply() || dec.record.HasMissedTaskStart() || dec.attempt.Holder == dec.Self {
		return nil
	}

	end := dec.record.End
	hasUnboundTask := end.Task != "" && dec.status.TaskID == ""
	until := earliest(end.Time.Add(statusWriteGrace), dec.attempt.Deadline)
	if !hasUnboundTask || dec.hasPassed(until) {
		return nil
	}
	return Wait{Until: until}
}
