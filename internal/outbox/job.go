// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// jobDecision is the decision about a job. This file has its part of the delivery. task.go follows the task that the
// agent makes of the message, and lifecycle_retry.go runs the job again.
type jobDecision struct{ *decision }

// mayHavePredecessor counts a forced retry too, since it has the messageId of a message that was abandoned.
func (dec jobDecision) mayHavePredecessor() bool { return !dec.hasIDFromUID() || dec.isForced() }

// listLookups returns nothing for a refinement until its targets have their tasks, since it is looked up in their
// context.
func (dec jobDecision) listLookups() []Call {
	if dec.record.Delivery == record.Fresh && dec.checkRefined() != nil {
		return nil
	}
	return dec.listRecoveryCalls()
}

func (dec jobDecision) requireRefinedJobs() Step { return dec.holdOrEnd(dec.checkRefined()) }

func (dec jobDecision) isWithdrawn() bool { return dec.record.IsStopped() }

func (jobDecision) isOutdated() bool { return false }

func (dec jobDecision) findAcceptance() *CallResult { return dec.findAcceptedOrListed() }

// accept writes the agent's task, or its direct response without a task, to the status. If the task has already ended,
// this is the job's last write.
func (dec jobDecision) accept(found *CallResult) Step {
	switch {
	case found == nil:
		return nil
	case found.Task != nil:
		return dec.bindTask(dec.draftAcceptance(found), found)
	case found.StoreError != "":
		return dec.reportUnstoredResponse(found)
	}
	s := dec.draftAcceptance(found)
	dec.recordAcceptance(s)
	s.ContextID = dec.envelope.ContextID
	s.report(dec.noteMissingResult(s, found, dec.explain(textRespondedWithoutTask)))
	return dec.planUpdateWithContent(s, found)
}

// bindTask writes the task's id to the status, where it stays until a retry. If the agent has made further tasks of the
// same message, they are listed as duplicates and later canceled, unless they belong to other Delegations.
func (dec jobDecision) bindTask(s *statusDraft, r *CallResult) Step {
	dec.recordAcceptance(s)
	s.TaskID, s.ContextID = r.Task.ID, cmp.Or(r.Task.ContextID, dec.envelope.ContextID)
	for _, other := range r.Others {
		if !slices.ContainsFunc(dec.Related.InContext, func(d *record.Summary) bool { return d.TaskID == other }) {
			s.addDuplicate(other)
		}
	}
	// This note stays until a response has the results again.
	if (r.StoreError != "" || r.IsContentLost) && r.hasResults() {
		s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
			Unlisted: int64(max(len(r.Task.Artifacts), 1)),
			Message:  "the results couldn't be stored when the agent showed them, and it hasn't shown them since",
		}
	}
	if r.StoreError != "" {
		return dec.reportUnstoredTask(s, r, nil)
	}
	return dec.applyTask(s, r)
}

func (dec jobDecision) recordRefusal(s *statusDraft, r *CallResult) { dec.recordFinalRefusal(s, r) }

func (jobDecision) markDone(s *statusDraft) Step {
	s.Result = v1alpha1.Result{}
	s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Message: "a person has marked the job as done, without its results"}
	return nil
}
