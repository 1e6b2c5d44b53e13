// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// A backup doesn't show what was sent after it was taken. This file determines whether that matters for a job that is
// recorded as unsent. An etcd snapshot keeps the UIDs and leaves no mark, so it can't be recognized.

// mayRepeatWorkSinceBackup reports whether the old cluster may have sent an unsent job, and the agent wouldn't
// recognize its message. A reply is safe, because it is only sent while its question is open.
func (dec *decision) mayRepeatWorkSinceBackup() bool {
	mayBeSent := dec.isUnsentJob() && dec.wasPendingInBackup() && !dec.wasHeldAtRestore()
	return mayBeSent && !dec.wouldAgentRecognizeMessage()
}

// wasHeldAtRestore reports whether an unsent job was restored before its spec.notBefore, which has then kept the old
// cluster from sending it. Only the spec of the backup shows that, so the status keeps the answer for after an edit.
func (dec *decision) wasHeldAtRestore() bool {
	if !dec.isUnsentJob() || !dec.wasPendingInBackup() {
		return false
	}

	d := dec.Delegation
	if d.Generation > 1 {
		return dec.status.Delivery.Internal.HeldAtRestore == d.UID
	}
	return dec.wasCreatedBeforeStart()
}

// wasPendingInBackup reports whether the latest message is older than a restore.
func (dec *decision) wasPendingInBackup() bool {
	switch {
	case dec.attempt != nil:
		return dec.hasAttemptFromBackup()
	case dec.retry.DelegationUID != "":
		return dec.retry.DelegationUID != dec.Delegation.UID
	default:
		return dec.Restored
	}
}

// hasAttemptFromBackup is like record.IsFromBackup, but excludes the attempt of a receipt.
func (dec *decision) hasAttemptFromBackup() bool {
	return dec.record.IsFromBackup() && dec.attempt.Predecessor == nil
}

// wouldAgentRecognizeMessage reports whether the agent's contract covers a send of which there is no record.
func (dec *decision) wouldAgentRecognizeMessage() bool {
	if dec.hasIDFromUID() {
		return false // the old cluster has used another UID
	}
	if dec.Agent.Deduplicates {
		return true
	}

	lookup := dec.lookupResult()
	provesNothing := lookup != nil && (lookup.Outcome == wire.Refused || lookup.IsPartial())
	return dec.Agent.Lookup == v1alpha1.LookupAuthoritative && !provesNothing
}

// uidForNextRetry returns record.Retry.DelegationUID for a retry that begins now.
func (dec jobDecision) uidForNextRetry() types.UID {
	isRestored := dec.Restored || dec.hasAttemptFromBackup()
	if isRestored && dec.wasRetryDueBeforeCreation() {
		return record.BackupUID
	}
	return dec.Delegation.UID
}

// wasRetryDueBeforeCreation reports whether the cause of the next retry is older than the object.
func (dec jobDecision) wasRetryDueBeforeCreation() bool {
	if dec.record.Lifecycle == record.RetryRequested {
		return dec.Delegation.Generation == 1 // the object was created with the request
	}

	failed := dec.failureTime()
	return !failed.IsZero() && failed.Before(dec.Delegation.CreationTimestamp.Time)
}

// failureTime returns the earliest known time of the failure for which an automatic retry is scheduled, or zero if none
// is scheduled.
func (dec jobDecision) failureTime() time.Time {
	due := dec.status.Delivery.NextAttemptTime
	if dec.record.Delivery != record.TaskEnded || due == nil || dec.spec.Retry == nil {
		return time.Time{}
	}

	seen := due.Add(-dec.spec.Retry.Backoff.Duration)
	if reported := dec.status.StateTime; reported != nil {
		return earliest(seen, reported.Time)
	}
	return seen
}
