// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// recoverForwarded handles a message that this call has just left in doubt. resp and failure are the agent's response
// and error, and may be nil.
func (c *call) recoverForwarded(ctx context.Context, resp *response, failure *agentError) (*response, error) {
	c.inDoubtSince.Add(c.key, time.Now())

	lookup := wire.Result{Code: wire.CodeLookupUnsupported}
	if c.Lookup != LookupNone {
		lookup, _ = c.lookUpTask(ctx)
	}

	switch {
	case lookup.Outcome == wire.Accepted:
		return c.adoptTask(ctx, lookup.Task.ID)
	case failure != nil && lookup.Code == wire.CodeLookupUnsupported:
		// Without a lookup, this error is all that a retry can ever learn.
		return resp, c.bind(ctx, dedup.Outcome{Error: failure.encode()})
	case resp != nil:
		return resp, nil
	case c.Lookup == LookupNone:
		return nil, errOutcomeUnknown
	default:
		return nil, errInProgress
	}
}

// recoverAbandoned handles a message that an earlier call left in doubt.
//
// An authoritative lookup permits forwarding it again, but only ConsistencyDelay after this call took over the row,
// because the previous holder could have forwarded it until the takeover. The call holds the lease while it waits, so
// that no other replica forwards the message in the meantime.
func (c *call) recoverAbandoned(ctx context.Context) (*response, error) {
	takeover := time.Now()
	inDoubtSince := c.markInDoubt(takeover)

	if c.Lookup == LookupNone {
		return nil, c.leaveInDoubt(errOutcomeUnknown, wire.Result{Code: wire.CodeLookupUnsupported})
	}

	for attempt := 1; ; attempt++ {
		lookupStart := time.Now() // a lookup proves absence only as of its start
		lookup, challenge := c.lookUpTask(ctx)
		provesAbsence := c.Lookup == LookupAuthoritative && !lookup.IsPartial()

		switch {
		case lookup.Outcome == wire.Accepted:
			c.result = resultReplay
			return c.adoptTask(ctx, lookup.Task.ID)
		case challenge != nil:
			return c.relayError(challenge), nil
		case failedPermanently(lookup):
			return nil, c.leaveInDoubt(errOutcomeUnknown, lookup)
		case lookup.Outcome != wire.Absent:
			return nil, c.leaveInDoubt(errInProgress, lookup)
		case provesAbsence && lookupStart.Sub(takeover) >= c.ConsistencyDelay:
			c.log().Info("The agent doesn't have the message; forwarding it again")
			c.metrics.recoveries.WithLabelValues("absent").Inc()
			return c.forward(ctx)
		case !provesAbsence && lookupStart.Sub(inDoubtSince) >= c.ConsistencyDelay:
			return nil, c.leaveInDoubt(errOutcomeUnknown, lookup)
		case c.Lookup != LookupAuthoritative:
			return nil, c.leaveInDoubt(errInProgress, lookup)
		}

		pause := min(retryBackoff.AfterFailures(attempt), c.ConsistencyDelay-time.Since(takeover))
		if err := c.sleep(pause); err != nil {
			return nil, c.leaveInDoubt(errInProgress, lookup)
		}
		c.upstreamTime = time.Since(takeover)
	}
}

func failedPermanently(lookup wire.Result) bool {
	rejected := lookup.Outcome == wire.Refused || lookup.Outcome == wire.Unauthorized
	return rejected || lookup.Code == wire.CodeEndpointNotFound
}

// markInDoubt notes that the message is in doubt, and returns when this process first noted that.
func (c *call) markInDoubt(now time.Time) time.Time {
	cached, _ := c.inDoubtSince.Get(c.key)
	if since, ok := cached.(time.Time); ok {
		return since
	}

	c.inDoubtSince.Add(c.key, now)
	return now
}

// adoptTask records a task that a lookup found, and responds with it.
func (c *call) adoptTask(ctx context.Context, taskID string) (*response, error) {
	c.log().Info("Found the task of an in-doubt message", "taskId", taskID)
	c.metrics.recoveries.WithLabelValues("found").Inc()

	outcome := dedup.Outcome{TaskID: a2a.TaskID(taskID)}
	if err := c.bind(ctx, outcome); err != nil {
		return nil, err
	}

	return c.replay(ctx, outcome)
}

// leaveInDoubt logs and counts an inconclusive recovery, and returns err.
func (c *call) leaveInDoubt(err *proxyError, lookup wire.Result) error {
	c.log().Warn("A message remains in doubt", "response", err.reason, "lookup", lookup.Code)

	result := "later"
	if err.reason == dedup.ReasonOutcomeUnknown {
		result = "unknown"
	}
	c.metrics.recoveries.WithLabelValues(result).Inc()

	return err
}

// lookUpTask searches the agent for the message's task, with the client's credentials. If the agent asks for different
// credentials, challenge is its response.
func (c *call) lookUpTask(ctx context.Context) (lookup wire.Result, challenge *response) {
	client, err := c.newAgentClient(func(resp *response) {
		if resp.isChallenge() {
			challenge = resp
		}
	})
	if err != nil {
		return wire.Result{Outcome: wire.Refused, Code: err.Error()}, nil
	}
	defer client.Close()

	reservation := c.lookupMemory.NewReservation(c.key.Principal, c.key.Principal)
	defer reservation.Release()
	client = client.With(agentclient.CallOptions{Reservation: reservation})

	defer c.observeUpstream("lookup", time.Now())
	if c.taskID != "" {
		lookup = client.FindInTask(ctx, c.taskID, c.messageID)
	} else {
		lookup = client.FindTask(ctx, wire.Query{MessageID: c.messageID, ContextID: c.contextID})
	}

	if len(lookup.OtherTaskIDs) > 0 {
		// The agent may list other senders' tasks, and there is no way to tell which one belongs to this sender.
		return wire.Result{Outcome: wire.Refused, Code: "SeveralTasksHaveMessage"}, nil
	}
	return lookup, challenge
}

// newAgentClient returns a client for read-only calls with the sender's credentials. observe sees each response.
func (c *call) newAgentClient(observe func(*response)) (*agentclient.Client, error) {
	asSender := roundTripFunc(func(r *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(r.Body) // reading from memory can't fail
		resp, err := c.callAgent(r.Context(), r.Method, r.URL.String(), string(body))
		if err != nil {
			return nil, err
		}

		observe(resp)
		return resp.toHTTP(), nil
	})

	return agentclient.New(agentclient.Config{Interface: c.agentInterface(), Transport: asSender})
}

// agentInterface returns the interface to which the message is addressed.
func (c *call) agentInterface() v1alpha1.AgentInterface {
	if c.jsonRPC {
		return v1alpha1.AgentInterface{URL: c.out.URL.String(), Tenant: c.tenant, ProtocolVersion: c.version()}
	}
	return v1alpha1.AgentInterface{URL: c.restURL("", nil), ProtocolBinding: bindingREST}
}
