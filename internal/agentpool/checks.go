// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file has the checks that precede a message and concern the whole agent, so that Delegations can share them.

// Ping returns the result of a ping that began after Ping was called.
func (a *Agent) Ping(ctx context.Context, options agentclient.CallOptions) wire.Result {
	return a.share(ctx, a.state.pings, func() wire.Result { return a.Client.With(options).Ping(ctx) })
}

// CheckCard returns the result of a read of the card that began after CheckCard was called. The outcome is Absent if
// the card has promised to deduplicate for a.Retention and no longer does, and otherwise Accepted.
func (a *Agent) CheckCard(ctx context.Context, options agentclient.CallOptions) wire.Result {
	return a.share(ctx, a.state.cardChecks, func() wire.Result { return a.readPromise(ctx, options) })
}

// readPromise doesn't verify a signature, because its result can only narrow what discovery has verified.
func (a *Agent) readPromise(ctx context.Context, options agentclient.CallOptions) wire.Result {
	creds, err := a.pool.Credentials.For(ctx, a.remoteAgent)
	if err != nil {
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeCredentialsUnavailable}
	}

	cardOptions := agentclient.CardOptions{History: &a.state.secrets, RateLimit: options.RateLimit}
	card, err := agentclient.FetchCard(ctx, a.pool.Network(a.remoteAgent, creds.TLS), a.remoteAgent, creds, cardOptions)
	if err != nil {
		// Otherwise each new job would wait for a card that is unavailable.
		a.state.recordStore(a.StoreID, a.pool.Clock.Now())
		return agentclient.ClassifyCardError(ctx, err)
	}
	a.state.recordStore(card.Status.StoreID, a.pool.Clock.Now())

	result := wire.Result{Outcome: wire.Accepted, StoreID: card.Status.StoreID, ReportsAllWork: card.Status.ReportsAllWork}
	if a.PromisedByCard && card.Retention < a.Retention {
		result.Outcome = wire.Absent
	}
	return result
}

// storeIsRecentFor is how long a read of the card shows which store a new message will reach.
const storeIsRecentFor = time.Minute

// storeRead is the latest read of the store's id. It is zero if the agent may have restarted since.
type storeRead struct {
	id string
	at time.Time
}

// RecordStore notes the store that an agent's card has just named. The id is empty if it names none.
func (p *Pool) RecordStore(ra *v1alpha1.RemoteAgent, id string) {
	p.ensureState(ra).recordStore(id, p.Clock.Now())
}

func (s *agentState) recordStore(id string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.store = storeRead{id: id, at: now}
}

// MayHaveOtherStore reports whether a.StoreID is set, but no recent read of the card confirms it.
func (a *Agent) MayHaveOtherStore() bool {
	if a.StoreID == "" || a.state == nil {
		return false
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	read := a.state.store
	return read.id != a.StoreID || a.pool.Clock.Now().Sub(read.at) > storeIsRecentFor
}

// sharedCheck holds the latest result of a check, and doubles as a lock: whoever has received from it may run the next.
type sharedCheck chan checkResult

type checkResult struct {
	wire.Result
	client *agentclient.Client
	began  time.Time
}

func newSharedCheck() sharedCheck {
	check := make(sharedCheck, 1)
	check <- checkResult{}

	return check
}

// share returns the result of run, or that of another caller's run which began in the meantime.
func (a *Agent) share(ctx context.Context, check sharedCheck, run func() wire.Result) wire.Result {
	requested := a.pool.Clock.Now()

	var latest checkResult
	select {
	case latest = <-check:
	case <-ctx.Done():
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeTimeout}
	}
	defer func() { check <- latest }()

	reusable := latest.client == a.Client && latest.began.After(requested)
	if !reusable {
		began := a.pool.Clock.Now()
		latest = checkResult{Result: run(), client: a.Client, began: began}
	}

	return latest.Result
}
