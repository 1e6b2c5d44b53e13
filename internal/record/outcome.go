// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file keeps a finished job's outcome where its status doesn't reach: in a receipt, and in a backup without
// statuses. Such a job reads its task again, and the rules for the verdict may have changed since.

// Outcome is the journal entry for a job whose task was judged. Unlike an [End], it lets the job fetch its results.
type Outcome struct {
	// Task is the task, or empty if the agent has responded without one.
	Task string `json:"task,omitempty"`
	// Reason is one of judgedReasons.
	Reason v1alpha1.Reason `json:"reason"`
	// Expectation is the digest of the job's spec.expect, if it had one.
	Expectation string `json:"expectation,omitempty"`
	// NoWork is status.verdict.noWork.
	NoWork bool `json:"noWork,omitempty"`
}

// judgedReasons follow from a task's end. The task doesn't show the others, so the journal has an [End] for those.
var judgedReasons = []v1alpha1.Reason{
	v1alpha1.ReasonCompleted, v1alpha1.ReasonResultMissing,
	v1alpha1.ReasonExpectationNotMet, v1alpha1.ReasonApprovalRejected,
	v1alpha1.ReasonFailed, v1alpha1.ReasonRejected, v1alpha1.ReasonFailedAfterWork,
}

// RecordedOutcome returns the outcome that the journal has for a task. It is the zero value if there is none, or if the
// task was checked against another expectation.
func (r *Record) RecordedOutcome(taskID string) Outcome {
	if r.Outcome == nil || r.Outcome.Task != taskID {
		return Outcome{}
	}

	switch r.Outcome.Reason {
	case v1alpha1.ReasonCompleted, v1alpha1.ReasonResultMissing:
		if r.Spec.Expect == nil {
			return *r.Outcome
		}
	case v1alpha1.ReasonFailed, v1alpha1.ReasonRejected, v1alpha1.ReasonFailedAfterWork:
		return *r.Outcome
	}

	if r.Outcome.Expectation != digestExpectation(r.Spec.Expect) {
		return Outcome{}
	}
	return *r.Outcome
}

// LacksOutcome reports whether a job has finished with the journal of an earlier format, and today's rules might judge
// its task otherwise. d may have been stripped by the cache.
func LacksOutcome(d *v1alpha1.Delegation) bool {
	// This spares the cache from parsing the journal of each finished job.
	journal := d.Annotations[v1alpha1.JournalAnnotation]
	if journal == "" || strings.HasSuffix(journal, journalSuffix) || !d.Status.Phase.Finished() {
		return false
	}

	r := Read(d)
	hasEarlierJournal := r.EarlierFormat != 0 && !r.JournalInferred
	if !hasEarlierJournal || d.DeletionTimestamp != nil || r.outcomeInStatus() == nil {
		return false
	}

	hasEvidence := len(d.Status.Tools) > 0 || d.Status.Verdict.Outcome != ""
	mayBeRetried := d.Status.Phase.Retryable() && d.Spec.Retry != nil
	return r.EarlierFormat == unjudgedFormat || hasEvidence || mayBeRetried
}

// JournalWithOutcome returns the journal, with the outcome in the status if the job has one.
func (r *Record) JournalWithOutcome() Journal {
	journal := r.Journal
	if outcome := r.outcomeInStatus(); outcome != nil {
		journal.Outcome = outcome
		journal.EarlierFormat = 0
	}
	return journal
}

// outcomeInStatus returns nil unless the job has finished by the verdict on its task.
func (r *Record) outcomeInStatus() *Outcome {
	status := CurrentStatus(r.Delegation)
	isAccepted := status.Delivery.State == v1alpha1.DeliveryAccepted
	isFinishedJob := !r.IsReply() && status.Phase.Finished()
	if !isFinishedJob || !isAccepted || isDone(status.Delivery.Resolution) {
		return nil
	}

	reason := status.Reason()
	if HasSucceeded(status) {
		reason = v1alpha1.ReasonCompleted
	} else if status.Verdict.Outcome == v1alpha1.VerdictFailedAfterWork {
		reason = v1alpha1.ReasonFailedAfterWork // a migrated status keeps its reason
	}
	if !slices.Contains(judgedReasons, reason) {
		return nil
	}

	return &Outcome{
		Task:        cmp.Or(status.TaskID, r.Predecessor().Task),
		Reason:      reason,
		Expectation: digestExpectation(r.Spec.Expect),
		NoWork:      status.Verdict.NoWork,
	}
}

// outcomeInEarlierReceipt returns the outcome of a receipt whose journal can't have one, or nil.
func outcomeInEarlierReceipt(receipt *v1alpha1.DelegationReceipt, inherited *Predecessor) *Outcome {
	if !inherited.Phase.Finished() || !slices.Contains(judgedReasons, inherited.Reason) {
		return nil
	}
	return &Outcome{Task: inherited.Task, Reason: inherited.Reason, Expectation: receipt.Spec.ExpectationDigest}
}
