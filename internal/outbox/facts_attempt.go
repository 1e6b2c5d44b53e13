// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file relates the latest attempt in the journal to the status, to the results of calls, and to its task.

// isAttemptInStatus reports whether the status reflects the latest attempt in the journal.
func (dec *decision) isAttemptInStatus() bool {
	return dec.status.Attempts >= dec.attempt.Number
}

// isForJournaledAttempt reports whether a SendMessage result belongs to the attempt in the journal. The number alone
// isn't enough. If two processes try to journal the same number, one of them fails, and that failure proves nothing
// about the other's attempt.
func (dec *decision) isForJournaledAttempt(result *CallResult) bool {
	if dec.attempt == nil || dec.attempt.Holder != dec.Self || dec.attempt.Number != result.Attempt.Number {
		return false
	}

	// The API server may have stored any of a series of unconfirmed journal writes.
	first := cmp.Or(result.unconfirmedSince, result.Attempt.Started)
	return !dec.attempt.Started.Before(first) && !dec.attempt.Started.After(result.Attempt.Started)
}

// followsAttemptInDoubt reports whether an attempt before the one in result may have arrived.
func (dec *decision) followsAttemptInDoubt(result *CallResult) bool {
	return !result.EarlierFailed && !dec.record.HaveAttemptsFailed(result.Attempt.Number-1)
}

// deadlineExtension is by how much a slow send extends its attempt's deadline (next_inflight_slow.go). It is the
// default attemptTimeout, and doesn't follow an edit of the RemoteAgent during the send.
const deadlineExtension = 5 * time.Minute

// wasExtended reports whether the latest attempt's deadline was extended, judging by the agent's current settings.
func (dec *decision) wasExtended() bool {
	if dec.attempt == nil || dec.Agent.ResponseTimeout == 0 {
		return false
	}
	return dec.attempt.Deadline.Sub(dec.attempt.Started) > deadlineExtension
}

// startTime returns the value for status.startTime. It is the start of the attempt, if that is known, because an agent
// may work for minutes before it responds.
func (dec *decision) startTime() *metav1.Time {
	if dec.record.IsUnsent() || dec.record.JournalInferred {
		return stampTime(dec.Now)
	}

	if dec.record.IsFromBackup() {
		// A restore must not extend any deadline.
		return stampTime(cmp.Or(dec.attempt.Contract.Since, dec.attempt.Started))
	}

	if dec.mayBeReplay() {
		// The task may have been running since the first attempt that can have arrived.
		return stampTime(earliest(dec.attempt.Contract.Since, dec.Now))
	}

	return stampTime(earliest(dec.attempt.Started, dec.Now))
}

// mayBeReplay reports whether the agent would respond to the latest attempt with the task of an earlier one.
func (dec *decision) mayBeReplay() bool {
	resolution := dec.status.Delivery.Resolution
	resentByUser := resolution != nil && resolution.Attempt > dec.retry.EarlierAttempts
	deduplicated := dec.attempt.Started.Before(dec.attempt.Contract.DeduplicatedUntil) && !dec.attempt.Elsewhere

	return dec.record.AttemptsInRetry() > 1 && deduplicated && !resentByUser
}

// taskEndpoint returns the digest of the endpoint that has the task, or "" if the journal doesn't record it.
func (dec *decision) taskEndpoint() string {
	if dec.record.FoundAt != "" || dec.attempt == nil {
		return dec.record.FoundAt
	}
	return dec.attempt.Endpoint
}

// sessionToRecord returns the message's session, or "" if the agent doesn't use sessions.
func (dec *decision) sessionToRecord() string {
	if !dec.Agent.HasSessions {
		return ""
	}
	return dec.record.Session(dec.Related.Targets)
}
