// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file completes a status after the caller has stored the results. A job whose result is missing stays Completed,
// so that nobody repeats its work, but it hasn't succeeded.

// ReportStoredResults makes the conditions of a Completed Delegation say if some results couldn't be stored, or if the
// main result is redacted or isn't the only text. It modifies the Delegation, which has the update's status, in place.
// [Next] can't do this, because results are stored after it has returned.
func ReportStoredResults(delegation *v1alpha1.Delegation, update Update) {
	status := &delegation.Status
	if status.Reason() != v1alpha1.ReasonCompleted {
		return
	}

	// A transition happens at the time of the completion.
	writer := conditions.Writer{Conditions: &status.Conditions, Generation: status.ObservedGeneration}
	writer.Now = meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady).LastTransitionTime.Time

	switch {
	case lacksResults(&delegation.Spec, status) && update.NeedsWholeResults:
		report := explainMissingResult(status)
		writer.Report(report.Reason, report.Message)
		writer.Set(v1alpha1.ConditionSucceeded, metav1.ConditionFalse, report.Reason, report.Message)
		setSummary(status, report.Summary)
	case lacksResults(&delegation.Spec, status):
		restateSuccess(writer, v1alpha1.ReasonResultMissing, "result incomplete: "+status.OmittedArtifacts.Message)
		setSummary(status, "result incomplete")
	case hasRedactedResult(status) && !isMarkedDone(status):
		restateSuccess(writer, v1alpha1.ReasonCompleted,
			"the task has completed. Its main result is redacted, because it quoted a credential or a Secret's value")
		setSummary(status, "result redacted")
	case status.Result.HasOtherTexts && !isMarkedDone(status):
		restateSuccess(writer, v1alpha1.ReasonCompleted,
			"the task has completed with several texts. status.result has the last one, and status.artifacts lists all")
	}
}

// lacksResults reports whether some results aren't stored, although the job stores them and no user has done without.
func lacksResults(spec *v1alpha1.DelegationSpec, status *v1alpha1.DelegationStatus) bool {
	return status.OmittedArtifacts != nil && !isMarkedDone(status) && spec.Output.Store != v1alpha1.OutputNone
}

func hasRedactedResult(status *v1alpha1.DelegationStatus) bool {
	main := status.FindArtifact("")
	return main != nil && main.Redacted
}

func isMarkedDone(status *v1alpha1.DelegationStatus) bool {
	resolution := status.Delivery.Resolution
	return resolution != nil && resolution.Action == v1alpha1.ResolutionDone
}

// needsWholeResults reports whether the draft completes a job for the first time. A job keeps a success that it has
// had before a deletion or a restore, although its results may be gone.
func (dec *decision) needsWholeResults(draft *statusDraft) bool {
	if draft.Phase != v1alpha1.PhaseCompleted || dec.status.Phase.Finished() || dec.record.IsReply() {
		return false
	}

	inheritsSuccess := dec.record.Predecessor().Reason == v1alpha1.ReasonCompleted
	recordsSuccess := dec.record.RecordedOutcome(draft.TaskID).Reason == v1alpha1.ReasonCompleted
	restoresSuccess := dec.record.End != nil && dec.record.HasMissedTaskStart()
	return !inheritsSuccess && !restoresSuccess && !recordsSuccess
}

func explainMissingResult(status *v1alpha1.DelegationStatus) *record.Report {
	return text.ResultMissing.Report("cause", status.OmittedArtifacts.Message)
}

func restateSuccess(writer conditions.Writer, reason v1alpha1.Reason, message string) {
	writer.Set(v1alpha1.ConditionReady, metav1.ConditionTrue, reason, message)
	writer.Set(v1alpha1.ConditionSucceeded, metav1.ConditionTrue, reason, message)
}
