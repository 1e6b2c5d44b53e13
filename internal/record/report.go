// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// ReportWaitAfter is how long a message may wait for a call slot or for maxInFlight before the status reports the
// wait. Reporting shorter waits would add a status update to every Delegation in a batch.
const ReportWaitAfter = 30 * time.Second

// Report is the input for a status update. It explains why a Delegation is waiting, how its task is progressing, or
// how it ended.
type Report struct {
	// Reason is the condition reason.
	Reason v1alpha1.Reason
	// Summary is a phrase for lists, such as "connection refused". It is empty if the phase says it all.
	Summary string
	// Message gives the cause, and then what the user can do.
	Message string
	// Phase is the phase to set. If empty, it is chosen when the status is built.
	Phase v1alpha1.Phase
	// WaitsFor is what the Delegation is waiting for. If empty, the default for the reason is used.
	WaitsFor v1alpha1.WaitsFor
	// Transient is true for a short-lived state. A transient report doesn't overwrite an earlier report.
	Transient bool
	// Sticky is true if a status with the same reason keeps its summary and message. The text of an error varies
	// between calls and between replicas, and each change would cost a status update.
	Sticky bool
}

// Event is a Kubernetes Event to be recorded.
type Event struct {
	// Warning selects the Warning type instead of Normal.
	Warning bool
	// Reason is the machine-readable reason, in UpperCamelCase.
	Reason string
	// Message is the human-readable description.
	Message string
}

// Changes describes the effect of one status write, for logs, metrics and traces. Only the process whose write
// succeeded observes a change, so nothing is counted twice.
type Changes struct {
	// Progressed is true if the phase, the Ready reason or the attempt count changed.
	Progressed bool
	// Delivered is true if this is the first status to show that the agent has the message.
	Delivered bool
	// RecoveredBy is how the task was found after a lost response. It is set only for the first write that shows it.
	RecoveredBy v1alpha1.Recovery
	// Unknown is true if the phase changed to Unknown, which the user has to resolve.
	Unknown bool
	// DigestMismatch is true if the agent has seen the messageId with a different body.
	DigestMismatch bool
	// Finished is true if the phase became terminal.
	Finished bool
}

// Compare returns the changes between two consecutive statuses.
func Compare(old, next *v1alpha1.DelegationStatus) Changes {
	phaseChanged := old.Phase != next.Phase
	reasonChanged := old.Reason() != next.Reason()
	deliveryChanged := old.Delivery.State != next.Delivery.State

	changes := Changes{
		Progressed:     phaseChanged || reasonChanged || old.Attempts != next.Attempts,
		Delivered:      deliveryChanged && next.Delivery.State == v1alpha1.DeliveryAccepted,
		Unknown:        phaseChanged && next.Phase == v1alpha1.PhaseUnknown,
		DigestMismatch: reasonChanged && next.Delivery.LastError.Code == wire.CodeDigestMismatch,
		Finished:       next.Phase.Finished() && !old.Phase.Finished(),
	}
	if old.RecoveredBy == "" {
		changes.RecoveredBy = next.RecoveredBy
	}
	return changes
}

// RecoveredEvent returns the Event for a task that was recovered without a user, or nil.
func (c Changes) RecoveredEvent(status *v1alpha1.DelegationStatus) *Event {
	var message string
	switch c.RecoveredBy {
	case v1alpha1.RecoveredByReplay:
		message = "the message was replayed, and the agent returned the outcome of the earlier attempt"
	case v1alpha1.RecoveredByResend:
		message = "the message was resent, as spec.safeToRepeat allows, so the work may have been done twice"
	case v1alpha1.RecoveredByLookup:
		message = "the message was found among the agent's tasks"
		if status.Delivery.FirstAttemptTime == nil {
			message = "nothing was sent, since the agent already had the messageId"
		}
	case v1alpha1.RecoveredByReceipt:
		message = "nothing was sent, since a deleted job had already sent the message"
	default:
		// Either nothing was recovered, or the user adopted the task, which has its own Event.
		return nil
	}

	if status.TaskID != "" {
		message += ": task " + status.TaskID
	}
	return &Event{Reason: "Recovered", Message: message}
}
