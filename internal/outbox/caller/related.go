// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells which other Delegations a decision needs, and which ones have to decide again after a change.

// UnfinishedJob returns the job that a reply continues, or nil if that is gone or only its summary is left.
func UnfinishedJob(targets record.Targets) *v1alpha1.Delegation {
	job := targets.Job
	if job == nil || job.Record == nil {
		return nil
	}

	return job.Record.Delegation
}

// PendingClaim returns the latest claim on a question of a job, whose holder is outbox.Related.ClaimingReply. It
// returns nil if the job is nil, if there is no claim, or if the agent has already accepted that reply.
func PendingClaim(job *record.Summary) *record.Claim {
	if job == nil {
		return nil
	}

	claim := job.LatestClaim()
	if claim == nil || claim.Time != nil {
		return nil
	}

	return claim
}

// ContextKeys is [outbox.ContextKeys] for a Delegation as the cache holds it.
func ContextKeys(d *v1alpha1.Delegation) []string {
	if record.IsDone(d) && !record.HasLeftQuestionOpen(d) {
		return nil
	}

	return outbox.ContextKeys(record.Summarize(d))
}

// ReplyEvent is a watch event of a reply.
type ReplyEvent struct {
	// Reply is the version before or after the change. The caller makes an event of each.
	Reply *v1alpha1.Delegation
	// Current is what the cache now has under the reply's name. It may be nil, or a later Delegation.
	Current *v1alpha1.Delegation
}

// WakesOtherReplies reports whether the event may have unblocked the other replies to the same job.
//
// A reply that is still waiting unblocks no other. Waking them anyway would make n replies cause n² reconciles.
func (e ReplyEvent) WakesOtherReplies() bool {
	keepsWaiting := e.exists() && record.Read(e.Current).IsWaiting() && record.Read(e.Reply).IsWaiting()
	return !keepsWaiting
}

// WakesJob reports whether the reply's job, which may be nil, has to decide again.
func (e ReplyEvent) WakesJob(job *v1alpha1.Delegation) bool {
	return job != nil && (e.startsTimerOf(job) || e.releasesQuestionOf(job))
}

// startsTimerOf is true for an attempt, which restarts the active deadline, and for an Unknown reply, which no longer
// postpones the input timeout.
func (e ReplyEvent) startsTimerOf(job *v1alpha1.Delegation) bool {
	if job.Spec.ActiveDeadlineSeconds == nil && job.Spec.InputTimeout.Duration == 0 {
		return false
	}

	delivery := record.Read(e.Reply).Delivery
	return delivery == record.InDoubt || delivery == record.Unknown
}

// releasesQuestionOf is true if the reply has claimed the job's open question, and then finished or was deleted without
// answering it. The job has to ask for a reply again.
func (e ReplyEvent) releasesQuestionOf(job *v1alpha1.Delegation) bool {
	if !isClaimedBy(job.Status.OpenQuestion(), e.Reply.UID) {
		return false
	}

	return !e.exists() || record.Summarize(e.Current).Lifecycle.IsFinished()
}

func (e ReplyEvent) exists() bool {
	return e.Current != nil && e.Current.UID == e.Reply.UID
}

func isClaimedBy(question *v1alpha1.Question, reply types.UID) bool {
	return question != nil && question.Reply != nil && question.Reply.UID == reply
}
