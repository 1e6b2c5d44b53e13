// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file determines whether a task that has ended is older than the job that reads it, as after a restore, a rebuild
// or a receipt. An earlier job may have finished with such a task.

// clockSkew is how far an agent's clock may be behind before its task seems older than the job.
const clockSkew = 5 * time.Second

// hasFollowedTask reports whether the status shows the task from before its end, or a retry that was scheduled then.
func (dec jobDecision) hasFollowedTask() bool {
	state := dec.status.State
	return (state != "" && !state.Terminal()) || dec.hasScheduledRetry()
}

func (dec jobDecision) hasScheduledRetry() bool {
	return dec.record.Delivery == record.TaskEnded && dec.status.Delivery.NextAttemptTime != nil
}

// hasRecordedOutcome reports whether a job has already finished with the draft's task.
func (dec jobDecision) hasRecordedOutcome(draft *statusDraft) bool {
	return dec.record.RecordedOutcome(draft.TaskID).Reason != ""
}

// isJudgedAnew reports whether a job may have finished with the draft's task in an earlier format, and its outcome is
// stored nowhere.
func (dec jobDecision) isJudgedAnew(draft *statusDraft) bool {
	isRecovered := dec.record.EarlierFormat != 0 && dec.record.HasMissedTaskStart()
	return isRecovered && !dec.hasFollowedTask() && !dec.hasRecordedOutcome(draft)
}

// hasEndedBeforeAttempt reports whether the draft's task had ended before this job sent its message, as when an agent
// that deduplicates responds to a rebuilt cluster.
func (dec jobDecision) hasEndedBeforeAttempt(draft *statusDraft) bool {
	if dec.hasFollowedTask() || !dec.mayHavePredecessor() {
		return false
	}
	return dec.attempt == nil || (draft.StateTime != nil && draft.StateTime.Add(clockSkew).Before(dec.attempt.First))
}

// mayHavePredecessor is also true for a forced retry, which reuses the messageId of an abandoned message.
func (dec jobDecision) mayHavePredecessor() bool {
	return !dec.hasIDFromUID() || dec.isForced()
}
