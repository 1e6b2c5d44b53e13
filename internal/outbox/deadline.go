// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file computes times: the delivery deadline, the backoff between attempts, and the end of a Wait. Throughout the
// package, the zero time means never.

const (
	// maxBackoff keeps the longest delay below 30 seconds, even with jitter and rounding to seconds.
	maxBackoff = 24 * time.Second
	// maxRetryAfter caps the delay that an agent can request with Retry-After.
	maxRetryAfter = 15 * time.Minute
	// maxClockSkew is how far the agent's clock may be behind the operator's.
	maxClockSkew = 5 * time.Minute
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

// deliveryDeadline returns when the operator stops trying to deliver the message, or zero if no deadline is running.
func (dec *decision) deliveryDeadline() time.Time {
	if dec.isUnsentJob() && dec.isHeldBySpec() {
		return time.Time{} // the status may not show the pause yet
	}
	return dec.record.DeliveryDeadline()
}

// upcomingDeliveryDeadline returns the delivery deadline, or zero if there is none or it has passed.
func (dec *decision) upcomingDeliveryDeadline() time.Time {
	deadline := dec.deliveryDeadline()
	if dec.hasPassed(deadline) {
		return time.Time{}
	}
	return deadline
}

// capAtDeadline returns the earlier of t and the delivery deadline. It ignores a zero t and a deadline that has passed.
func (dec *decision) capAtDeadline(t time.Time) time.Time {
	return earliest(t, dec.upcomingDeliveryDeadline())
}

// untilDeadline returns a Wait that ends at the delivery deadline or at spec.notAfter, whichever comes first. A blocked
// message must be reconciled at that time to become Undelivered.
func (dec *decision) untilDeadline() Wait {
	until := dec.upcomingDeliveryDeadline()

	notAfter := dec.notAfter()
	if notAfter.After(dec.Now) {
		until = earliest(until, notAfter)
	}

	return Wait{Until: until}
}

// limitWait returns the step with an Until that is no later than limit. Steps that don't wait are returned unchanged.
func limitWait(step Step, limit time.Time) Step {
	switch step := step.(type) {
	case Wait:
		step.Until = earliest(step.Until, limit)
		return step
	case Call:
		step.Until = earliest(step.Until, limit)
		return step
	case BuildMessage:
		step.Until = earliest(step.Until, limit)
		return step
	default:
		return step
	}
}

// backoff returns the delay after the latest attempt.
func (dec *decision) backoff(policy backoff.Policy) time.Duration {
	delay := policy.AfterFailures(int(dec.record.AttemptsInRetry()))
	return backoff.Jitter(delay, fmt.Sprintf("%s/%d", dec.envelope.MessageID, dec.attempt.Number))
}

// hasPassed reports whether t is now or earlier. The zero time never passes.
func (dec *decision) hasPassed(t time.Time) bool {
	return hasPassed(t, dec.Now)
}

func hasPassed(t, now time.Time) bool {
	return !t.IsZero() && !now.Before(t)
}

// earliest returns the earliest non-zero time, or zero if there is none.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}

// stampTime truncates t to seconds, as the API server does. With more precision, every reconcile would see a difference
// and update the status. It returns nil for the zero time.
func stampTime(t time.Time) *metav1.Time {
	if t.IsZero() {
		return nil
	}
	return &metav1.Time{Time: t.Truncate(time.Second)}
}

// stampTimeRoundedUp is like stampTime, but rounds up, so that a delay is never cut short.
func stampTimeRoundedUp(t time.Time) *metav1.Time {
	return stampTime(t.Add(time.Second - time.Nanosecond))
}
