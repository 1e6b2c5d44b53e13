// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Profile is what a RemoteAgent promises and allows.
type Profile struct {
	// Endpoint is the digest of the endpoint in use, and Version its protocol version.
	Endpoint, Version string
	// Deduplicates says that the agent promised to deduplicate by messageId, for Retention after the first attempt.
	Deduplicates bool
	Retention    time.Duration
	// Lookup says what it proves if ListTasks doesn't show a message. The promise holds from Settle after the attempt's
	// deadline until LookupRetention after the first attempt.
	Lookup                            v1alpha1.LookupMode
	ConsistencyDelay, LookupRetention time.Duration
	// AttemptTimeout bounds one attempt.
	AttemptTimeout time.Duration
	// Credentials is the version of the credentials in use; empty without any. Identity says where they come from.
	Credentials string
	Identity    Identity
	// Caller is the digest of the references to the credentials; empty without any. A rotated Secret doesn't change it.
	Caller string
	// ChoosesContextIDs says that the agent, not the operator, chooses contextIds.
	ChoosesContextIDs bool
	// MaxActiveTasks limits the running tasks; 0 for no limit. IsSuspended says that no task may start.
	MaxActiveTasks int32
	IsSuspended    bool
	// HasSessions says that each call carries a session in a header.
	HasSessions bool
	// PreventsSelfApproval says that a reply needs another author than its job.
	PreventsSelfApproval bool
	// IsShared says that Delegations of several namespaces may use the agent. To the agent they are one caller.
	IsShared bool
}

// Identity says where a RemoteAgent's credentials come from: a Secret, or a ServiceAccount and the audience of its
// tokens. It is empty for an agent that is called without credentials.
type Identity struct {
	// SecretCommand ends a sentence that asks to correct the Secret, with the command.
	SecretCommand            string
	ServiceAccount, Audience string
	// IsFederated says that a token endpoint gets the ServiceAccount's token, and the agent an access token.
	IsFederated bool
}

// Operation is an A2A operation that the operator calls (A2A 1.0, section 3.1).
type Operation string

// The operations.
const (
	SendMessage Operation = "SendMessage"
	ListTasks   Operation = "ListTasks"
	GetTask     Operation = "GetTask"
	CancelTask  Operation = "CancelTask"
	// SearchTask isn't an operation of A2A. It is a GetTask whose outcome is Absent unless the task's history has the
	// message that the Query names.
	SearchTask Operation = "SearchTask"
	// ListContext isn't an operation of A2A. It is a ListTasks whose outcome is Absent unless the Query's context has an
	// unfinished task. The result's Others has the id of that task.
	ListContext Operation = "ListContext"
	// Ping isn't an operation of A2A. It is a GetTask for a task that doesn't exist, and shows whether the agent is up.
	Ping Operation = "Ping"
)
