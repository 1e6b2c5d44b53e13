// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps a Delegation's calls within the agent's rate limit.
//
// The first call of a reconcile may have a long wait, so it is queued without a worker. Further calls block and go
// first. If they ended the reconcile too, the ping before a message would be outdated whenever the message's turn came.

// acquireRateToken takes the token for the first request of a call that has its slot. If the call has to wait, it
// returns a *queuedError.
func (r *Reconciler) acquireRateToken(rc *reconciliation, priority fair.Priority, until time.Time) error {
	caller := rc.rateLimit()

	if rc.permits.hasCalled {
		if err := caller.Acquire(rc.managerCtx, fair.ForFollowUp); err != nil {
			return errShutdown
		}
		return nil
	}

	if pause := caller.RemainingPause(); pause > 0 && priority != fair.ForCancel {
		return rc.waitOutPause(r.Clock.Now().Add(pause), until)
	}

	name := rc.name // the queue must not keep rc in memory
	acquired := caller.TryAcquire(priority, func() { r.Budgets.Wake(name) })
	if acquired {
		return nil
	}

	// The Delegation keeps its slot, or it might never have both at once. The next reconcile builds the message again.
	rc.permits.shrinkSlot(0)
	rc.permits.waitsFor = ratePermit

	if !caller.HasDeclaredLimit() {
		return &queuedError{limit: record.LimitSlowdown, until: until}
	}
	return &queuedError{limit: record.LimitRequestsPerMinute, until: until}
}

// requireNoMessagePause returns a *queuedError if a message is likely to be refused with a 503, which would make it
// Unknown. It lets a message pass that can be replayed, or that would miss its deadline. A reply passes too, because
// its question may time out at the agent.
func (r *Reconciler) requireNoMessagePause(rc *reconciliation, call outbox.Call) error {
	if call.Operation != wire.SendMessage || rc.agent.Deduplicates || rc.delegation.Spec.Continues != nil {
		return nil
	}

	pause := rc.rateLimit().RemainingJobPause()
	pauseEnd := r.Clock.Now().Add(pause)
	missesDeadline := !call.Until.IsZero() && call.Until.Before(pauseEnd)
	if pause == 0 || missesDeadline {
		return nil
	}

	return rc.waitOutPause(pauseEnd, call.Until)
}

// waitOutPause ends a reconcile whose call has to wait for the end of a pause. It leaves the slot to others.
func (rc *reconciliation) waitOutPause(pauseEnd, until time.Time) error {
	rc.releaseSlot()
	rc.permits.waitsFor = slotPermit

	if until.IsZero() || pauseEnd.Before(until) {
		return &queuedError{limit: record.LimitPause, until: pauseEnd}
	}

	return &queuedError{limit: record.LimitPause, until: until}
}

// dropNeedlessGap removes the gap of a reply that has just got a 429, if two pings in a row get none. The quota is then
// one of messages, and a gap would only age the check of the question. A single ping may pass because it came late.
func (rc *reconciliation) dropNeedlessGap(ctx context.Context, response *outbox.CallResult) {
	isThrottled := response != nil && response.Code == wire.CodeTooManyRequests
	if !isThrottled || rc.delegation.Spec.Continues == nil || rc.agent.Client == nil {
		return
	}

	rc.withSpareSlot(ctx, func(ctx context.Context) {
		caller := rc.rateLimit()
		agent := rc.agent.Client.With(agentclient.CallOptions{RateLimit: caller})

		gap := caller.Gap
		caller.ResetGap()

		for range 2 {
			if agent.Ping(ctx).Code == wire.CodeTooManyRequests {
				caller.Gap = gap
				return
			}
		}
	})
}

// extendDeletionTimeout gives a deletion back the time by which the rate limit has delayed its first cancel request.
// Otherwise a bulk delete would orphan the tasks at the end of the queue. A wait behind calls that hang leaves tokens
// unused, and isn't given back.
func (rc *reconciliation) extendDeletionTimeout(now time.Time) {
	queued := rc.state.deletionQueued
	if queued.IsZero() {
		return
	}
	rc.state.deletionQueued = time.Time{}

	// Repeated requests to an agent that is down would otherwise keep extending each other's timeouts.
	cancel := outbox.CallKey{Operation: wire.CancelTask, TaskID: rc.delegation.Status.TaskID}
	if rc.state.Calls[cancel] != nil {
		return
	}

	if rc.agent.Client != nil && rc.rateLimit().IsExhausted() {
		rc.state.DeletionSeen = rc.state.DeletionSeen.Add(now.Sub(queued))
	}
}

// rateLimit returns the caller through which the Delegation's requests count against its agent's rate limit.
func (rc *reconciliation) rateLimit() *ratelimit.Caller {
	state := rc.state
	if state.rateLimit == nil || state.rateLimitAgent != rc.agent.UID {
		state.releaseRateToken()
		state.rateLimit = rc.agent.NewCaller(rc.name.Namespace)
		state.rateLimit.Gap = state.requestGap
		state.rateLimitAgent = rc.agent.UID
	}

	return state.rateLimit
}

// releaseRateToken returns an unspent token, or leaves the queue for one.
func (s *delegationState) releaseRateToken() {
	if s.rateLimit == nil {
		return
	}

	s.requestGap = s.rateLimit.Gap
	s.rateLimit.Release()
	s.rateLimit = nil
}
