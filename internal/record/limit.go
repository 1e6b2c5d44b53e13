// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

// Limit names a limit for which a message can wait. Flow control reports it, and the status quotes it.
// docs/troubleshooting.md has a remedy for each value.
type Limit string

const (
	// LimitMaxInFlight is the RemoteAgent's limit on the messages that await its response.
	LimitMaxInFlight Limit = "maxInFlight"
	// LimitRequestsPerMinute is the RemoteAgent's rate limit.
	LimitRequestsPerMinute Limit = "requestsPerMinute"
	// LimitSlowdown is the rate that the operator keeps to after a 429 or a 503, if no limit is declared.
	LimitSlowdown Limit = "slowdown after a 429 or 503"
	// LimitPause is the pause after the agent has responded with 429 or 503, or is restarting.
	LimitPause Limit = "pause requested by the agent"
	// LimitAgentCalls is the limit on an agent's concurrent calls other than messages.
	LimitAgentCalls Limit = "calls per agent"
	// LimitNamespaceCalls is the limit on a namespace's concurrent calls to all agents.
	LimitNamespaceCalls Limit = "calls per namespace"
	// LimitNamespaceSends is the limit on a namespace's messages that await a response.
	LimitNamespaceSends Limit = "messages per namespace"
	// LimitManagerSends is the limit on the messages of all namespaces that await a response.
	LimitManagerSends Limit = "messages per manager"
	// LimitMessageMemory stands for the budgets for large messages: per namespace, per agent and in total.
	LimitMessageMemory Limit = "memory for large messages"
)

// The states of an agent that hold up its queue, because the jobs at the front keep their places.
const (
	// LimitOutage means that the latest call to the agent got no response.
	LimitOutage Limit = "outage"
	// LimitRestart means that a draining proxy has just refused a message.
	LimitRestart Limit = "restart"
)

// IsDowntime reports whether the limit is an outage or a restart.
func (l Limit) IsDowntime() bool {
	return l == LimitOutage || l == LimitRestart
}
