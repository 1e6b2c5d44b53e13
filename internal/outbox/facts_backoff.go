// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file computes the delay before an attempt or a call is repeated.

const (
	// maxBackoff keeps the longest delay below 30 seconds, even with jitter and rounding to seconds.
	maxBackoff = 24 * time.Second
	// maxRetryAfter caps the delay that an agent can request with Retry-After.
	maxRetryAfter = 15 * time.Minute
)

var (
	// attemptBackoff applies to a message that didn't reach the agent.
	attemptBackoff = backoff.Policy{Min: time.Second, Max: maxBackoff}
	// inDoubtBackoff applies to a message that may have reached the agent.
	inDoubtBackoff = backoff.Policy{Min: 2 * time.Second, Max: maxBackoff}
	// authBackoff is longer, because only the user can fix rejected credentials. Updating the Secret ends it early.
	authBackoff = backoff.Policy{Min: 15 * time.Second, Max: 5 * time.Minute}
	// callBackoff applies to lookups and other calls that are safe to repeat.
	callBackoff = backoff.Policy{Min: time.Second, Max: maxBackoff}
)

// backoff returns the delay after the latest attempt.
func (dec *decision) backoff(policy backoff.Policy) time.Duration {
	delay := policy.AfterFailures(int(dec.record.AttemptsInRetry()))
	return backoff.Jitter(delay, fmt.Sprintf("%s/%d", dec.envelope.MessageID, dec.attempt.Number))
}
