// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// draft is a status that is about to be written.
type draft struct {
	v1alpha1.DelegationStatus
	decision *decision
	// reported is what report was given last.
	reported Problem
	// origin says that the task which this draft binds is older than the Delegation; empty otherwise.
	origin string
}

func (c *decision) newDraft() *draft {
	s := &draft{DelegationStatus: *c.status.DeepCopy(), decision: c}
	if c.attempt == nil && s.TaskID == "" {
		s.Delivery.State = "" // it was never sent, whatever an earlier Delegation may have done
	}
	if !c.status.IsFinished() {
		s.Delivery.MessageID = c.envelope.MessageID
		s.Delivery.Session = cmp.Or(c.sessionToRecord(), s.Delivery.Session)
		s.Delivery.Resolution = cmp.Or(c.journal.Resolution, s.Delivery.Resolution)
		if job := c.Related.Job; job != nil {
			s.Delivery.RepliesTo = findQuestion(c.Delegation, job)
		}
	}
	return s
}

// report writes the phase, and the conditions that follow from it and from the state of the delivery.
func (s *draft) report(p *Problem) {
	reason, message, old := p.Reason, p.Message, s.decision.status
	s.reported, s.Phase, s.ObservedGeneration = *p, p.Phase, s.decision.Delegation.Generation
	isSameAttempt := s.Phase == old.Phase && s.Attempts == old.Attempts && s.Delivery.State == old.Delivery.State
	switch isFailure := reason.Class() == v1alpha1.ClassFailed; {
	case isSameAttempt && s.Phase != v1alpha1.PhasePending && old.Reason() == v1alpha1.ReasonAgentUnreachable &&
		(reason == v1alpha1.ReasonAgentUnreachable || reason == v1alpha1.ReasonRecovering):
		// How an agent can't be reached changes from call to call, and from replica to replica. Each change would be a write.
		reason, message = old.Reason(), meta.FindStatusCondition(old.Conditions, v1alpha1.ConditionReady).Message
	case isFailure && s.Phase.Finished():
		message = strings.TrimSuffix(message, ".") + ". " + s.describeRemedy(reason)
	case isFailure && !s.IsFinished():
		reason = v1alpha1.ReasonInvalidSpec // what ends an unsent message only holds back one that the agent may have
	}
	w := conditions.Writer{Conditions: &s.Conditions, Generation: s.ObservedGeneration, Now: s.decision.Now}
	reason = w.Report(reason, message)
	s.reportSuccess(w, reason, message)
	s.reportDelivery(w, reason)
	s.Question = ""
	if open := s.OpenQuestion(); open != nil {
		s.Question = open.Preview
	}
	w.SetIf(s.OpenQuestion() != nil, v1alpha1.ConditionInputRequired, classifyState(s.State).Reason,
		"the agent waits for a reply")
	if s.IsFinished() {
		s.Delivery.NextAttemptTime, s.CompletionTime = nil, cmp.Or(s.CompletionTime, stampTime(s.decision.Now))
	}
}

func (s *draft) reportSuccess(w conditions.Writer, reason v1alpha1.Reason, message string) {
	switch {
	case s.Phase == v1alpha1.PhaseCompleted:
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionTrue, reason, "the Delegation has completed")
	case s.IsFinished():
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionFalse, reason, message)
	default:
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionUnknown, reason, "the Delegation hasn't ended yet")
	}
}

func (s *draft) reportDelivery(w conditions.Writer, reason v1alpha1.Reason) {
	switch s.Delivery.State {
	case v1alpha1.DeliveryAccepted:
		message := cmp.Or(s.origin, "the agent has the message")
		if old := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDelivered); old != nil &&
			old.Status == metav1.ConditionTrue {
			message = old.Message // only the write that binds the task knows its origin
		}
		w.Set(v1alpha1.ConditionDelivered, metav1.ConditionTrue, v1alpha1.ReasonAccepted, message)
	case v1alpha1.DeliveryOpen:
		w.Set(v1alpha1.ConditionDelivered, metav1.ConditionUnknown, reason, "the agent may have the message")
	default:
		w.Set(v1alpha1.ConditionDelivered, metav1.ConditionFalse, reason, "the agent has not accepted the message")
	}
}

// describeRemedy returns the command for a Delegation that has failed with a reason.
func (s *draft) describeRemedy(reason v1alpha1.Reason) string {
	c, failed := s.decision, *s.decision.Delegation
	failed.Status = s.DelegationStatus
	failed.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(reason)}}
	// A retry has the same spec and, without a task, the same messageId. So it doesn't help if the operator has refused
	// the spec, or if the agent accepts no further copy under that id.
	isRefused := s.Phase == v1alpha1.PhaseRejected && s.Delivery.State == ""
	code := s.Delivery.LastError.Code
	if isRefused || code == wire.CodeCopyUnresolved || code == wire.CodeDigestMismatch || !CanRetry(&failed) {
		return c.fill("To remove it: " + deleteCommand)
	}
	return c.describeRetryCommand(&failed)
}

// maxDuplicates is how many entries status.delivery.duplicates keeps.
const maxDuplicates = 100

// addDuplicate adds a task that the agent shouldn't have made. A task beyond maxDuplicates isn't canceled.
func (s *draft) addDuplicate(task string) {
	isListed := slices.ContainsFunc(s.Delivery.Duplicates, func(d v1alpha1.DuplicateTask) bool { return d.TaskID == task })
	if task == s.TaskID || isListed || len(s.Delivery.Duplicates) >= maxDuplicates {
		return
	}
	s.Delivery.Duplicates = append(s.Delivery.Duplicates, v1alpha1.DuplicateTask{TaskID: task})
}

// shorten returns the first 256 bytes of a text, for a list in the status. It breaks no character.
func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), 256)], "") }

// update returns the write of a draft, or the next step if the draft says nothing new.
func (c *decision) update(s *draft, ifUnchanged Step) Step {
	if equality.Semantic.DeepEqual(*c.status, s.DelegationStatus) {
		return ifUnchanged
	}
	hasFinalizer := slices.Contains(c.Delegation.Finalizers, v1alpha1.DeliveryFinalizer)
	return Update{
		Status: s.DelegationStatus, Event: describeChange(c.status, &s.DelegationStatus), Journal: c.planJournal(s),
		AddsFinalizer: s.TaskID != "" && !s.Phase.Finished() && !hasFinalizer && c.Delegation.DeletionTimestamp == nil,
	}
}

// updateOutcome is update for a draft with the outcome of the last SendMessage. It returns nil if nothing changed.
func (c *decision) updateOutcome(s *draft) Step {
	u, ok := c.update(s, nil).(Update)
	if !ok {
		return nil
	}
	u.WritesOutcome = true
	return u
}

// updateWith is updateOutcome for a response whose content has to be stored.
func (c *decision) updateWith(s *draft, r *Result) Step {
	u, ok := c.updateOutcome(s).(Update)
	if !ok {
		return nil
	}
	u.Returned = r
	return u
}

// describeChange returns the event for a change of phase or reason; nil if neither changed.
func describeChange(old, next *v1alpha1.DelegationStatus) *Event {
	was := meta.FindStatusCondition(old.Conditions, v1alpha1.ConditionReady)
	is := meta.FindStatusCondition(next.Conditions, v1alpha1.ConditionReady)
	if done := next.Delivery.Resolution; done != nil && !isSameResolution(old.Delivery.Resolution, done) {
		message := fmt.Sprintf("%s, as %s decided: %s", done.Action, nameDecider(done), is.Message)
		return &Event{Reason: "Resolved", Message: message}
	}
	if n := len(next.Delivery.Duplicates); n > len(old.Delivery.Duplicates) {
		return &Event{IsWarning: true, Reason: "DuplicateTask", Message: fmt.Sprintf(
			"the agent also made task %s of the message, which has task %s; the operator asks the agent to cancel it",
			next.Delivery.Duplicates[n-1].TaskID, next.TaskID)}
	}
	if is == nil || (was != nil && old.Phase == next.Phase && was.Reason == is.Reason &&
		countQuestions(old) == countQuestions(next)) {
		return nil
	}
	reason := next.Reason()
	if reason == v1alpha1.ReasonQueued {
		return nil // it would be one more write for each job of a batch
	}
	isWarning := meta.IsStatusConditionTrue(next.Conditions, v1alpha1.ConditionStalled) ||
		reason == v1alpha1.ReasonAgentUnreachable || reason == v1alpha1.ReasonWriteRefused ||
		reason == v1alpha1.ReasonResultsNotStored || reason == v1alpha1.ReasonNoProgress ||
		reason == v1alpha1.ReasonCancelRefused || next.OpenQuestion() != nil
	if next.Question != "" { // conditions don't repeat the question
		return &Event{IsWarning: true, Reason: is.Reason, Message: is.Message + ". The question: " + next.Question}
	}
	return &Event{IsWarning: isWarning, Reason: is.Reason, Message: is.Message}
}

// Changes is what one status write changed, for logs, metrics and traces. Each change is in one write of one process.
type Changes struct {
	// HasMoved says that the phase or the reason of Ready changed.
	HasMoved bool
	// IsDelivered says that the agent is known to have the message from now on.
	IsDelivered bool
	// RecoveredBy says how the task was found after the first response was lost; empty if it wasn't, or had been before.
	RecoveredBy v1alpha1.Recovery
	// IsUnknown says that a person has to decide from now on.
	IsUnknown bool
	// HasMismatch says that the agent knows the messageId with another body.
	HasMismatch bool
	// IsFinished says that nothing more will happen.
	IsFinished bool
}

// Compare returns what changed from one status to the next.
func Compare(old, next *v1alpha1.DelegationStatus) Changes {
	was, is := old.Reason(), next.Reason()
	c := Changes{
		HasMoved:    old.Phase != next.Phase || was != is,
		IsDelivered: next.Delivery.State == v1alpha1.DeliveryAccepted && old.Delivery.State != next.Delivery.State,
		IsUnknown:   next.Phase == v1alpha1.PhaseUnknown && old.Phase != v1alpha1.PhaseUnknown,
		HasMismatch: next.Delivery.LastError.Code == wire.CodeDigestMismatch && was != is,
		IsFinished:  next.IsFinished() && !old.IsFinished(),
	}
	if old.RecoveredBy == "" {
		c.RecoveredBy = next.RecoveredBy
	}
	return c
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
