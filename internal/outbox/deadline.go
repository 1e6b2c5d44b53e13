// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file computes times: the delivery deadline, the backoff between attempts, and when a Wait ends.

var (
	// attemptBackoff is for a message that didn't reach the agent. Even with jitter and rounding to seconds, the longest
	// pause stays below 30 seconds. copyBackoff is for a message that may have reached it.
	attemptBackoff = backoff.Policy{Min: time.Second, Max: maxBackoff}
	copyBackoff    = backoff.Policy{Min: 2 * time.Second, Max: maxBackoff}
	// authBackoff is longer, because a person has to correct rejected credentials. A change of the Secret ends the wait.
	authBackoff = backoff.Policy{Min: 15 * time.Second, Max: 5 * time.Minute}
	// callBackoff is for lookups and other calls that are safe to repeat.
	callBackoff = backoff.Policy{Min: time.Second, Max: maxBackoff}
)

const (
	maxBackoff = 24 * time.Second
	// maxRetryAfter bounds what an agent can ask for with Retry-After.
	maxRetryAfter = 15 * time.Minute
	// maxClockSkew is how far the agent's clock may be behind the operator's.
	maxClockSkew = 5 * time.Minute
)

// deliveryDeadline is when the operator stops trying to deliver the message; zero for never.
func (dec *decision) deliveryDeadline() time.Time {
	if dec.spec.DeliveryDeadline.Duration <= 0 {
		return time.Time{}
	}
	return dec.record.DeliveryStart().Add(dec.spec.DeliveryDeadline.Duration)
}

// hasPassed reports whether a time is now or earlier. The zero time never passes.
func (dec *decision) hasPassed(t time.Time) bool { return hasPassed(t, dec.Now) }

func hasPassed(t, now time.Time) bool { return !t.IsZero() && !now.Before(t) }

// capAtDeadline returns the earlier of t and the delivery deadline. It ignores a zero t and a deadline that has passed.
func (dec *decision) capAtDeadline(t time.Time) time.Time {
	if end := dec.deliveryDeadline(); !dec.hasPassed(end) {
		return earliest(t, end)
	}
	return t
}

// waitForDeadline returns a Wait that ends at the delivery deadline or at spec.notAfter, whichever comes first. A
// blocked message needs a pass then, to become Undelivered.
func (dec *decision) waitForDeadline() Wait {
	end := dec.capAtDeadline(time.Time{})
	if notAfter := dec.notAfter(); notAfter.After(dec.Now) {
		end = earliest(end, notAfter)
	}
	return Wait{Until: end}
}

// limitWait returns the step with an Until that is no later than limit. Steps that don't wait are returned unchanged.
func limitWait(s Step, limit time.Time) Step {
	switch step := s.(type) {
	case Wait:
		step.Until = earliest(step.Until, limit)
		return step
	case Call:
		step.Until = earliest(step.Until, limit)
		return step
	case BuildMessage:
		step.Until = earliest(step.Until, limit)
		return step
	}
	return s
}

// backoff returns the pause after the latest attempt. Its jitter is a hash of the messageId and the attempt, which
// keeps Next deterministic.
func (dec *decision) backoff(p backoff.Policy) time.Duration {
	h := fnv.New32a()
	_, _ = fmt.Fprintf(h, "%s/%d", dec.envelope.MessageID, dec.attempt.Number)
	return backoff.Jitter(p.AfterFailures(int(dec.record.CountAttempts())), float64(h.Sum32()%1024)/1024)
}

// earliest returns the earliest of the times that aren't zero.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// stampTime cuts t to seconds, as the API server does. With a finer time each pass would see a change and write.
func stampTime(t time.Time) *metav1.Time {
	if t.IsZero() {
		return nil
	}
	return &metav1.Time{Time: t.Truncate(time.Second)}
}
