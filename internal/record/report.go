// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Report is what the status of a Delegation is about to say: why it waits, how its task fares, or how it has ended.
type Report struct {
	// Reason is the reason of the conditions.
	Reason v1alpha1.Reason
	// Message says what happened, and what a person can do about it.
	Message string
	// Phase is the phase that goes with the reason. If empty, the writer of the status chooses it.
	Phase v1alpha1.Phase
	// WaitsFor is what the Delegation waits for. If empty, it is what the reason usually waits for.
	WaitsFor v1alpha1.WaitsFor
	// IsTransient says that the situation ends within moments. It isn't written over an earlier report.
	IsTransient bool
}

// Event is a Kubernetes Event.
type Event struct {
	IsWarning bool
	Reason    string
	Message   string
}

// UncomparedTask is the message of the condition Delivered for an earlier task that couldn't be compared.
const UncomparedTask = "the task is from an earlier Delegation with this messageId. " +
	"The operator couldn't compare all of that message, so it may have had another content"

// Changes is what one status write changed, for logs, metrics and traces. Only the process whose write succeeded sees a
// change, so no change is counted twice.
type Changes struct {
	// HasMoved says that the phase, the reason of Ready or the number of attempts changed.
	HasMoved bool
	// IsDelivered says that this write is the first to show that the agent has the message.
	IsDelivered bool
	// RecoveredBy says how the task was found after the first response was lost; empty if it wasn't, or had been before.
	RecoveredBy v1alpha1.Recovery
	// IsUnknown says that the phase has become Unknown, so that a person has to resolve the message.
	IsUnknown bool
	// HasMismatch says that the agent knows the messageId with another body.
	HasMismatch bool
	// IsFinished says that the Delegation has become finished.
	IsFinished bool
}

// Compare returns what changed from one status to the next.
func Compare(old, next *v1alpha1.DelegationStatus) Changes {
	was, is := old.Reason(), next.Reason()
	changes := Changes{
		HasMoved:    old.Phase != next.Phase || was != is || old.Attempts != next.Attempts,
		IsDelivered: next.Delivery.State == v1alpha1.DeliveryAccepted && old.Delivery.State != next.Delivery.State,
		IsUnknown:   next.Phase == v1alpha1.PhaseUnknown && old.Phase != v1alpha1.PhaseUnknown,
		HasMismatch: next.Delivery.LastError.Code == wire.CodeDigestMismatch && was != is,
		IsFinished:  next.Phase.Finished() && !old.Phase.Finished(),
	}
	if old.RecoveredBy == "" {
		changes.RecoveredBy = next.RecoveredBy
	}
	return changes
}

// RecoveredEvent returns the event for a task that was found after the first response was lost; nil if there is none.
func (c Changes) RecoveredEvent(s *v1alpha1.DelegationStatus) *Event {
	message := ""
	switch c.RecoveredBy {
	case v1alpha1.RecoveredByReplay:
		message = "the identical message was sent again, and the agent responded with what it made of the first copy"
	case v1alpha1.RecoveredByLookup:
		message = "the message was found among the agent's tasks"
		if s.Delivery.FirstAttemptTime == nil {
			message = "nothing was sent, since the agent already had the messageId"
		}
	default:
		return nil // nothing was found, or a person named the task, which has an event of its own
	}
	if s.TaskID != "" {
		message += ": task " + s.TaskID
	}
	return &Event{Reason: "Recovered", Message: message}
}
