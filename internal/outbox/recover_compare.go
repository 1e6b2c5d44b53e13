// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file compares a task with the message before the task is bound. The messageId may have been used before for
// another message, and a Delegation that says "pay 900" must not take the result of "pay 100".

// mayGetEarlierTask reports whether the agent may respond to the message with the task of an earlier Delegation. An
// agent may deduplicate without saying so, or for longer than it lists its tasks.
func (dec *decision) mayGetEarlierTask() bool {
	return dec.isPredecessorNotRuledOut() || (dec.Agent.Deduplicates && dec.kind.mayHavePredecessor())
}

// isEarlierTask reports whether a task is certainly older than every attempt of this Delegation that may have arrived.
func (dec *decision) isEarlierTask(t *wire.Task) bool {
	return dec.record.IsUnsent() || (dec.isPredecessorNotRuledOut() && t.IsBefore(dec.attempt.First.Add(-maxClockSkew)))
}

// findDifference compares the message with its entry in the task's history. It says what differs; empty if nothing
// does, or if the history shows too little.
func (dec *decision) findDifference(t *wire.Task) string {
	shown, own := t.FindUserMessage(dec.envelope.MessageID).Content, dec.Body.Content
	hasFailed := t.State.Terminal() && t.State != v1alpha1.TaskStateCompleted // its retry may have read other inputs
	if dec.hasOtherBody() || hasFailed && dec.hasInputs() {
		own.Inputs, own.Text = "", ""
	}
	// Some agents rewrite the text of a message. So a different text only counts if the task may be older than the first
	// attempt. This check allows for no clock skew, so in doubt the task isn't bound.
	mayBeEarlier := dec.record.IsUnsent() || (dec.isPredecessorNotRuledOut() && t.IsBefore(dec.attempt.First))
	switch {
	case knownToDiffer(shown.Message, own.Message):
		return "another spec.message"
	case knownToDiffer(shown.Inputs, own.Inputs):
		return "other inputs"
	case shown.Message == "" && mayBeEarlier && knownToDiffer(shown.Text, own.Text):
		return "another text"
	}
	return ""
}

// showsSameMessage reports whether the task's history shows that all of the message is the same. The digests leave out
// Secrets. Without the digests, only a message that consists of texts can be compared.
func (dec *decision) showsSameMessage(t *wire.Task) bool {
	shown, own, m := t.FindUserMessage(dec.envelope.MessageID).Content, dec.Body.Content, dec.spec.Message
	if shown.Message != "" {
		isFromSecret := func(p v1alpha1.Part) bool { return p.ValueFrom != nil && p.ValueFrom.SecretKeyRef != nil }
		return shown.Message == own.Message && shown.Inputs == own.Inputs && !slices.ContainsFunc(m.Parts, isFromSecret)
	}
	isNoText := func(p v1alpha1.Part) bool { return p.Text == nil || p.Metadata != nil }
	return shown.Text != "" && shown.Text == own.Text && m.Metadata == nil && !slices.ContainsFunc(m.Parts, isNoText)
}

func (dec *decision) hasInputs() bool {
	return slices.ContainsFunc(dec.spec.Message.Parts, func(p v1alpha1.Part) bool { return p.ValueFrom != nil })
}

// findMismatch returns why the task in a result must not be bound; nil if it may be, or if there is none.
func (dec *decision) findMismatch(r *CallResult) *record.Report {
	if r == nil || r.Task == nil {
		return nil
	}
	difference := dec.findDifference(r.Task)
	if difference == "" {
		return nil
	}
	return dec.explain(textOtherMessage, "task", r.Task.ID, "message", dec.envelope.MessageID, "difference", difference)
}

// isNewMismatch reports whether a mismatch still has to be written. It is false if a lookup only shows the mismatch
// again that has made the message Unknown, since a person resolves that message.
func (dec *decision) isNewMismatch(r *CallResult) bool {
	return r.Operation == wire.SendMessage || (dec.record.Delivery != record.Unknown && dec.record.Delivery != record.Resending)
}

// refuseTask ends the message without binding the task of another message. If an attempt may have started a further
// task, the message becomes Unknown instead.
func (dec *decision) refuseTask(r *CallResult, mismatch *record.Report) Step {
	s, isUnsent := dec.newDraft(), dec.record.IsUnsent()
	if r.Operation == wire.SendMessage && !isUnsent { // the agent has responded with the other task, and made no new one
		isUnsent = r.Attempt.Number == dec.attempt.Number && dec.record.HaveAttemptsFailed(r.Attempt.Number-1)
	}
	dec.recordAttempt(s)
	s.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeDigestMismatch}
	switch {
	case !isUnsent:
		s.Delivery.State = v1alpha1.DeliveryOpen
		mismatch = dec.explain(textUnknown, "message", dec.envelope.MessageID,
			"evidence", "task "+r.Task.ID+" has the messageId, but isn't known to have this content")
	case dec.attempt != nil:
		s.Delivery.State = v1alpha1.DeliveryNotAccepted
	}
	s.report(mismatch)
	return cmp.Or[Step](dec.planUpdateWithOutcome(s), Wait{})
}

// describeOrigin returns the message of the condition Delivered if the task, which may be nil, is from an earlier
// Delegation, or if the lookup may have missed such a task. It is empty otherwise.
func (dec *decision) describeOrigin(t *wire.Task) string {
	switch lookup := dec.lookupResult(); {
	case t != nil && dec.isEarlierTask(t) && dec.showsSameMessage(t):
		return "the agent already had the same message, so this Delegation follows the task that exists"
	case t != nil && dec.isEarlierTask(t):
		return record.UncomparedTask
	case lookup != nil && lookup.Outcome == wire.Absent && lookup.Code == wire.CodeListingIncomplete:
		return "the agent has the message. It may also have an earlier task with this messageId: " + lookup.Detail
	}
	return ""
}
