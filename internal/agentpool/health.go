// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"net/http"
	"slices"
	"time"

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

// restartShowsFor is how long a draining proxy's refusal counts. It outlasts the backoff of the refused job.
const restartShowsFor = 30 * time.Second

// Health is what this process's calls have shown about one generation of a RemoteAgent.
type Health struct {
	// Conditions holds Reachable and Authenticated, once a call has determined them.
	Conditions []metav1.Condition
	// Failures counts the calls in a row that didn't reach the agent.
	Failures int
	// Suspect is true after a failure that may concern only that call, until the agent responds to another.
	Suspect bool
	// LastResponse is when the agent last responded.
	LastResponse time.Time
	// DiscoveryOutdated is when a call last contradicted discovery: the egress policy denied the endpoint's address, or
	// the card lacked its promise to deduplicate or named another store.
	DiscoveryOutdated time.Time
	// ListsTasks is false if the agent refused the latest listing of its tasks, and nil before the first listing.
	ListsTasks *bool
	// SpeaksProtocol is false if the agent didn't know the method or the version of the latest ping that it responded to.
	// It is nil before the first.
	SpeaksProtocol *bool
	// PassesPings is false if the latest ping got a server error that doesn't count as an outage. It is nil before the
	// first response to a ping.
	PassesPings *bool

	generation int64
	// unreachable is true if the latest call got no response.
	unreachable bool
	// restartingUntil is when the latest refusal of a draining proxy stops counting.
	restartingUntil time.Time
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

// CanPing reports whether CheckHealth may be called for an agent. At an agent with sessions, a ping would start one.
func CanPing(ra *v1alpha1.RemoteAgent) bool {
	return ra.Spec.SessionHeader == "" && ra.DeletionTimestamp == nil
}

// CheckHealth pings a configured agent, and records whether it responds and accepts the credentials.
func (p *Pool) CheckHealth(ctx context.Context, ra *v1alpha1.RemoteAgent) {
	agent, err := p.connectTo(ctx, ra, &v1alpha1.Delegation{})
	if err != nil || agent.Problem != nil {
		return
	}

	caller := agent.Client.With(agentclient.CallOptions{
		RateLimit:    agent.NewCaller(ra.Namespace),
		Confidential: agent.Shared,
	})
	ctx, cancel := caller.WithTimeout(ctx, healthCheckTimeout)
	defer cancel()

	ping := caller.Ping(ctx)
	agent.RecordPing(ping)
	agent.RecordHealth(wire.Ping, ping)
}

// IsUnreachable reports whether the latest call to the agent got no response.
func (a *Agent) IsUnreachable() bool {
	if a.state == nil {
		return false
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	return a.state.health.unreachable
}

// IsRestarting reports whether a draining proxy has just refused a message.
func (a *Agent) IsRestarting() bool {
	if a.state == nil {
		return false
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	return a.pool.Clock.Now().Before(a.state.health.restartingUntil)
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

	// The card may be served by another host, so it says nothing about the health of the endpoint.
	if operation == wire.CheckCard {
		if a.contradictsDiscovery(result) {
			a.state.health.DiscoveryOutdated = a.pool.Clock.Now()
		}
		return
	}

	if suggestsRestart(result) {
		a.state.store = storeRead{}
	}
	a.state.health.observe(operation, result, a.state.pingHistory.hasOutage(), a.pool.Clock.Now())
}

// contradictsDiscovery reports whether a result of CheckCard shows that the RemoteAgent's status is out of date.
func (a *Agent) contradictsDiscovery(check wire.Result) bool {
	namesOtherStore := check.Outcome == wire.Accepted && check.StoreID != a.StoreID
	return check.Outcome == wire.Absent || namesOtherStore
}

func suggestsRestart(result wire.Result) bool {
	return result.IsUnreachable() || result.Code == wire.CodeAgentRestarting
}

// observe records a call. outage is true if the agent's pings show that its server errors mean an outage.
func (h *Health) observe(operation wire.Operation, result wire.Result, outage bool, now time.Time) {
	writer := conditions.Writer{Conditions: &h.Conditions, Generation: h.generation, Now: now}

	switch result.Health() {
	case wire.Down, wire.Misrouted:
		h.unreachable = true
		h.markFailed(writer, operation, v1alpha1.ReasonAgentUnreachable, unreachableMessage(result))
		if result.Code == wire.CodeEgressDenied {
			h.DiscoveryOutdated = now
		}

	case wire.NoCredentials:
		h.markFailed(writer, operation, v1alpha1.ReasonAgentUnreachable,
			"credentials unavailable: the operator can't obtain a token for the agent")

	case wire.Unauthenticated, wire.Forbidden:
		h.observeRefusal(writer, operation, result)

	case wire.Busy:
		h.markReachable(writer)
		if result.Code == wire.CodeAgentRestarting {
			h.restartingUntil = now.Add(restartShowsFor)
		}

	case wire.Up:
		h.observeResponse(writer, operation, result, outage)

	case wire.NoEvidence:
	}
}

func (h *Health) observeResponse(writer conditions.Writer, operation wire.Operation, result wire.Result, outage bool) {
	if outage && result.IsServerError() {
		h.unreachable = false
		h.markFailed(writer, operation, v1alpha1.ReasonAgentFailing,
			"server error: the agent responds with "+wire.DescribeHTTPStatus(result.HTTPStatus))
		return
	}

	h.markReachable(writer)
	h.observeListing(operation, result)
	if operation == wire.Ping {
		h.SpeaksProtocol = new(result.Code != wire.CodeMethodNotFound && result.Code != wire.CodeVersionNotSupported)
		h.PassesPings = new(!result.IsServerError())
	}

	// Some agents respond to every ping with an error. Without a job, nothing else would show that a new token works.
	succeeded := result.Outcome == wire.Accepted || result.Outcome == wire.Absent
	if succeeded || (operation == wire.Ping && result.ErrorReturned) {
		writer.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
	}

	// Only a ping can tell whether a server error means an outage.
	h.Suspect = result.IsServerError() && operation != wire.Ping
}

func (h *Health) observeRefusal(writer conditions.Writer, operation wire.Operation, result wire.Result) {
	if result.ServerResponded() { // the refusal may be the token endpoint's
		h.markReachable(writer)
	}

	// A 403 may concern one message or task. A ping has neither.
	if result.Health() == wire.Forbidden && operation != wire.Ping {
		h.Suspect = true
		return
	}

	writer.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, v1alpha1.ReasonAuthenticationFailed,
		refusalMessage(result.Code))
}

func refusalMessage(code wire.Code) string {
	switch code {
	case wire.CodeNamespaceNotServed:
		return wire.NamespaceNotServed
	case wire.CodeForbidden:
		return "forbidden (403): the agent requires other credentials, or a gateway blocks the request. " +
			"Check spec.authentication and the gateway's rules"
	default:
		return "credentials refused by the agent. Correct spec.authentication or its Secret"
	}
}

func (h *Health) markFailed(
	writer conditions.Writer, operation wire.Operation, reason v1alpha1.Reason, message string,
) {
	h.Failures++
	h.Suspect = true

	// Only pings update the cause. Calls that fail in different ways would each cause a write.
	if h.Failures == 1 || operation == wire.Ping {
		writer.Set(v1alpha1.ConditionReachable, metav1.ConditionFalse, reason, message)
	}
}

func unreachableMessage(result wire.Result) string {
	// The details of these codes are the operator's own words, and include the remedy.
	if result.Code == wire.CodeHeadersTooLarge || result.Code == wire.CodeHTTP2Error {
		return result.Detail
	}

	failure := wire.Cause(result.Code, result.Detail)
	if result.Code == wire.CodeProxyFailed {
		return failure + ": " + result.Detail
	}
	if result.Code == wire.CodeNameNotResolved {
		return failure + ": " + result.Detail + ". " + wire.DNSAdvice
	}
	if result.Code == wire.CodeLoginRedirect {
		return failure + ". Check the credentials in spec.authentication or its Secret"
	}

	if result.HTTPStatus == http.StatusServiceUnavailable {
		return failure + ". Check that the agent is running, or declare its rate limit in spec.delivery.requestsPerMinute"
	}

	return failure + ". Check that the agent is running and its URL is correct"
}

func (h *Health) markReachable(writer conditions.Writer) {
	h.LastResponse = writer.Now
	h.Failures = 0
	h.Suspect = false
	h.unreachable = false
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
