// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// A messageId may have been used before, for another message. So a task is compared with the message before it is
// bound: a Delegation must not take the result of "pay 100" for that of "pay 900".

// mayGetEarlierTask reports whether the agent may respond to the message with the task of an earlier Delegation. An
// agent may deduplicate without saying so, or for longer than it lists its tasks. Under four eyes no task is exempt.
func (c *decision) mayGetEarlierTask() bool {
	isSuspect := c.Agent.NeedsFourEyes || (c.Agent.Deduplicates && !c.hasIDFromUID())
	return c.mayExistAlready() || (isSuspect && c.spec.Continues == nil)
}

// isEarlierTask reports whether a task is certainly older than every attempt of this Delegation that may have arrived.
func (c *decision) isEarlierTask(t *wire.Task) bool {
	return c.isUnsent() || (c.mayExistAlready() && t.IsBefore(c.attempt.First.Add(-maxClockSkew)))
}

// compare returns what the task's history shows to be different from the message; empty if nothing is. It also reports
// whether the history shows enough for a comparison.
func (c *decision) compare(t *wire.Task) (difference string, isCompared bool) {
	shown, own := t.FindUserMessage(c.envelope.MessageID), c.Body.Content
	hasFailed := t.State.Terminal() && t.State != v1alpha1.TaskStateCompleted // its retry may have read other inputs
	if c.hasOtherBody() || hasFailed && c.hasInputs() {
		own.Inputs, own.Text = "", ""
	}
	switch {
	case differs(shown.Content.Message, own.Message):
		return "another spec.message", true
	case differs(shown.Content.Inputs, own.Inputs):
		return "other inputs", true
	case c.Agent.NeedsFourEyes && shown.Content.Message != "" && shown.Author != c.spec.Author:
		return "another author", true
	case shown.Content.Message != "":
		return "", true
	}
	// Some agents rewrite the text. So it only counts if the task may be older, even by the error of a clock.
	mayBeEarlier := c.isUnsent() || (c.mayExistAlready() && t.IsBefore(c.attempt.First))
	if mayBeEarlier && differs(shown.Content.Text, own.Text) {
		return "another text", true
	}
	return "", shown.Content.Text != "" && own.Text != "" && !c.Agent.NeedsFourEyes
}

func (c *decision) hasInputs() bool {
	return slices.ContainsFunc(c.spec.Message.Parts, func(p v1alpha1.Part) bool { return p.ValueFrom != nil })
}

// findMismatch returns why the task in a result must not be bound; nil if it may be, or if there is none.
func (c *decision) findMismatch(r *Result) *Problem {
	if r == nil || r.Task == nil {
		return nil
	}
	switch difference, isCompared := c.compare(r.Task); {
	case difference != "":
		return c.explain(textOtherMessage, "task", r.Task.ID, "message", c.envelope.MessageID, "difference", difference)
	case !isCompared && c.Agent.NeedsFourEyes && c.spec.Continues == nil &&
		(c.isEarlierTask(r.Task) || c.mayBePlanted(r.Task)):
		return c.explain(textUnknownAuthor, "task", r.Task.ID, "message", c.envelope.MessageID)
	}
	return nil
}

// mayBePlanted reports whether a task has another text or context than the message, whose id others may have used
// first. A lookup misses a task in another context, and a deduplicating agent returns it anyway.
func (c *decision) mayBePlanted(t *wire.Task) bool {
	hasOtherContext := !c.Agent.NamesContexts && differs(t.ContextID, c.envelope.ContextID)
	hasOtherText := differs(t.FindUserMessage(c.envelope.MessageID).Content.Text, c.Body.Content.Text)
	return (!c.hasIDFromUID() || c.retry.Number > 0) && (hasOtherContext || hasOtherText)
}

// isMismatchNews is false if a lookup shows again what has made the message Unknown. A person decides then.
func (c *decision) isMismatchNews(r *Result) bool {
	return r.Operation == SendMessage || c.isUnsent() || (c.status.Phase != v1alpha1.PhaseUnknown && !c.isResendWanted())
}

// refuseTask binds nothing, and ends the message. If an attempt may have made a further task, the message is Unknown.
func (c *decision) refuseTask(r *Result, mismatch *Problem) Step {
	s, isUnsent := c.newDraft(), c.isUnsent()
	if r.Operation == SendMessage && !isUnsent { // the agent has responded with the other task, and made no new one
		isUnsent = r.Attempt.Number == c.attempt.Number && c.allFailed(r.Attempt.Number-1)
	}
	c.copyJournal(s)
	s.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeDigestMismatch}
	switch {
	case !isUnsent:
		s.Delivery.State = v1alpha1.DeliveryOpen
		mismatch = c.explain(textUnknown, "message", c.envelope.MessageID,
			"evidence", "task "+r.Task.ID+" has the messageId, but isn't known to have this content")
	case c.attempt != nil:
		s.Delivery.State = v1alpha1.DeliveryNotAccepted
	}
	s.report(mismatch)
	return cmp.Or[Step](c.updateOutcome(s), Wait{})
}

// describeOrigin returns the message of the condition Delivered for an earlier task; empty for any other.
func (c *decision) describeOrigin(t *wire.Task) string {
	hasUnreadInputs := t.FindUserMessage(c.envelope.MessageID).Content.Inputs != "" && c.Body.Problem != nil
	switch _, isCompared := c.compare(t); {
	case !c.isEarlierTask(t):
		return ""
	case isCompared && !hasUnreadInputs:
		return "the agent already had the same message, so this Delegation follows the task that exists"
	}
	return UncomparedTask
}

// UncomparedTask is the message of the condition Delivered for an earlier task that couldn't be compared.
const UncomparedTask = "the task is from an earlier Delegation with this messageId. " +
	"The operator couldn't compare all of that message, so it may have had another content"
