// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/breaker"
)

// This file keeps an agent's circuit breakers, and determines what a ping means for them.

// ensureBreaker returns the breaker of a namespace. Each namespace has its own, so that the bad messages of one tenant
// don't hold back another. A new generation of the RemoteAgent closes them all, because it may have fixed the cause.
func (s *agentState) ensureBreaker(namespace string, generation int64) *breaker.Breaker {
	s.mu.Lock()
	defer s.mu.Unlock()

	if generation > s.breakersGeneration {
		s.breakersGeneration = generation
		for _, b := range s.breakers {
			b.Reset()
		}
	}

	if s.breakers == nil {
		s.breakers = map[string]*breaker.Breaker{}
	}
	if s.breakers[namespace] == nil {
		s.breakers[namespace] = &breaker.Breaker{}
	}

	return s.breakers[namespace]
}

// pingHistory tells an outage from an agent that always fails its pings. LiteLLM responds with 500 both for an agent
// that is down and for some that are healthy.
type pingHistory struct {
	// toleratedStatus is the 5xx status with which the agent responds to pings while it is healthy, or zero.
	toleratedStatus int
	everPassed      bool
	lastFailed      bool
}

// observe records a ping, and reports whether it is conclusive. One without a response holds its job back by itself,
// and a 401 or a 429 may come from a gateway.
func (h *pingHistory) observe(ping wire.Result) (conclusive bool) {
	answered := ping.Outcome == wire.Absent || ping.Outcome == wire.Accepted
	if !answered && !ping.IsErrorResponse() {
		return false
	}

	if ping.IsServerError() {
		h.lastFailed = ping.HTTPStatus != h.toleratedStatus
	} else {
		*h = pingHistory{everPassed: true}
	}

	return true
}

// RecordPing passes the result of a ping to the breaker.
func (a *Agent) RecordPing(ping wire.Result) {
	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	conclusive := a.state.pingHistory.observe(ping)
	if !conclusive || a.Breaker == nil {
		return
	}

	if a.state.pingHistory.lastFailed {
		a.Breaker.RecordFailedPing()
	} else {
		a.Breaker.RecordPassedPing()
	}
}

// ToleratePing records that the agent has accepted a job right after this ping, so its status doesn't mean an outage.
func (a *Agent) ToleratePing(ping wire.Result) {
	if !ping.IsServerError() || !ping.IsErrorResponse() {
		return
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	a.state.pingHistory = pingHistory{toleratedStatus: ping.HTTPStatus}
}

// HasOutage reports whether the latest ping got a server error, although earlier ones didn't.
func (a *Agent) HasOutage() bool {
	if a.state == nil {
		return false
	}

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	return a.state.pingHistory.everPassed && a.state.pingHistory.lastFailed
}
