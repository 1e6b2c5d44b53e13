// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file determines whether a ping shows an outage.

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

func (h *pingHistory) hasOutage() bool {
	return h.everPassed && h.lastFailed
}

// RecordPing records a ping, and reports whether the agent has passed it. That means nothing unless it is conclusive.
func (a *Agent) RecordPing(ping wire.Result) (passed, conclusive bool) {
	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	conclusive = a.state.pingHistory.observe(ping)
	return !a.state.pingHistory.lastFailed, conclusive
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

	return a.state.pingHistory.hasOutage()
}
