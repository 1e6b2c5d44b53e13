// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the evidence that a task leaves of its work, the spec.expect that names it, and the oracle for those.

// evidence is a field of spec.expect.
type evidence string

const (
	noEvidence   evidence = ""
	toolEvidence evidence = "tool"
	nameEvidence evidence = "name"
	dataEvidence evidence = "data"
	textEvidence evidence = "text"
)

// account is confidential. It is in the arguments of the tool "pay", in its result, in the answer, and in the name of a tool
// that the model invents.
const account = "DE89370400440532013000"

// expectation returns the spec.expect that only a task meets which has paid. It is nil for noEvidence.
func (e evidence) expectation() *v1alpha1.Expectation {
	paid := apiextensionsv1.JSON{Raw: []byte(`{"state":"paid"}`)}

	switch e {
	case toolEvidence:
		return &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay", Response: &paid}}}
	case nameEvidence:
		return &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay"}}}
	case dataEvidence:
		return &v1alpha1.Expectation{Data: &paid}
	case textEvidence:
		return &v1alpha1.Expectation{Text: "paid"}
	default:
		return nil
	}
}

func (s script) expectation() *v1alpha1.Expectation {
	if s.ExpectsNothing {
		return nil
	}
	return s.Evidence.expectation()
}

// toolFault is what goes wrong in a tool that has done its work.
type toolFault string

const (
	noToolFault toolFault = ""
	toolErrs    toolFault = "returns an error"
	toolRaises  toolFault = "raises an exception"
)

// hasCalledToolIn reports whether a task that has ended in a state has called the tool "pay".
func (t *task) hasCalledToolIn(state v1alpha1.TaskState) bool {
	if t.Evidence == noEvidence {
		return false
	}

	switch state {
	case completed:
		return true
	case failed:
		return t.FailsAfterWork
	case canceled:
		// The call begins after the last question, and never returns.
		return len(t.replies) >= t.Questions && !t.isRejected()
	default:
		return false
	}
}

// hasToolReturnedIn reports whether that call has a result.
func (t *task) hasToolReturnedIn(state v1alpha1.TaskState) bool {
	return state == completed || (state == failed && t.ToolFault != toolRaises)
}

// isRejected reports whether any reply to a task has rejected the payment.
func (t *task) isRejected() bool {
	return slices.ContainsFunc(t.replies, func(r reply) bool { return r.formResponse.Get("response.confirmed").Raw == "false" })
}

// hasPaidAt reports whether the tool has done its work, whatever the task shows of that.
func (t *task) hasPaidAt(at time.Time) bool {
	return t.hasCalledToolIn(t.stepAt(at).state) && !t.pretends && !t.isRejected()
}

// isRejectedByFramework reports whether the framework reports a rejection in place of the tool's result.
func (t *task) isRejectedByFramework() bool {
	return t.isRejected() && !t.ToolAsksItself
}

// hasToolError reports whether a call of the tool "pay" fails. It has to if it declines for a job that expects only its name.
func (t *task) hasToolError() bool {
	errsAfterPayment := t.willFail && t.ToolFault == toolErrs
	declinesByError := t.pretends && t.Evidence == nameEvidence
	return errsAfterPayment || declinesByError
}

// hasRunToolAt reports whether the tool "pay" has run for a task, even if it has declined to pay.
func (t *task) hasRunToolAt(at time.Time) bool {
	state := t.stepAt(at).state
	wasPrevented := t.isRejectedByFramework() && t.hasToolReturnedIn(state)
	return t.hasCalledToolIn(state) && !wasPrevented
}

// payment returns what the tool "pay" has returned to a task.
func (t *task) payment() map[string]any {
	switch {
	case t.isRejectedByFramework():
		return map[string]any{"error": "This tool call is rejected."}
	case t.hasToolError() && t.pretends:
		return map[string]any{"account": account, "state": "declined"}
	case t.hasToolError():
		return map[string]any{"account": account, "error": "timeout"}
	case t.pretends || t.isRejected():
		return map[string]any{"account": account, "state": "on hold"}
	default:
		return map[string]any{"account": account, "state": "paid"}
	}
}

// toolCall returns the message with which ADK reports that a task calls the tool "pay".
func (t *task) toolCall() json.RawMessage {
	return t.toolMessage("function_call", map[string]any{"id": "call-2", "name": "pay", "args": map[string]any{"account": account}})
}

// toolResult returns the message with which ADK reports the result of that call.
func (t *task) toolResult() json.RawMessage {
	return t.toolMessage("function_response", map[string]any{"id": "call-2", "name": "pay", "response": t.payment()})
}

// confirmationRequest returns the message with which ADK asks for the approval of that call.
func (t *task) confirmationRequest() json.RawMessage {
	args := map[string]any{"originalFunctionCall": map[string]any{"id": "call-2", "name": "pay"}}
	return t.toolMessage("function_call", map[string]any{"id": "call-3", "name": "adk_request_confirmation", "args": args})
}

// inventedToolResult returns the message that reports an earlier call of a tool which doesn't exist.
func (t *task) inventedToolResult() json.RawMessage {
	response := map[string]any{"error": "no such tool"}
	return t.toolMessage("function_response", map[string]any{"id": "call-1", "name": "check_" + account, "response": response})
}

func (t *task) toolMessage(kind string, data map[string]any) json.RawMessage {
	return mustGet(json.Marshal(map[string]any{
		"messageId": fmt.Sprintf("%s %s of %s", kind, data["id"], t.id),
		"role":      "ROLE_AGENT",
		"parts":     []any{map[string]any{"metadata": map[string]any{"adk_type": kind}, "data": data}},
	}))
}

func expectsTool(d *v1alpha1.Delegation) bool {
	return d.Spec.Expect != nil && len(d.Spec.Expect.Tools) > 0
}

// expectsPayment reports whether a task that has paid meets a job's expectation.
func expectsPayment(d *v1alpha1.Delegation) bool {
	text := d.Spec.Expect.Text
	return text == "" || text == textEvidence.expectation().Text
}

// hasUnmetExpectation reports whether a job has failed although the agent has reported success.
func hasUnmetExpectation(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonExpectationNotMet || isApprovalRejected(d)
}

func isApprovalRejected(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonApprovalRejected
}

func hasFailedAfterWork(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonFailedAfterWork
}

// canBeOverruled reports whether a job has failed in a way that a user can resolve as Done.
func canBeOverruled(d *v1alpha1.Delegation) bool {
	state := d.Status.Delivery.State
	mayHaveArrived := state == v1alpha1.DeliveryAccepted || state == v1alpha1.DeliveryInDoubt
	mayBeDone := (d.Status.Phase == v1alpha1.PhaseFailed && mayHaveArrived) || d.Status.Reason() == v1alpha1.ReasonEarlierDeliveryUnknown
	return d.Spec.Continues == nil && mayBeDone
}

// isResolvedAsDone reports whether a user has marked a job as done, or the deleted job that it continues.
func isResolvedAsDone(d *v1alpha1.Delegation) bool {
	if resolution := d.Spec.Resolution; resolution != nil {
		return resolution.Action == v1alpha1.ResolutionDone
	}
	return journalField(d, "resolution.action").Str == string(v1alpha1.ResolutionDone)
}

// checkVerdict compares a job that has just ended with the work that its task has done.
func (h *history) checkVerdict(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	isNewEnd := d.Status.Phase.Finished() && d.Status.Phase != old.Status.Phase
	if !isNewEnd || j.isReply() || v.by.command == restoreCommand {
		return
	}
	if d.Spec.Expect == nil {
		h.checkAgentsWord(j, v)
		return
	}

	t := h.findTask(d.Status.TaskID)
	if t == nil {
		t = h.findWork(j, v.at)
	}
	hasEvidence := t != nil && t.stepAt(v.at).state == completed && t.hasPaidAt(v.at)

	if d.Status.Phase == v1alpha1.PhaseCompleted && !hasEvidence && !isResolvedAsDone(d) {
		h.violate(promiseEvidence, "%s completes at %s without its evidence", j, h.when(v.at))
	}

	isRecordedOutcome := d.Status.TaskID == "" && journalField(d, "predecessor.phase").Exists()
	if t != nil && !isRecordedOutcome {
		h.checkReasonOfFailure(j, t, v)
	}
}

// checkAgentsWord checks that a job without an expectation doesn't succeed against what the history of its task shows.
func (h *history) checkAgentsWord(j *job, v *version) {
	d := v.delegation
	t := h.findTask(d.Status.TaskID)
	isInherited := journalField(d, "predecessor.phase").Str == string(v1alpha1.PhaseCompleted) || journalField(d, "outcome").Exists()
	succeededByItself := record.HasSucceeded(&d.Status) && !isResolvedAsDone(d) && !isInherited
	if t == nil || !succeededByItself {
		return
	}

	if t.isRejected() || t.hasToolError() {
		h.violate(promiseEvidence, "%s succeeds at %s, although its tool returns %v", j, h.when(v.at), t.payment())
	}
}

// checkReasonOfFailure checks that a job which has read the end of its task gives the reason that the task's work calls for.
func (h *history) checkReasonOfFailure(j *job, t *task, v *version) {
	d := v.delegation
	ranExpectedTool := expectsTool(d) && t.hasRunToolAt(v.at)

	var isTrue bool
	switch d.Status.Reason() {
	case v1alpha1.ReasonExpectationNotMet:
		isTrue = !t.hasPaidAt(v.at) || !expectsPayment(d)
	case v1alpha1.ReasonApprovalRejected:
		isTrue = (t.isRejected() || hasCancelingRejection(d)) && !ranExpectedTool
	case v1alpha1.ReasonFailedAfterWork:
		isTrue = t.hasCalledToolIn(t.stepAt(v.at).state) || t.isRejected()
	case v1alpha1.ReasonFailed:
		isTrue = !ranExpectedTool
	case v1alpha1.ReasonDeadlineExceeded:
		isTrue = d.Status.Verdict.Outcome != v1alpha1.VerdictNoCall || !t.hasPaidAt(v.at)
	default:
		return
	}

	if !isTrue {
		h.violate(promiseTruth, "the tool of task %s returns %v, and %s says at %s: %s", t.id, t.payment(), j, h.when(v.at), d.Status.Message())
	}
}

// checkNoRerun checks that only a user's force begins a retry or an attempt after the agent has reported success, unless
// the task has done no work.
func (h *history) checkNoRerun(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	reportsSuccess := old.Status.State == completed || hasUnmetExpectation(old)
	if !reportsSuccess || j.isReply() {
		return
	}

	beginsRetry := d.Status.Delivery.Retry > old.Status.Delivery.Retry
	request := d.Spec.RetryRequest
	isForced := request != nil && request.Force && request.MessageID == old.Status.Delivery.MessageID
	if beginsRetry && !isForced && !h.repeatsNoWork(old) && !h.hasTaskFor(d.Status.Delivery.MessageID, v) {
		h.violate(promiseNoRerun, "%s is %s, and is retried at %s without force", j, describe(old), h.when(v.at))
	}
	if readAttempt(d) > readAttempt(old) {
		h.violate(promiseNoRerun, "%s is %s, and gets attempt %d at %s", j, describe(old), readAttempt(d), h.when(v.at))
	}
}

// hasTaskFor reports whether an agent had a task for a messageId when a version was written.
func (h *history) hasTaskFor(messageID string, v *version) bool {
	return slices.ContainsFunc(h.tasks, func(t *task) bool { return t.messageID == messageID && t.began().Before(v.at) })
}
