// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file ensures that each question gets only one reply. Before it is sent, a reply claims the question in the job's
// status. If two replies try that concurrently, one of the updates fails with a conflict.
//
// The rejection of an untyped question is never sent. Its claim is final, and makes the job cancel the task.

// requireClaim returns the job update that reserves the open question for this reply, or nil if there is nothing left
// to claim.
func (dec replyDecision) requireClaim() Step {
	if !dec.isQuestionOpen() {
		return nil
	}

	// A final claim doesn't get here, because it completes the reply.
	if dec.hasOpenQuestionClaim() && !dec.Body.CancelsTask {
		return nil
	}

	job := dec.Related.Job.Record.Delegation
	status := job.Status.DeepCopy()
	status.LatestQuestion().Reply = dec.newClaim()

	if status.Reason() == v1alpha1.ReasonInputRequired {
		// The job would make the same change in explainQuestion, at the cost of another write.
		report := dec.explainClaim(status.LatestQuestion().Reply)
		writer := conditions.Writer{Conditions: &status.Conditions, Generation: status.ObservedGeneration, Now: dec.Now}
		writer.Report(report.Reason, report.Message)
		setSummary(status, report.Summary)
	}

	return UpdateJob{Job: job, Update: Update{Status: *status}, ForSend: true}
}

// newClaim returns this reply's entry for a question of its job. The message must be built.
func (dec replyDecision) newClaim() *v1alpha1.Reply {
	claim := record.NewReply(dec.Delegation)
	claim.Rejection = dec.Body.Rejection

	// Whatever answers a request for credentials is a sign-in.
	claim.LacksConsent = dec.Body.LacksConsent && dec.Related.Job.State != v1alpha1.TaskStateAuthRequired

	if dec.Body.CancelsTask {
		claim.CancelsTask = true
		claim.Time = stampTime(dec.Now)
	}
	return claim
}

// ownClaim returns this reply's claim on any of the job's questions, or nil if it has none.
func (dec replyDecision) ownClaim() *record.Claim {
	if dec.Related.Job == nil {
		return nil
	}
	return dec.Related.Job.ClaimOf(dec.Delegation.UID)
}

// hasOpenQuestionClaim reports whether this reply has claimed the job's open question, which must exist.
func (dec replyDecision) hasOpenQuestionClaim() bool {
	claim := dec.Related.Job.OpenQuestion().Reply
	return claim != nil && claim.UID == dec.Delegation.UID
}

// checkClaim blocks the reply while another reply holds a claim and may still arrive, even if that claim is on an
// earlier question. It ends the reply if that claim cancels the task.
func (dec replyDecision) checkClaim() *record.Report {
	claim := dec.Related.Job.LatestClaim()
	if claim == nil || claim.UID == dec.Delegation.UID {
		return nil
	}
	if claim.CancelsTask {
		return dec.explain(text.LostQuestion, "other", claim.Name)
	}

	replier := dec.Related.ClaimingReply
	mayStillArrive := claim.Time == nil && replier != nil && !replier.Lifecycle.IsFinished()
	if !mayStillArrive {
		return nil
	}
	return dec.explain(text.Replied, "other", claim.Name)
}

// checkEarlierReplies blocks the reply if another one takes precedence without holding a claim: a reply that may have
// been sent, or else the oldest one waiting for the same question. A sent reply has no claim if the job was restored
// without its status.
func (dec replyDecision) checkEarlierReplies() *record.Report {
	oldest := dec.record.Summarize()
	for _, other := range dec.Related.Replies {
		if other.UID == dec.Delegation.UID || other.Lifecycle.IsFinished() {
			continue
		}
		if hasAttemptInDoubt(other, dec.Related.Job.TaskID) {
			return dec.explain(text.Replied, "other", other.Name)
		}

		hasWaitedLonger := other.Record.IsWaiting() && other.IsOlderThan(oldest)
		if hasWaitedLonger && other.Continues.Digest == dec.spec.Continues.Digest {
			oldest = other
		}
	}

	if oldest.UID == dec.Delegation.UID {
		return nil
	}
	return dec.explain(text.OlderReply, "other", oldest.Name)
}

// requireNoOtherClaim prevents a replay if another reply holds the claim. That can happen after a restore without the
// status has dropped this reply's claim.
func (dec replyDecision) requireNoOtherClaim() Step {
	if dec.Related.Job.OpenQuestion() != nil && dec.checkClaim() != nil {
		return dec.planUnknownReply()
	}
	return nil
}
