// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// contactDelay batches the results of calls into one status update, so that an agent that fails every other call causes
// few writes.
const contactDelay = 2 * time.Second

// Health is what this process's calls have shown of one generation of a RemoteAgent.
type Health struct {
	// Conditions are Reachable and Authenticated, as far as a call has shown them.
	Conditions []metav1.Condition
	// LastResponse is when the agent last responded, and LastDenial when the egress policy last denied a connection.
	LastResponse, LastDenial time.Time
	// ListsTasks says whether the agent listed its tasks for the latest lookup, or refused; nil if no lookup has shown it.
	ListsTasks *bool

	generation int64
}

// Health returns what calls have shown of the RemoteAgent's present spec; the zero Contact if there were none.
func (p *Pool) Health(ra *v1alpha1.RemoteAgent) Health {
	p.mu.Lock()
	s := p.agents[client.ObjectKeyFromObject(ra)]
	p.mu.Unlock()
	if s == nil || s.uid != ra.UID {
		return Health{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.contact.generation != ra.Generation {
		return Health{}
	}
	c := s.contact
	c.Conditions = slices.Clone(c.Conditions)
	return c
}

// CheckHealth pings an agent that is configured, and records whether it responds and accepts the credentials. It
// leaves out an agent with sessions, because a call would start a session.
func (p *Pool) CheckHealth(ctx context.Context, ra *v1alpha1.RemoteAgent) {
	a, err := p.connectTo(ctx, ra, &v1alpha1.Delegation{})
	if err != nil || a.Problem != nil || a.HasSessions {
		return
	}
	a.pool = p
	a.RecordHealth(wire.Ping, a.Client.Ping(ctx))
}

// RecordHealth records whether a call reached the agent and was authenticated, and enqueues the RemoteAgent.
func (a *Agent) RecordHealth(operation wire.Operation, result wire.Result) {
	defer a.pool.EnqueueAgent(a.state.name, contactDelay)
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	c := &a.state.contact
	if c.generation < a.generation {
		*c = Health{generation: a.generation}
	}
	w := conditions.Writer{Conditions: &c.Conditions, Generation: c.generation, Now: a.pool.Clock.Now()}
	switch {
	case c.generation != a.generation: // the call went to an earlier address
	case result.Code == wire.CodeProxyFailed: // the detail is the manager's own text, with the remedy
		w.Set(v1alpha1.ConditionReachable, metav1.ConditionFalse, v1alpha1.ReasonAgentUnreachable,
			fmt.Sprintf("%s failed (%s): %s", operation, result.Code, result.Detail))
	case result.IsUnreachable():
		// The agent's own words are left out, since they may be about another namespace's message.
		w.Set(v1alpha1.ConditionReachable, metav1.ConditionFalse, v1alpha1.ReasonAgentUnreachable, fmt.Sprintf(
			"%s failed (%s). Check that the agent runs, and that its URL is right", operation, result.Code))
		if result.Code == wire.CodeEgressDenied {
			c.LastDenial = w.Now
		}
	case result.Outcome == wire.Unauthorized:
		c.recordResponse(w)
		w.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, v1alpha1.ReasonAuthenticationFailed,
			"the agent doesn't accept the operator's credentials. Correct spec.authentication or its Secret")
	case result.Outcome == wire.Accepted, result.Outcome == wire.Absent:
		c.recordResponse(w)
		c.recordListing(operation, result)
		w.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
	case result.IsErrorResponse(), result.Code == wire.CodeTooManyRequests:
		c.recordResponse(w)
		c.recordListing(operation, result)
	}
}

func (c *Health) recordListing(operation wire.Operation, result wire.Result) {
	switch {
	case operation != wire.ListTasks && operation != wire.ListContext:
	case result.Code == wire.CodeLookupUnsupported:
		c.ListsTasks = new(false)
	case result.Outcome == wire.Accepted, result.Outcome == wire.Absent:
		c.ListsTasks = new(true)
	}
}

func (c *Health) recordResponse(w conditions.Writer) {
	c.LastResponse = w.Now
	w.Set(v1alpha1.ConditionReachable, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
}
