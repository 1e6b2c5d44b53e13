// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// statusDraft is a copy of the status that a decision edits. decision.planUpdate turns it into an Update.
type statusDraft struct {
	v1alpha1.DelegationStatus
	decision *decision
	// reported is the argument of the last call of report.
	reported record.Report
	// isOwnEnd says that the operator or a person ends the Delegation, and not the agent's report of its task.
	isOwnEnd bool
	// origin is the message of the condition Delivered if an earlier Delegation has or may have sent the messageId.
	origin string
}

// newDraft returns a copy of the status. Unless the Delegation is finished, the copy gets the current messageId,
// session, resolution and question.
func (dec *decision) newDraft() *statusDraft {
	s := &statusDraft{DelegationStatus: *dec.status.DeepCopy(), decision: dec}
	if dec.attempt == nil && s.TaskID == "" {
		s.Delivery.State = "" // this Delegation has sent nothing, whatever an earlier Delegation did
	}
	if !dec.status.Phase.Finished() {
		s.Delivery.MessageID = dec.envelope.MessageID
		s.Delivery.Session = cmp.Or(dec.sessionToRecord(), s.Delivery.Session)
		s.Delivery.Resolution = cmp.Or(dec.record.Resolution, s.Delivery.Resolution)
		s.Delivery.RepliesTo = dec.findQuestionPosition()
	}
	return s
}

// usualWaits says what a Delegation with a reason waits for, unless its report says something else. A reason is text
// for users, so later decisions read only status.delivery.waitsFor. A reason needs an entry if they depend on it.
var usualWaits = map[v1alpha1.Reason]v1alpha1.WaitsFor{
	v1alpha1.ReasonQueued:                 v1alpha1.WaitsForPlace,
	v1alpha1.ReasonWaitingForContext:      v1alpha1.WaitsForContext,
	v1alpha1.ReasonWaitingForDelegation:   v1alpha1.WaitsForDelegation,
	v1alpha1.ReasonSuspended:              v1alpha1.WaitsForResumption,
	v1alpha1.ReasonAgentUnreachable:       v1alpha1.WaitsForAgent,
	v1alpha1.ReasonAgentBusy:              v1alpha1.WaitsForAgent,
	v1alpha1.ReasonAuthenticationFailed:   v1alpha1.WaitsForAgentSettings,
	v1alpha1.ReasonEgressDenied:           v1alpha1.WaitsForAgentSettings,
	v1alpha1.ReasonWrongEndpoint:          v1alpha1.WaitsForAgentSettings,
	v1alpha1.ReasonNoProgress:             v1alpha1.WaitsForProgress,
	v1alpha1.ReasonAgentError:             v1alpha1.WaitsForPoll,
	v1alpha1.ReasonOverdue:                v1alpha1.WaitsForOverdueTask,
	v1alpha1.ReasonCancelRefused:          v1alpha1.WaitsForCancellation,
	v1alpha1.ReasonRetrying:               v1alpha1.WaitsForRetry,
	v1alpha1.ReasonAbandoned:              v1alpha1.WaitsForForce,
	v1alpha1.ReasonDeadlineExceeded:       v1alpha1.WaitsForForce,
	v1alpha1.ReasonMessageIDInUse:         v1alpha1.WaitsForForce,
	v1alpha1.ReasonEarlierDeliveryUnknown: v1alpha1.WaitsForForce,
}

// waitsFor reports whether the status says that the Delegation waits for something.
func (dec *decision) waitsFor(what v1alpha1.WaitsFor) bool {
	return dec.status.Delivery.WaitsFor == what
}

// inPhase returns a copy of a report with another phase.
func inPhase(p *record.Report, phase v1alpha1.Phase) *record.Report {
	changed := *p
	changed.Phase = phase
	return &changed
}

// report sets the draft's phase to that of p. It also sets all conditions, which follow from p and from the state of
// the delivery.
func (s *statusDraft) report(p *record.Report) {
	reason, message, old := p.Reason, p.Message, s.decision.status
	waitsFor := cmp.Or(p.WaitsFor, usualWaits[reason])
	s.reported, s.Phase, s.ObservedGeneration = *p, p.Phase, s.decision.Delegation.Generation
	isSameAttempt := s.Phase == old.Phase && s.Attempts == old.Attempts && s.Delivery.State == old.Delivery.State
	switch isFailure := reason.Class() == v1alpha1.ClassFailed; {
	case isSameAttempt && s.Phase != v1alpha1.PhasePending && old.Reason() == v1alpha1.ReasonAgentUnreachable &&
		(reason == v1alpha1.ReasonAgentUnreachable || reason == v1alpha1.ReasonRecovering):
		// Keep the first message. The exact network error differs from call to call and from replica to replica, and each
		// change would cost a write.
		reason, message = old.Reason(), meta.FindStatusCondition(old.Conditions, v1alpha1.ConditionReady).Message
		waitsFor = old.Delivery.WaitsFor
	case isFailure && s.Phase.Finished():
		s.Delivery.WaitsFor = waitsFor
		if retry := s.describeRetry(); retry != "" {
			message = strings.TrimSuffix(message, ".") + ". " + retry
		}
	case isFailure:
		reason, waitsFor = v1alpha1.ReasonInvalidSpec, "" // a final reason must not end a message that the agent may have
	}
	if record.NeedsWayOut(reason) && !strings.Contains(message, s.describeWayOut()) {
		message = strings.TrimSuffix(message, ".") + ". " + s.describeWayOut()
	}
	s.Delivery.WaitsFor = waitsFor
	w := conditions.Writer{Conditions: &s.Conditions, Generation: s.ObservedGeneration, Now: s.decision.Now}
	reason = w.Report(reason, message)
	s.reportSuccess(w, reason, message)
	s.reportDelivery(w, reason)
	s.Question = ""
	if open := s.OpenQuestion(); open != nil {
		s.Question = open.Preview
	}
	w.SetIf(s.OpenQuestion() != nil, v1alpha1.ConditionInputRequired, v1alpha1.ReasonInputRequired,
		"the agent waits for a reply")
	if s.Phase.Finished() {
		s.Delivery.NextAttemptTime, s.CompletionTime = nil, cmp.Or(s.CompletionTime, stampTime(s.decision.Now))
	}
}

// reportOwnEnd is report for an end that the agent can't show again, so that the journal has to record it.
func (s *statusDraft) reportOwnEnd(p *record.Report) {
	s.isOwnEnd = true
	s.report(p)
}

// describeWayOut returns the sentences that tell a user how to end an unfinished Delegation.
func (s *statusDraft) describeWayOut() string {
	if s.Delivery.State != v1alpha1.DeliveryOpen && s.Delivery.State != v1alpha1.DeliveryAccepted {
		return s.decision.fill("To give it up: " + cancelCommand)
	}
	ways := "If you have checked that the work was done: " + resolveCommand + "--done. " +
		"To give it up: " + resolveCommand + "--abandon"
	if s.Phase == v1alpha1.PhaseUnknown && !s.decision.kind.isWithdrawn() {
		ways = "To send the message again, which may do the work twice: " + resolveCommand + "--resend. " + ways
	}
	return s.decision.fill(ways)
}

func (s *statusDraft) reportSuccess(w conditions.Writer, reason v1alpha1.Reason, message string) {
	switch {
	case s.Phase == v1alpha1.PhaseCompleted:
		w.Set(v1alpha1.ConditionSucceeded, metav1.ConditionTrue, reason, "the Delegation has completed")
	case s.Phase.Finished():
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

// describeRetry returns the sentence that tells a user how to retry a failed Delegation; empty if a retry can't help.
func (s *statusDraft) describeRetry() string {
	dec, failed := s.decision, *s.decision.Delegation
	failed.Status = s.DelegationStatus
	// A retry has the same spec and, without a task, the same messageId. So it doesn't help if the operator has refused
	// the spec, or if the agent accepts no further copy under that id.
	isRefused := s.Phase == v1alpha1.PhaseRejected && s.Delivery.State == ""
	code := s.Delivery.LastError.Code
	if isRefused || code == wire.CodeCopyUnresolved || code == wire.CodeDigestMismatch || !record.CanRetry(&failed) {
		return ""
	}
	return dec.fill(describeRetryCommand(record.NeedsForce(&failed)))
}

// NoteMissingResults changes the reason of a Completed Delegation whose results couldn't all be stored. That shows only
// when they are stored, which is after the decision.
func NoteMissingResults(d *v1alpha1.Delegation) {
	s := &d.Status
	isMarkedDone := s.Delivery.Resolution != nil && s.Delivery.Resolution.Action == v1alpha1.ResolutionDone
	expectsResults := !isMarkedDone && d.Spec.Output.Store != v1alpha1.OutputNone
	if s.Reason() != v1alpha1.ReasonCompleted || s.OmittedArtifacts == nil || !expectsResults {
		return
	}
	for _, kind := range []string{v1alpha1.ConditionReady, v1alpha1.ConditionSucceeded} {
		if c := meta.FindStatusCondition(s.Conditions, kind); c != nil {
			c.Reason = string(v1alpha1.ReasonResultMissing)
			c.Message = "the work is done, but a result is missing: " + s.OmittedArtifacts.Message
		}
	}
}

// shorten returns the first 256 bytes of a text, for a list in the status. It breaks no character.
func shorten(text string) string { return textutil.Truncate(text, 256) }

// planUpdate returns the Update that writes the draft, or ifUnchanged if the draft equals the current status.
func (dec *decision) planUpdate(s *statusDraft, ifUnchanged Step) Step {
	if equality.Semantic.DeepEqual(*dec.status, s.DelegationStatus) {
		return ifUnchanged
	}
	needsFinalizer := s.TaskID != "" && !s.Phase.Finished() && dec.Delegation.DeletionTimestamp == nil
	return Update{
		Status: s.DelegationStatus, Event: describeChange(dec.status, &s.DelegationStatus), Journal: dec.planJournal(s),
		AddsFinalizer: needsFinalizer && !dec.record.HasFinalizer(),
	}
}

// planUpdateWithOutcome returns the Update that writes a draft with the outcome of the last SendMessage; nil if nothing has
// changed.
func (dec *decision) planUpdateWithOutcome(s *statusDraft) Step {
	u, ok := dec.planUpdate(s, nil).(Update)
	if !ok {
		return nil
	}
	u.WritesOutcome = true
	return u
}

// planUpdateWithContent is like planUpdateWithOutcome, and also has the caller store the results or the question in r.
func (dec *decision) planUpdateWithContent(s *statusDraft, r *CallResult) Step {
	u, ok := dec.planUpdateWithOutcome(s).(Update)
	if !ok {
		return nil
	}
	u.Returned = r
	return u
}

// describeChange returns the event for a change of phase or reason; nil if neither changed.
func describeChange(old, next *v1alpha1.DelegationStatus) *record.Event {
	was := meta.FindStatusCondition(old.Conditions, v1alpha1.ConditionReady)
	is := meta.FindStatusCondition(next.Conditions, v1alpha1.ConditionReady)
	if done := next.Delivery.Resolution; done != nil && !isSameResolution(old.Delivery.Resolution, done) {
		message := fmt.Sprintf("%s, as %s decided: %s", done.Action, resolutionAuthor(done), is.Message)
		return &record.Event{Reason: "Resolved", Message: message}
	}
	if n := len(next.Delivery.Duplicates); n > len(old.Delivery.Duplicates) {
		return &record.Event{IsWarning: true, Reason: "DuplicateTask", Message: fmt.Sprintf(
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
		return &record.Event{IsWarning: true, Reason: is.Reason, Message: is.Message + ". The question: " + next.Question}
	}
	return &record.Event{IsWarning: isWarning, Reason: is.Reason, Message: is.Message}
}

// keepFirstMessage replaces the message of p by the message in the status, if both have the same reason. The text of an
// error may differ each time, and each difference would cost a write.
func (dec *decision) keepFirstMessage(p *record.Report) *record.Report {
	if ready := meta.FindStatusCondition(dec.status.Conditions, v1alpha1.ConditionReady); dec.status.Reason() == p.Reason {
		p.Message = ready.Message
	}
	return p
}

// describeRetryCommand returns the template of the advice to retry a failed job. If that may repeat work, it says so.
func describeRetryCommand(needsForce bool) string {
	if needsForce {
		return "The work may have been done. To run it again, perhaps for the second time: " + retryCommand + " --force"
	}
	return "To run it again: " + retryCommand
}
