// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// maxBindTime is how long the proxy retries recording an outcome while the table is unavailable.
const maxBindTime = 5 * time.Minute

// retryBackoff paces repeated lookups and table writes.
var retryBackoff = backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Second}

// send handles a message, which may be an original or a duplicate.
func (c *call) send(ctx context.Context) (_ *response, err error) {
	start := time.Now()
	defer func() { c.metrics.observeSend(c.result, err, time.Since(start)-c.upstreamTime) }()

	principal, err := c.authenticate()
	if err != nil {
		return nil, err
	}

	digest, err := c.computeDigest()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errParams, err)
	}

	c.key, err = c.messageKey(ctx, principal)
	if err != nil {
		return nil, err
	}

	ticket, outcome, err := c.Table.Claim(ctx, c.key, digest)
	if err != nil {
		return nil, c.claimError(err)
	}
	if ticket == nil {
		c.result = resultReplay
		return c.replay(ctx, outcome)
	}

	c.ticket = ticket
	c.metrics.inProgress.Inc()
	defer c.metrics.inProgress.Dec()
	defer c.releaseTicket()

	if ticket.IsTakeover() {
		return c.recoverAbandoned(ctx)
	}
	return c.forward(ctx)
}

// authenticate returns the sender's principal. Its errors are safe to show to the client.
func (c *call) authenticate() (string, error) {
	principal, err := c.Principal(c.in)
	if err != nil {
		c.log().Info("Rejected an unauthenticated message", "error", err)
		if errors.Is(err, ErrExpiringCredential) {
			return "", fmt.Errorf("%w: %w", errPrincipal, err)
		}
		return "", errPrincipal
	}

	return principal, nil
}

// computeDigest hashes the message's content and then frees it, because it is as large as the request.
func (c *call) computeDigest() (string, error) {
	release := c.memory.acquireParser(len(c.content))
	defer release()

	content := []byte(c.content)
	c.content = ""
	return dedup.DigestJSON(content)
}

// claimError translates an error from Table.Claim for the client.
func (c *call) claimError(err error) error {
	switch {
	case errors.Is(err, dedup.ErrMismatch):
		return errMismatch
	case errors.Is(err, dedup.ErrInProgress):
		return errInProgress
	default:
		c.log().Error("The deduplication table failed", "error", err)
		return errStore
	}
}

func (c *call) releaseTicket() {
	if !c.bindPending {
		c.ticket.EndLease()
	}
}

// bind records the outcome. If the table is unavailable, it retries in the background and reports success, so that the
// client still gets its response.
func (c *call) bind(ctx context.Context, outcome dedup.Outcome) error {
	c.inDoubtSince.Remove(c.key)

	// A direct message can name a task that is still running.
	c.drain.track(cmp.Or(string(outcome.TaskID), gjson.GetBytes(outcome.Message, "taskId").Str))

	err := c.ticket.Bind(ctx, outcome)
	switch {
	case errors.Is(err, dedup.ErrBound):
		c.log().Error("The agent created two tasks for one message; keeping the first", "second", outcome.TaskID)
		c.metrics.duplicates.Inc()
		return errInProgress
	case errors.Is(err, dedup.ErrNoRow):
		c.log().Error("The outcome arrived after its row expired; increase --retention")
	case err != nil:
		c.bindPending = true
		c.pendingBinds.Go(func() { c.retryBind(ctx, outcome) })
	}

	return nil
}

// retryBind holds the lease while it retries, because only this process knows the outcome.
func (c *call) retryBind(ctx context.Context, outcome dedup.Outcome) {
	defer c.ticket.EndLease()

	start := time.Now()
	for failures := 1; ; failures++ {
		shutdownErr := c.sleep(retryBackoff.AfterFailures(failures))
		lastAttempt := shutdownErr != nil || time.Since(start) > maxBindTime

		err := c.ticket.Bind(ctx, outcome)
		if err == nil {
			return
		}

		permanent := errors.Is(err, dedup.ErrBound) || errors.Is(err, dedup.ErrNoRow)
		if permanent || lastAttempt {
			c.log().Error("Can't record the outcome of a message", "taskId", outcome.TaskID, "error", err)
			return
		}
	}
}
