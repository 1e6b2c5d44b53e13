// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// Call is what is known about one call of a tool, whichever framework has reported it.
type Call struct {
	CallKey
	Role  CallRole
	Stage CallStage
	// ReadOnly is true if the agent vouches that the call changes nothing.
	ReadOnly bool

	// Result is the JSON value that the tool has returned, without the framework's wrappers. It is nil until then.
	Result []byte
	// Blocks is the JSON list of content blocks whose text is Result, if the framework has reported one.
	Blocks []byte
	// Error is true if the framework or MCP reports an error, or if Result is in the framework's own words.
	Error bool
	// Placeholder is true if Result only stands in for that of a call that waits for a sign-in.
	Placeholder bool

	// Turn is the number of user messages before the call's latest report, and FirstTurn before its first.
	Turn, FirstTurn int
	// Round counts the model's steps. Parallel calls share a round, since their order means nothing.
	Round int
	// LastRound is the current round at the call's latest report. It is later than Round for the call of a sub-agent.
	LastRound int
	// AskedForApproval is true if the framework has asked for the call's approval, and so reports a refusal itself.
	AskedForApproval bool
	// Guarded is true if the framework has withheld the call for that approval, so that it returns only if it has run. A
	// tool that asks by itself also returns after a rejection.
	Guarded bool

	// Arguments is the JSON of the call's arguments. They can be large and private, so only a transcript has them.
	Arguments []byte
	// Position is the number of a transcript's texts before the call's latest report, and FirstPosition before its first.
	Position, FirstPosition int
}

// CallKey connects the reports of one call.
type CallKey struct {
	// Name is the name of the tool.
	Name string
	// ID is empty if the framework reports none. Some model providers give all calls the same one.
	ID string
}

// CallRole distinguishes the agent's tools from the functions that a framework gives to every model.
type CallRole int

// The roles of a call.
const (
	// RoleTool is a tool of the agent.
	RoleTool CallRole = iota
	// RoleStep is a step such as a hand-over or a structured answer.
	RoleStep
	// RoleQuestion asks the user.
	RoleQuestion
)

// CallStage is how far a call has come. A call counts from its start, because a tool can do its work and then raise an
// exception, or never return.
//
//	started ──────────────────► returned
//	   │                           ▲
//	   └──► awaiting approval ─────┘
//	               └─────────────► rejected
//
// The agent can also withdraw a call that is started or awaits approval as unsent, and may then start it again.
type CallStage int

// The stages of a call.
const (
	CallStarted CallStage = iota
	CallAwaitingApproval
	CallRejected
	CallReturned
	CallUnsent
)

// ToolReport is a framework's report of either a call or its result. Name is empty if it is about no call.
type ToolReport struct {
	// Call is what this report alone says. Result is nil for the report of a call.
	Call
	// SignInFor is set if this is a request to sign in. It is the ID of the call that waits for the credential.
	SignInFor string
}

func (r *ToolReport) size() int {
	return entryOverhead + len(r.Name) + len(r.ID) + len(r.Result) + len(r.Blocks)
}
