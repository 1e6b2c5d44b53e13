// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file says what the agent has received, as far as the status proves it.

const mayHaveIt = "the agent may have it"

// deliveryEvents returns the delivery of the latest message, or nothing if it has had no attempt.
func deliveryEvents(d *v1alpha1.Delegation) []Event {
	status := &d.Status

	// status.attempts doesn't show whether this message was sent, because it also counts those of earlier tasks.
	first := cmp.Or(status.Delivery.FirstAttemptTime, status.StartTime)
	if first == nil {
		return nil
	}

	event := sendEvent(d, first.Time, hasArrived(d))
	event.Text = describeDelivery(d)

	wasOnlyFound := status.Attempts == 0 && status.RecoveredBy == v1alpha1.RecoveredByLookup
	if wasOnlyFound && hasArrived(d) {
		event.Label = EventFound
		event.Lead = "Not sent, because " + AgentName(d) + " already had the message"
	}

	return []Event{event}
}

func sendEvent(d *v1alpha1.Delegation, at time.Time, arrived bool) Event {
	if !arrived {
		return Event{Time: at, Label: EventTried, Lead: "Tried to send it to " + AgentName(d)}
	}
	return Event{Time: at, Label: EventSent, Lead: "Sent to " + AgentName(d)}
}

func hasArrived(d *v1alpha1.Delegation) bool {
	status := &d.Status
	hasTask := d.Spec.Continues == nil && status.TaskID != ""
	return hasTask || status.Delivery.State == v1alpha1.DeliveryAccepted || status.StartTime != nil
}

// describeDelivery is empty if the agent has accepted the first attempt.
func describeDelivery(d *v1alpha1.Delegation) string {
	attempts := ""
	if d.Status.Attempts > d.Status.Delivery.Retry+1 { // attempts accumulate across retries
		attempts = fmt.Sprintf("%d attempts", d.Status.Attempts)
	}

	return join(", ", attempts, describeDoubt(d), describeRecovery(d), strings.Join(TaskWarnings(d), ", "))
}

// recoveries explains the values of status.recoveredBy that involve no user.
var recoveries = map[v1alpha1.Recovery]string{
	v1alpha1.RecoveredByReplay:  "sent again under the same messageId, which the agent deduplicates",
	v1alpha1.RecoveredByResend:  "sent again as safeToRepeat allows, so the work may have been done twice",
	v1alpha1.RecoveredByLookup:  "found among the agent's tasks",
	v1alpha1.RecoveredByReceipt: "already sent by a deleted job",
}

// describeRecovery puts a user's resend first, because its response can be lost and recovered too.
func describeRecovery(d *v1alpha1.Delegation) string {
	resend := ""
	recovery := recoveries[d.Status.RecoveredBy]

	for _, resolution := range currentResolutions(d) {
		switch {
		case resolution.Action == v1alpha1.ResolutionAdopt:
			recovery = "a user identified its task"
		case resolution.Action == v1alpha1.ResolutionResend && d.Status.Attempts > resolution.Attempt:
			resend = "later sent again at a user's request, so the work may have been done twice"
		}
	}

	return join(", ", resend, recovery)
}

// describeDoubt is empty if the message has arrived.
func describeDoubt(d *v1alpha1.Delegation) string {
	switch {
	case hasArrived(d):
		return ""
	case d.Status.Delivery.State == v1alpha1.DeliveryNotAccepted:
		return "the agent hasn't accepted it"
	default:
		return mayHaveIt
	}
}

// ReceiptNote tells the user that a job shows the work of a deleted one. It is empty for any other job.
func ReceiptNote(d *v1alpha1.Delegation) string {
	if !state.ContinuesFromReceipt(d) {
		return ""
	}
	return "a deleted job sent this message. To run the work again, use a new messageId"
}

// LastError explains why the latest attempt or lookup has failed, as in "response lost (EOF)". It is empty if none has.
func LastError(d *v1alpha1.Delegation) string {
	failure := d.Status.Delivery.LastError
	if failure.Code == "" {
		return ""
	}

	cause := wire.Cause(failure.Code, failure.Message)
	if failure.Message == "" || strings.Contains(failure.Message, cause) {
		return cmp.Or(failure.Message, cause)
	}
	return cause + " (" + failure.Message + ")"
}

// TaskWarnings reports whether the task may belong to another message, and the state of each duplicate task.
func TaskWarnings(d *v1alpha1.Delegation) []string {
	var warnings []string
	if state.HasUncomparedTask(d) {
		warnings = append(warnings, "the task is from an earlier Delegation, and the messages can't be compared")
	}

	for _, task := range d.Status.Delivery.Duplicates {
		warnings = append(warnings, "duplicate task "+task.TaskID+" "+describeDuplicate(task))
	}

	return warnings
}

func describeDuplicate(task v1alpha1.DuplicateTask) string {
	switch {
	case task.State == v1alpha1.TaskStateCompleted:
		return "has completed, so the work may have been done twice"
	case task.State == v1alpha1.TaskStateCanceled:
		return "was canceled"
	case task.State.Terminal():
		return "has ended without a result"
	case task.Cancellation == v1alpha1.CancellationAccepted:
		return "is being canceled"
	case task.Cancellation == v1alpha1.CancellationRefused:
		return "couldn't be canceled"
	}

	return "isn't canceled yet"
}
