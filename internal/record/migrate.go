// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file reads what earlier formats have stored. docs/contributing/formats.md lists them.

// StatusFormat is the format of the statuses that this manager writes. Formats 1 to 3 didn't record their number.
const StatusFormat = 4

const (
	// rulesFormat is the format that has last changed how a task is judged.
	rulesFormat = 5
	// unjudgedFormat is the last format that took the agent's word for a success.
	unjudgedFormat = 3
)

// NeedsMigration reports whether a job's status has an earlier format, and may lack something that decides about a
// retry. Any other status means the same in each format. d may have been stripped by the cache.
func NeedsMigration(d *v1alpha1.Delegation) bool {
	status := &d.Status
	if d.Spec.Continues != nil || status.Delivery.Internal.Format >= StatusFormat {
		return false
	}

	awaitsRetry := status.State.Terminal() && !status.Phase.Finished()
	return status.Phase.Retryable() || awaitsRetry
}

// Migrate returns the status of a job for which [NeedsMigration] holds, in the current format. The phase and the
// conditions stay, so the job keeps its outcome.
func Migrate(d *v1alpha1.Delegation) *v1alpha1.DelegationStatus {
	status := d.Status.DeepCopy()
	status.Delivery.Internal.Format = StatusFormat

	lastError := status.Delivery.LastError
	if verdict, ok := parseVerdict(lastError.Code, lastError.Message); ok {
		status.Verdict = completeVerdict(d, verdict)
		status.Delivery.LastError = v1alpha1.DeliveryError{}
	}

	if status.Verdict.Outcome == v1alpha1.VerdictNoCall {
		status.Verdict = v1alpha1.Verdict{} // these formats have trusted an agent that reports no calls
	}
	if status.Verdict.Outcome == "" && mayHaveFailedAfterWork(d) {
		doubtFailure(d, status)
	}

	status.RetryNeedsForce = status.RetryNeedsForce || NeedsForce(status)
	return status
}

// CurrentStatus returns the status of d as the operator reads it, even if it has yet to migrate it. The caller must not
// modify the result.
func CurrentStatus(d *v1alpha1.Delegation) *v1alpha1.DelegationStatus {
	if NeedsMigration(d) {
		return Migrate(d)
	}
	return &d.Status
}

// parseVerdict returns the verdict that formats 1 and 2 have stored as an error, or false for a real error.
func parseVerdict(code, message string) (v1alpha1.Verdict, bool) {
	outcome := v1alpha1.VerdictOutcome(code)
	stored := []v1alpha1.VerdictOutcome{
		v1alpha1.VerdictExpectationNotMet, v1alpha1.VerdictApprovalRejected, v1alpha1.VerdictFailedAfterWork,
	}

	// Only the message tells of a rejection that the operator has found in the task's history.
	afterRejection := outcome == v1alpha1.VerdictApprovalRejected || strings.Contains(message, "after a rejection")

	verdict := v1alpha1.Verdict{Outcome: outcome, Message: message, AfterRejection: afterRejection}
	return verdict, slices.Contains(stored, outcome)
}

// completeVerdict adds to a parsed verdict what the rest of the status shows.
func completeVerdict(d *v1alpha1.Delegation, verdict v1alpha1.Verdict) v1alpha1.Verdict {
	verdict.AfterRejection = verdict.AfterRejection || HasRejection(&d.Status)

	// Format 2 has taken a call that returned an error for one that did no work.
	if verdict.Outcome == v1alpha1.VerdictApprovalRejected && firstCalledExpectedTool(d) != "" {
		verdict.Outcome = v1alpha1.VerdictExpectationNotMet
	}
	return verdict
}

// mayHaveFailedAfterWork reports whether a job's task has failed, and today's verdict would keep it from a retry unless
// the task proved that no tool was called.
func mayHaveFailedAfterWork(d *v1alpha1.Delegation) bool {
	failed := d.Status.State == v1alpha1.TaskStateFailed || d.Status.State == v1alpha1.TaskStateRejected
	expectsTools := d.Spec.Expect != nil && len(d.Spec.Expect.Tools) > 0
	mayRepeatCalls := len(d.Status.Tools) > 0 || !d.Status.Phase.Finished()
	lacksConsent := mayRepeatCalls && !d.Spec.SafeToRepeat

	return failed && (expectsTools || lacksConsent)
}

// doubtFailure migrates a failure that has no verdict, and so no proof that no tool was called.
func doubtFailure(d *v1alpha1.Delegation, status *v1alpha1.DelegationStatus) {
	if !status.Phase.Finished() {
		// Without a state, the job polls its task again, and the task may have that proof.
		status.State = ""
		status.Delivery.NextAttemptTime = nil
		return
	}

	status.Verdict = v1alpha1.Verdict{
		Outcome:        v1alpha1.VerdictFailedAfterWork,
		Message:        cmp.Or(firstCalledExpectedTool(d), "a tool") + " may have run",
		AfterRejection: HasRejection(&d.Status),
	}
	status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForForce
}

func firstCalledExpectedTool(d *v1alpha1.Delegation) string {
	if d.Spec.Expect == nil {
		return ""
	}

	for _, tool := range d.Spec.Expect.Tools {
		if FindTool(d.Status.Tools, tool.Name) != nil {
			return tool.Name
		}
	}
	return ""
}

// migrate completes a journal that was decoded from text for d.
func (j *journalJSON) migrate(text string, d *v1alpha1.Delegation) {
	if j.End != nil {
		if verdict, ok := parseVerdict(j.End.Code, j.End.Message); ok {
			j.End.Verdict = verdict
			j.End.Verdict.Message = "" // End.Message is that of the conditions
			j.End.Code = ""
		}
	}

	if !j.Judged {
		j.migrateOutcomes()
	}

	// Formats 1 and 2 have read the force of a retry from the request that began it.
	request := d.Spec.RetryRequest
	isForcedInSpec := request != nil && request.Force && request.Number == j.Retry.Request
	if j.Retry.Requested && isForcedInSpec && !recordsForce(text) {
		j.Retry.Forced = true
	}
}

func (j *journalJSON) earlierFormat() int {
	switch {
	case !j.Judged:
		return unjudgedFormat
	case j.Rules < rulesFormat:
		return rulesFormat - 1
	default:
		return 0
	}
}

// migrateOutcomes gives the outcomes in a journal of formats 1 to 3 the meaning that they had then.
func (j *journalJSON) migrateOutcomes() {
	if j.Attempt != nil && j.Predecessor != nil {
		j.Predecessor.Reason = migrateReason(j.Predecessor.Reason)
	}
	if j.End != nil {
		j.End.Reason = migrateReason(j.End.Reason)
	}
}

// migrateReason returns today's reason for that of formats 1 to 3, in which a job has succeeded without its results.
func migrateReason(reason v1alpha1.Reason) v1alpha1.Reason {
	if reason == v1alpha1.ReasonResultMissing {
		return v1alpha1.ReasonCompleted
	}
	return reason
}

func recordsForce(journal string) bool {
	var stored struct {
		Retry struct {
			Forced *bool `json:"forced"`
		} `json:"retry"`
	}

	err := json.Unmarshal([]byte(journal), &stored)
	return err == nil && stored.Retry.Forced != nil
}
