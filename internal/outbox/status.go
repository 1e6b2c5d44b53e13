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

// statusDraft is a copy of the status that a decision edits. decision.updateStatus turns it into an Update.
type statusDraft struct {
	v1alpha1.DelegationStatus
	decision *decision
	// reported is the Problem of the last call of report.
	reported Problem
	// origin is the message of the condition Delivered if the bound task is older than the Delegation; empty otherwise.
	origin string
}

// newDraft returns a copy of the status. Unless the Delegation is finished, the copy gets the current messageId,
// session, resolution and question.
func (dec *decision) newDraft() *statusDraft {
	s := &statusDraft{DelegationStatus: *dec.status.DeepCopy(), decision: dec}
	if dec.attempt == nil && s.TaskID == "" {
		s.Delivery.State = "" // this Delegation has sent nothing, whatever an earlier Delegation did
	}
	if !dec.status.IsFinished() {
		s.Delivery.MessageID = dec.envelope.MessageID
		s.Delivery.Session = cmp.Or(dec.sessionToRecord(), s.Delivery.Session)
		s.Delivery.Resolution = cmp.Or(dec.journal.Resolution, s.Delivery.Resolution)
		if q := FindQuestionOf(dec.Delegation, dec.Related.Job); q != nil {
			s.Delivery.RepliesTo = v1alpha1.QuestionPosition{Number: q.Number, TaskID: dec.Related.Job.Status.TaskID}
		}
	}
	return s
}

// report sets the draft's phase to that of p. It also sets all conditions, which follow from p and from the state of
// the delivery.
func (s *statusDraft) report(p *Problem) {
	reason, message, old := p.Reason, p.Message, s.decision.status
	s.reported, s.Phase, s.ObservedGeneration = *p, p.Phase, s.decision.Delegation.Generation
	isSameAttempt := s.Phase == old.Phase && s.Attempts == old.Attempts && s.Delivery.State == old.Delivery.State
	switch isFailure := reason.Class() == v1alpha1.ClassFailed; {
	case isSameAttempt && s.Phase != v1alpha1.PhasePending && old.Reason() == v1alpha1.ReasonAgentUnreachable &&
		(reason == v1alpha1.ReasonAgentUnreachable || reason == v1alpha1.ReasonRecovering):
		// Keep the first message. The exact network error differs from call to call and from replica to replica, and each
		// change would cost a write.
		reason, message = old.Reason(), meta.FindStatusCondition(old.Conditions, v1alpha1.ConditionReady).Message
	case isFailure && s.Phase.Finished():
		message = strings.TrimSuffix(message, ".") + ". " + s.describeRemedy(reason)
	case isFailure && !s.IsFinished():
		reason = v1alpha1.ReasonInvalidSpec // a final reason must not end a message that the agent may have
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

func (s *statusDraft) reportSuccess(w conditions.Writer, reason v1alpha1.Reason, message string) {
	switch {
	case s.Phase == v1alpha1.PhaseCompleted:
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionTrue, reason, "the Delegation has completed")
	case s.IsFinished():
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionFalse, reason, message)
	default:
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionUnknown, reason, "the Delegation hasn't ended yet")
	}
}

func (s *statusDraft) reportDelivery(w conditions.Writer, reason v1alpha1.Reason) {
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

// describeRemedy returns the sentence that tells a user how to retry or remove a failed Delegation.
func (s *statusDraft) describeRemedy(reason v1alpha1.Reason) string {
	dec, failed := s.decision, *s.decision.Delegation
	failed.Status = s.DelegationStatus
	failed.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(reason)}}
	// A retry has the same spec and, without a task, the same messageId. So it doesn't help if the operator has refused
	// the spec, or if the agent accepts no further copy under that id.
	isRefused := s.Phase == v1alpha1.PhaseRejected && s.Delivery.State == ""
	code := s.Delivery.LastError.Code
	if isRefused || code == wire.CodeCopyUnresolved || code == wire.CodeDigestMismatch || !CanRetry(&failed) {
		return dec.fill("To remove it: " + deleteCommand)
	}
	return dec.describeRetryCommand(&failed)
}

// maxDuplicates is how many entries status.delivery.duplicates keeps.
const maxDuplicates = 100

// addDuplicate adds a task that the agent shouldn't have made. A task beyond maxDuplicates isn't canceled.
func (s *statusDraft) addDuplicate(task string) {
	isListed := slices.ContainsFunc(s.Delivery.Duplicates, func(d v1alpha1.DuplicateTask) bool { return d.TaskID == task })
	if task == s.TaskID || isListed || len(s.Delivery.Duplicates) >= maxDuplicates {
		return
	}
	s.Delivery.Duplicates = append(s.Delivery.Duplicates, v1alpha1.DuplicateTask{TaskID: task})
}

// shorten returns the first 256 bytes of a text, for a list in the status. It breaks no character.
func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), 256)], "") }

// updateStatus returns the Update that writes the draft, or ifUnchanged if the draft equals the current status.
func (dec *decision) updateStatus(s *statusDraft, ifUnchanged Step) Step {
	if equality.Semantic.DeepEqual(*dec.status, s.DelegationStatus) {
		return ifUnchanged
	}
	hasFinalizer := slices.Contains(dec.Delegation.Finalizers, v1alpha1.DeliveryFinalizer)
	return Update{
		Status: s.DelegationStatus, Event: describeChange(dec.status, &s.DelegationStatus), Journal: dec.planJournal(s),
		AddsFinalizer: s.TaskID != "" && !s.Phase.Finished() && !hasFinalizer && dec.Delegation.DeletionTimestamp == nil,
	}
}

// updateWithOutcome returns the Update that writes a draft with the outcome of the last SendMessage; nil if nothing has
// changed.
func (dec *decision) updateWithOutcome(s *statusDraft) Step {
	u, ok := dec.updateStatus(s, nil).(Update)
	if !ok {
		return nil
	}
	u.WritesOutcome = true
	return u
}

// updateWithContent is like updateWithOutcome, and also has the caller store the results or the question in r.
func (dec *decision) updateWithContent(s *statusDraft, r *Result) Step {
	u, ok := dec.updateWithOutcome(s).(Update)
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
		message := fmt.Sprintf("%s, as %s decided: %s", done.Action, resolutionAuthor(done), is.Message)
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

// Changes is what one status write changed, for logs, metrics and traces. Only the process whose write succeeded sees a
// change, so no change is counted twice.
type Changes struct {
	// HasMoved says that the phase or the reason of Ready changed.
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
		HasMoved:    old.Phase != next.Phase || was != is,
		IsDelivered: next.Delivery.State == v1alpha1.DeliveryAccepted && old.Delivery.State != next.Delivery.State,
		IsUnknown:   next.Phase == v1alpha1.PhaseUnknown && old.Phase != v1alpha1.PhaseUnknown,
		HasMismatch: next.Delivery.LastError.Code == wire.CodeDigestMismatch && was != is,
		IsFinished:  next.IsFinished() && !old.IsFinished(),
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
