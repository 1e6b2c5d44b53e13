// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the evidence that a task leaves of its work, the spec.expect that names it, and the oracle for those.

// evidence is a field of spec.expect.
type evidence string

const (
	noEvidence   evidence = ""
	toolEvidence evidence = "tool"
	dataEvidence evidence = "data"
	textEvidence evidence = "text"
)

// account is confidential. It is in the arguments of the tool "pay", in its result, and in the answer.
const account = "DE89370400440532013000"

// expectation returns the spec.expect that only a task meets which has paid. It is nil for noEvidence.
func (e evidence) expectation() *v1alpha1.Expectation {
	paid := apiextensionsv1.JSON{Raw: []byte(`{"state":"paid"}`)}

	switch e {
	case toolEvidence:
		return &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay", Response: &paid}}}
	case dataEvidence:
		return &v1alpha1.Expectation{Data: &paid}
	case textEvidence:
		return &v1alpha1.Expectation{Text: "paid"}
	default:
		return nil
	}
}

// payment returns what the tool "pay" has returned to a task.
func (t *task) payment() map[string]any {
	if t.pretends {
		return map[string]any{"account": account, "state": "declined"}
	}
	return map[string]any{"account": account, "state": "paid"}
}

// toolCall returns the message with which ADK reports that a task calls the tool "pay".
func (t *task) toolCall() json.RawMessage {
	return t.toolMessage("function_call", map[string]any{"name": "pay", "args": map[string]any{"account": account}})
}

// toolResult returns the message with which ADK reports the result of that call.
func (t *task) toolResult() json.RawMessage {
	return t.toolMessage("function_response", map[string]any{"name": "pay", "response": t.payment()})
}

func (t *task) toolMessage(kind string, data map[string]any) json.RawMessage {
	return mustGet(json.Marshal(map[string]any{
		"messageId": fmt.Sprintf("%s of %s", kind, t.id),
		"role":      "ROLE_AGENT",
		"parts":     []any{map[string]any{"metadata": map[string]any{"adk_type": kind}, "data": data}},
	}))
}

func hasUnmetExpectation(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonExpectationNotMet
}

func isResolvedAsDone(d *v1alpha1.Delegation) bool {
	return d.Spec.Resolution != nil && d.Spec.Resolution.Action == v1alpha1.ResolutionDone
}

// checkVerdict compares a job that has just ended with the work that its task has done.
func (h *history) checkVerdict(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	isNewEnd := d.Status.Phase.Finished() && d.Status.Phase != old.Status.Phase
	if !isNewEnd || d.Spec.Expect == nil || v.by.command == restoreCommand {
		return
	}

	t := h.findTask(d.Status.TaskID)
	if t == nil {
		t = h.findWork(j, v.at)
	}
	hasPaid := t != nil && t.stepAt(v.at).state == completed && !t.pretends
	recordedPhase := journalField(d, "predecessor.phase").Str
	isRecordedOutcome := d.Status.TaskID == "" && recordedPhase == string(d.Status.Phase)

	switch {
	case isRecordedOutcome:
	case d.Status.Phase == v1alpha1.PhaseCompleted && !hasPaid && !isResolvedAsDone(d):
		h.violate(promiseEvidence, "%s completes at %s without its evidence", j, h.when(v.at))
	case hasUnmetExpectation(d) && hasPaid && !h.mayMissEvidence(j, t, v):
		h.violate(promiseTruth, "task %s has paid, and %s says at %s: %s", t.id, j, h.when(v.at), d.Status.Message())
	}
}

// mayMissEvidence reports whether the operator had seen a task complete, and couldn't read its results before the agent lost it.
func (h *history) mayMissEvidence(j *job, t *task, v *version) bool {
	return t.isForgottenAt(v.at) && j.findFirst(isUnstored) != nil
}

// checkNoRerun checks that only a user's force begins a retry or an attempt after the agent has reported success.
func (h *history) checkNoRerun(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	reportsSuccess := old.Status.State == completed || hasUnmetExpectation(old)
	if !reportsSuccess || j.isReply() {
		return
	}

	beginsRetry := d.Status.Delivery.Retry > old.Status.Delivery.Retry
	request := d.Spec.RetryRequest
	isForced := request != nil && request.Force && request.MessageID == old.Status.Delivery.MessageID
	if beginsRetry && !isForced && !h.hasTaskFor(d.Status.Delivery.MessageID, v) {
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
