// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// healthUpdateDelay batches the results of calls into one status update, so that a flapping agent causes few writes.
const healthUpdateDelay = 2 * time.Second

// healthCheckTimeout limits the ping of CheckHealth.
const healthCheckTimeout = 10 * time.Second

// Health is what this process's calls have shown about one generation of a RemoteAgent.
type Health struct {
	// Conditions holds Reachable and Authenticated, once a call has determined them.
	Conditions []metav1.Condition
	// LastResponse is when the agent last responded.
	LastResponse time.Time
	// LastDenial is when the egress policy last denied a connection.
	LastDenial time.Time
	// ListsTasks is false if the agent refused the latest listing of its tasks, and nil before the first listing.
	ListsTasks *bool

	generation int64
}

// Health returns the health of a RemoteAgent's current generation, or the zero value if there was no call yet.
func (p *Pool) Health(ra *v1alpha1.RemoteAgent) Health {
	p.mu.Lock()
	state := p.agents[client.ObjectKeyFromObject(ra)]
	p.mu.Unlock()

	if state == nil || state.uid != ra.UID {
		return Health{}
	}

	state.mu.Lock()
	defer state.mu.Unlock()

	if state.health.generation != ra.Generation {
		return Health{}
	}

	health := state.health
	health.Conditions = slices.Clone(health.Conditions)

	return health
}

// CheckHealth pings a ready agent, and records whether it responds and accepts the credentials. It skips an agent with
// sessions, because the ping would start one.
func (p *Pool) CheckHealth(ctx context.Context, ra *v1alpha1.RemoteAgent) {
	agent, err := p.connectTo(ctx, ra, &v1alpha1.Delegation{})
	if err != nil || agent.Problem != nil || agent.HasSessions {
		return
	}

	caller := agent.Client.With(agentclient.CallOptions{
		RateLimit:    agent.NewCaller(ra.Namespace),
		Confidential: agent.Shared,
	})
	ctx, cancel := caller.WithTimeout(ctx, healthCheckTimeout)
	defer cancel()

	ping := caller.Ping(ctx)
	agent.RecordHealth(wire.Ping, ping)
	agent.RecordPing(ping)
}

// IsUnreachable reports whether the latest call to the agent got no response.
func (a *Agent) IsUnreachable() bool {
	if a.state == nil {
		return false
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	return meta.IsStatusConditionFalse(a.state.health.Conditions, v1alpha1.ConditionReachable)
}

// RecordHealth records whether a call reached the agent and was authenticated, and enqueues the RemoteAgent.
func (a *Agent) RecordHealth(operation wire.Operation, result wire.Result) {
	defer a.pool.EnqueueAgent(a.state.name, healthUpdateDelay)

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	if a.generation < a.state.health.generation {
		return // the call may have gone to a previous address
	}
	if a.generation > a.state.health.generation {
		a.state.health = Health{generation: a.generation}
	}

	a.state.health.observe(operation, result, a.pool.Clock.Now())
}

func (h *Health) observe(operation wire.Operation, result wire.Result, now time.Time) {
	writer := conditions.Writer{Conditions: &h.Conditions, Generation: h.generation, Now: now}

	switch {
	case result.IsUnreachable():
		writer.Set(v1alpha1.ConditionReachable, metav1.ConditionFalse, v1alpha1.ReasonAgentUnreachable,
			unreachableMessage(operation, result))
		if result.Code == wire.CodeEgressDenied {
			h.LastDenial = now
		}

	case result.Outcome == wire.Accepted, result.Outcome == wire.Absent:
		h.markReachable(writer)
		h.observeListing(operation, result)
		writer.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")

	case result.Outcome == wire.Unauthorized:
		h.markReachable(writer)
		writer.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, v1alpha1.ReasonAuthenticationFailed,
			"the agent doesn't accept the operator's credentials. Correct spec.authentication or its Secret")

	case result.IsErrorResponse(), result.Code == wire.CodeTooManyRequests:
		h.markReachable(writer)
		h.observeListing(operation, result)
	}
}

// unreachableMessage omits the agent's own words, which may be about another namespace's message. The detail of a proxy
// failure is the manager's own text, and has the remedy.
func unreachableMessage(operation wire.Operation, result wire.Result) string {
	if result.Code == wire.CodeProxyFailed {
		return fmt.Sprintf("%s failed (%s): %s", operation, result.Code, result.Detail)
	}

	return fmt.Sprintf("%s failed (%s). Check that the agent is running and its URL is correct", operation, result.Code)
}

func (h *Health) markReachable(writer conditions.Writer) {
	h.LastResponse = writer.Now
	writer.Set(v1alpha1.ConditionReachable, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
}

func (h *Health) observeListing(operation wire.Operation, result wire.Result) {
	if operation != wire.ListTasks && operation != wire.ListContext {
		return
	}

	switch {
	case result.Code == wire.CodeLookupUnsupported:
		h.ListsTasks = new(false)
	case result.Outcome == wire.Accepted, result.Outcome == wire.Absent:
		h.ListsTasks = new(true)
	}
}
