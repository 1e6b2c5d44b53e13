// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// searches is the number of lookups, and pause the time between them. Some agents list a task late.
	searches = 5
	pause    = time.Second
	// cancels is the number of CancelTask calls. A task that is starting may not be cancelable yet.
	cancels = 5
)

// ErrNotTaken says that the agent did not take the message at all, so that there is nothing to judge.
var ErrNotTaken = errors.New("the agent did not take the message")

// Agent is the agent to probe.
type Agent struct {
	Client *agent.Client
	// Lists says that the endpoint's protocol has a listing of tasks.
	Lists bool
	// Timeout bounds each call.
	Timeout time.Duration
}

// Run sends a message twice and collects the evidence, even if it fails. fallbackID is the messageId to use if the
// agent refuses the contextId.
func (a Agent) Run(ctx context.Context, messageID, contextID, fallbackID string) (Evidence, error) {
	e := Evidence{MessageID: messageID, ContextID: contextID, Lists: a.Lists}
	e.First = a.sendCopy(ctx, messageID, contextID)
	if e.First.Outcome == outbox.Refused {
		refused := e.First
		e.ContextRefused, e.MessageID, e.ContextID = &refused, fallbackID, ""
		e.First = a.sendCopy(ctx, fallbackID, "")
	}
	switch e.First.Outcome {
	case outbox.NotSent, outbox.WrongEndpoint, outbox.Refused, outbox.Unauthorized:
		return e, fmt.Errorf("%w: %s", ErrNotTaken, reason(e.First))
	}
	e.Second = a.sendCopy(ctx, e.MessageID, e.ContextID)
	if ids := e.Tasks(); len(ids) > 0 {
		e.Look = a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.GetTask(ctx, ids[0]) })
	}
	if e.Lists {
		e.Found = a.search(ctx, e)
	}
	return e, ctx.Err()
}

func (a Agent) sendCopy(ctx context.Context, messageID, contextID string) outbox.Exchange {
	return a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.SendProbe(ctx, messageID, contextID) })
}

func (a Agent) call(ctx context.Context, f func(context.Context) outbox.Exchange) outbox.Exchange {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return f(ctx)
}

// search repeats the lookup until it finds the message. It uses the task's contextId, which the agent may have chosen.
func (a Agent) search(ctx context.Context, e Evidence) outbox.Exchange {
	q := outbox.Query{MessageID: e.MessageID, ContextID: e.ContextID}
	for _, ex := range []outbox.Exchange{e.Second, e.First} {
		if ex.Task != nil && ex.Task.ContextID != "" {
			q.ContextID = ex.Task.ContextID
		}
	}
	if q.ContextID == "" && len(e.Tasks()) == 0 {
		return outbox.Exchange{}
	}
	for n := 1; ; n++ {
		found := a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.FindTask(ctx, q) })
		if found.Outcome != outbox.Absent || n == searches || !waitBeforeRetry(ctx) {
			return found
		}
	}
}

// Cancel cancels a task of the probe and describes the outcome.
func (a Agent) Cancel(ctx context.Context, id string) string {
	for n := 1; ; n++ {
		ex := a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.CancelTask(ctx, id) })
		switch {
		case ex.Task != nil && ex.Task.State.Terminal():
			return "ended as " + string(ex.Task.State)
		case ex.Outcome == outbox.Absent:
			return "the agent has it no more"
		case ex.Outcome == outbox.Refused:
			return "the agent does not cancel it (" + reason(ex) + "): ask its owner"
		case n == cancels || !waitBeforeRetry(ctx):
			if ex.Outcome == outbox.Accepted {
				return "asked to be canceled, and not ended yet"
			}
			return "can't be canceled now (" + reason(ex) + "): ask its owner"
		}
	}
}

// waitBeforeRetry pauses, and reports false if the context ends first.
func waitBeforeRetry(ctx context.Context) bool {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
