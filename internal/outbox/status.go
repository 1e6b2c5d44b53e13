// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Conditions are only for users and other programs. No decision reads them.

// draft is a status that is about to be written.
type draft struct {
	v1alpha1.DelegationStatus
	decision *decision
}

func (c *decision) newDraft() *draft {
	s := &draft{DelegationStatus: *c.status.DeepCopy(), decision: c}
	if c.attempt == nil && s.TaskID == "" {
		s.Delivery = "" // it was never sent, whatever an earlier Delegation may have done
	}
	if !isFinal(c.status) {
		s.MessageID = c.envelope.MessageID
		if job := c.Related.Job; job != nil {
			s.RepliesTo = findQuestion(c.Delegation, job)
		}
	}
	return s
}

// report writes the phase and the conditions that follow from it by the rules of kstatus: Reconciling during progress,
// Stalled after a failure, Ready when it is done.
func (s *draft) report(p *Problem) {
	reason, message, phase := p.Reason, p.Message, p.Phase
	old := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
	if old != nil && s.Phase == phase && phase != v1alpha1.PhasePending &&
		old.Reason == v1alpha1.ReasonAgentUnreachable && (reason == old.Reason || reason == v1alpha1.ReasonRecovering) {
		// How an agent can't be reached changes from call to call, and from replica to replica. Each change would be a write.
		reason, message = old.Reason, old.Message
	}
	s.Phase, s.ObservedGeneration = phase, s.decision.Delegation.Generation
	ready := metav1.ConditionFalse
	class := s.classify(phase, reason)
	if class == classFailed && phase.Finished() {
		message = strings.TrimSuffix(message, ".") + ". " + s.describeRemedy(reason)
	}
	if class == classCurrent {
		ready = metav1.ConditionTrue
	}
	s.setCondition(v1alpha1.ConditionReady, ready, reason, message)
	s.setTrueIf(class == classInProgress, v1alpha1.ConditionReconciling, reason, message)
	s.setTrueIf(class == classFailed, v1alpha1.ConditionStalled, reason, message)
	s.Question = ""
	open := s.OpenQuestion()
	if open != nil {
		s.Question = open.Preview
	}
	s.setTrueIf(open != nil, v1alpha1.ConditionInputRequired, string(phaseOf(s.State)), message)
	if phase.Finished() {
		s.finish(&Problem{Reason: reason, Message: message})
	}
}

// describeRemedy returns the command for a Delegation that has failed with a reason.
func (s *draft) describeRemedy(reason string) string {
	c, failed := s.decision, *s.decision.Delegation
	failed.Status = s.DelegationStatus
	failed.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: reason}}
	// A retry has the same spec and, without a task, the same messageId. So it doesn't help if the operator has refused
	// the spec, or if the agent accepts no further copy under that id.
	isRefused := s.Phase == v1alpha1.PhaseRejected && s.Delivery == ""
	if isRefused || reason == v1alpha1.ReasonCopyUnresolved || !CanRetry(&failed) {
		return c.fill("To remove it: " + deleteCommand)
	}
	return c.describeRetryCommand(&failed)
}

// finish writes that nothing more will happen.
func (s *draft) finish(p *Problem) {
	s.setCondition(v1alpha1.ConditionFinished, metav1.ConditionTrue, p.Reason, p.Message)
	s.NextAttemptTime = nil
	if s.CompletionTime == nil {
		s.CompletionTime = stampTime(s.decision.Now)
	}
}

// setDelivery writes what is certain about the delivery, and the condition that follows from it.
func (s *draft) setDelivery(delivery v1alpha1.DeliveryState, reason, message string) {
	s.Delivery = delivery
	status := metav1.ConditionFalse
	switch {
	case delivery == v1alpha1.DeliveryAccepted:
		status = metav1.ConditionTrue
	case delivery.Open():
		status = metav1.ConditionUnknown
	}
	s.setCondition(v1alpha1.ConditionDelivered, status, reason, message)
}

func (s *draft) setCondition(kind string, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&s.Conditions, metav1.Condition{
		Type: kind, Status: status, Reason: reason, Message: message,
		ObservedGeneration: s.decision.Delegation.Generation, LastTransitionTime: *stampTime(s.decision.Now),
	})
}

// setTrueIf sets a condition to True, or removes it.
func (s *draft) setTrueIf(isTrue bool, kind, reason, message string) {
	if !isTrue {
		meta.RemoveStatusCondition(&s.Conditions, kind)
		return
	}
	s.setCondition(kind, metav1.ConditionTrue, reason, message)
}

// addDuplicate adds a task that the agent shouldn't have made.
func (s *draft) addDuplicate(task string) {
	isListed := slices.ContainsFunc(s.Duplicates, func(d v1alpha1.DuplicateTask) bool { return d.TaskID == task })
	if task == s.TaskID || isListed {
		return
	}
	s.Duplicates = append(s.Duplicates, v1alpha1.DuplicateTask{TaskID: task})
}

// class is what kstatus makes of an object.
type class int

const (
	classInProgress class = iota
	classCurrent
	classFailed
)

func (s *draft) classify(phase v1alpha1.Phase, reason string) class {
	switch phase {
	case v1alpha1.PhaseCompleted:
		return classCurrent
	case v1alpha1.PhaseCanceled:
		if s.decision.spec.Cancel {
			return classCurrent
		}
		return classFailed
	case v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered, v1alpha1.PhaseUnknown:
		return classFailed
	}
	switch reason {
	case v1alpha1.ReasonMessageSourceChanged, v1alpha1.ReasonJournalUnreadable, v1alpha1.ReasonJournalForged,
		v1alpha1.ReasonEncodingUnknown, v1alpha1.ReasonDependencyFailed:
		return classFailed
	}
	return classInProgress
}

// update returns the write of a draft, or the next step if the draft says nothing new.
func (c *decision) update(s *draft, ifUnchanged Step) Step {
	if equality.Semantic.DeepEqual(*c.status, s.DelegationStatus) {
		return ifUnchanged
	}
	hasFinalizer := slices.Contains(c.Delegation.Finalizers, v1alpha1.DeliveryFinalizer)
	return Update{
		Status: s.DelegationStatus, Event: describeChange(c.status, &s.DelegationStatus),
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
	if done := next.Resolution; done != nil && (old.Resolution == nil || *old.Resolution != *done) {
		message := fmt.Sprintf("%s, as %s decided: %s", done.Action, done.Manager, is.Message)
		return &Event{Reason: "Resolved", Message: message}
	}
	if n := len(next.Duplicates); n > len(old.Duplicates) {
		return &Event{IsWarning: true, Reason: "DuplicateTask", Message: fmt.Sprintf(
			"the agent also made task %s of the message, which has task %s; it is canceled",
			next.Duplicates[n-1].TaskID, next.TaskID)}
	}
	if is == nil || (was != nil && old.Phase == next.Phase && was.Reason == is.Reason &&
		countQuestions(old) == countQuestions(next)) {
		return nil
	}
	needsPerson := meta.IsStatusConditionTrue(next.Conditions, v1alpha1.ConditionStalled) ||
		(!next.Phase.Finished() && !slices.Contains(progressReasons, is.Reason))
	return &Event{IsWarning: needsPerson, Reason: is.Reason, Message: is.Message}
}

// progressReasons are those of a Delegation that goes on as intended. Any other wait is a warning.
var progressReasons = []string{
	string(v1alpha1.PhaseSubmitted), string(v1alpha1.PhaseWorking), "AgentNotReady", "Resending",
	v1alpha1.ReasonRecovering, v1alpha1.ReasonInProgress, v1alpha1.ReasonTaskBusy, v1alpha1.ReasonSuspended,
	v1alpha1.ReasonCancelAccepted, v1alpha1.ReasonTargetNotBound, v1alpha1.ReasonTargetNotFinished,
	v1alpha1.ReasonTargetNotAsking, v1alpha1.ReasonOlderAnswerFirst, v1alpha1.ReasonAnsweredByAnother,
	v1alpha1.ReasonInputNotReady, v1alpha1.ReasonRetrying,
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
	was, is := ReadyReason(old), ReadyReason(next)
	c := Changes{
		HasMoved:    old.Phase != next.Phase || was != is,
		IsDelivered: next.Delivery == v1alpha1.DeliveryAccepted && old.Delivery != next.Delivery,
		IsUnknown:   next.Phase == v1alpha1.PhaseUnknown && old.Phase != v1alpha1.PhaseUnknown,
		HasMismatch: is == v1alpha1.ReasonDigestMismatch && was != is,
		IsFinished:  isFinal(next) && !isFinal(old),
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
		if s.FirstAttemptTime == nil {
			message = "nothing was sent, since the agent already had the messageId; the contents weren't compared"
		}
	default:
		return nil // nothing was found, or a person named the task, which has an event of its own
	}
	if s.TaskID != "" {
		message += ": task " + s.TaskID
	}
	return &Event{Reason: "Recovered", Message: message}
}

// ReadyReason returns the reason of the condition Ready; empty if there is none.
func ReadyReason(s *v1alpha1.DelegationStatus) string {
	if ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); ready != nil {
		return ready.Reason
	}
	return ""
}
