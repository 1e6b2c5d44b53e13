// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Profile holds the guarantees and the settings of a RemoteAgent.
type Profile struct {
	// Endpoint is the digest of the endpoint in use.
	Endpoint string
	// Version is the protocol version of that endpoint.
	Version string

	// Deduplicates is true if the agent deduplicates by messageId.
	Deduplicates bool
	// Retention is how long after the first attempt the agent deduplicates.
	Retention time.Duration
	// PromisedByCard is true if Deduplicates comes from an earlier read of the agent's card, rather than from the spec.
	PromisedByCard bool
	// HasCard is true if the RemoteAgent names a card, whether or not that can be read.
	HasCard bool
	// StoreID is the store that the card named at the last discovery, if any.
	StoreID string

	// Lookup specifies what it proves if ListTasks doesn't show a message.
	Lookup v1alpha1.LookupMode
	// LacksListTasks is true if the endpoint's protocol version has no ListTasks. Lookup is then None, whatever the
	// contract specifies.
	LacksListTasks bool
	// ConsistencyDelay is how long after an attempt's deadline the Lookup guarantee starts to hold.
	ConsistencyDelay time.Duration
	// LookupRetention is how long after the first attempt the Lookup guarantee ends.
	LookupRetention time.Duration

	// AttemptTimeout is the time from the start of an attempt to its first deadline.
	AttemptTimeout time.Duration
	// ResponseTimeout is how long a message that was written completely awaits its response. Zero means that the wait
	// ends at the attempt's first deadline.
	ResponseTimeout time.Duration

	// Credentials is the version of the credentials in use, if any.
	Credentials string
	// Identity is the source of the credentials.
	Identity Identity
	// Caller is the digest of the references to the credentials, if any. Rotating a Secret doesn't change it.
	Caller string

	// ReportsAllWork is true if the agent does no work outside the calls that its tasks' histories show.
	ReportsAllWork bool
	// LeavesWorkToCard is true if the spec leaves ReportsAllWork to the agent's card.
	LeavesWorkToCard bool
	// ChoosesContextIDs is true if the agent, rather than the operator, chooses contextIds.
	ChoosesContextIDs bool
	// Suspended is true if no task may start.
	Suspended bool
	// HasSessions is true if each call carries a session header.
	HasSessions bool
	// PreventsSelfApproval is true if a reply and its job must have different authors.
	PreventsSelfApproval bool
	// Shared is true if Delegations in several namespaces may use the agent, which sees them as one caller.
	Shared bool
}

// Identity is the source of a RemoteAgent's credentials: a Secret or a ServiceAccount. It is empty for an agent that is
// called without credentials.
type Identity struct {
	// Secret is the name of the Secret that holds the credentials.
	Secret string
	// ServiceAccount is the ServiceAccount whose tokens are used.
	ServiceAccount string
	// Audience is the audience of those tokens.
	Audience string
	// Federated is true if a token endpoint exchanges the ServiceAccount token for the agent's access token.
	Federated bool
}

// Operation is a kind of call that the operator makes to an agent.
type Operation string

// Operations that A2A defines (A2A 1.0, section 3.1).
const (
	SendMessage Operation = "SendMessage"
	ListTasks   Operation = "ListTasks"
	GetTask     Operation = "GetTask"
	CancelTask  Operation = "CancelTask"
)

// Operations that the operator builds on those of A2A.
const (
	// SearchTask is a GetTask whose outcome is Absent unless the task's history has the Query's message.
	SearchTask Operation = "SearchTask"
	// ListContext is a ListTasks whose outcome is Absent unless the Query's context has an unfinished task.
	// Result.OtherTaskIDs holds the id of that task.
	ListContext Operation = "ListContext"
	// Ping is a GetTask for a task that doesn't exist. It shows whether the agent is up.
	Ping Operation = "Ping"
	// CheckCard is a read of the agent's card whose outcome is Absent if the card has withdrawn its promise to
	// deduplicate. Result.StoreID holds the store that it names.
	CheckCard Operation = "CheckCard"
)
