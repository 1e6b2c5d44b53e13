// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"maps"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Outcome is what one exchange with an agent proved, judged by what happened on the wire and not by an error's text.
type Outcome string

// The outcomes.
const (
	// NotSent: the agent certainly did not take the message. Sending it again is safe.
	NotSent Outcome = "NotSent"
	// WrongEndpoint: the request was not acted on, because the RemoteAgent names a wrong URL or version. The same message
	// can be sent once that is corrected.
	WrongEndpoint Outcome = "WrongEndpoint"
	// Accepted: the agent answered with a usable Task or Message.
	Accepted Outcome = "Accepted"
	// Refused: the agent read the request and said no. Asking again brings the same answer.
	Refused Outcome = "Refused"
	// Unauthorized: the agent does not accept the caller. The request was not processed.
	Unauthorized Outcome = "Unauthorized"
	// InProgress: the agent has the message and says to come back with the same one.
	InProgress Outcome = "InProgress"
	// Unresolved: a deduplicating agent had the message before, and does not know what became of it. Sending it again
	// brings the same answer.
	Unresolved Outcome = "Unresolved"
	// Ambiguous: nothing is proved. The agent may have acted on the request.
	Ambiguous Outcome = "Ambiguous"
	// Absent: the agent answered a question about a task and does not have it. Only a lookup or a GetTask brings it.
	Absent Outcome = "Absent"
)

// Exchange is the result of one request to an agent, or of one lookup made of several.
type Exchange struct {
	// Outcome is what it proved.
	Outcome Outcome
	// Code names the cause; empty when Accepted.
	Code Code
	// Detail is for people: one line without control characters, credentials or payload, at most 1 KiB.
	Detail string
	// RetryAfter is how long the agent asked to be left alone (RFC 9110, section 10.2.3); 0 where it did not.
	RetryAfter time.Duration
	// Task is the agent's task, where it answered with one. For a message that was refused it is the task that the message
	// was to continue.
	Task *Task
	// Others are further tasks that the agent made of the same message.
	Others []string
	// Response is the text of the agent's direct Message, if it made no task. ResponseParts are all parts of it.
	Response      *string
	ResponseParts []ArtifactPart
}

// Task is a snapshot of an agent's task.
type Task struct {
	ID        string
	ContextID string
	State     v1alpha1.TaskState
	// Timestamp is the agent's time of the state; zero where it gave none.
	Timestamp time.Time
	// Message is the text that came with the state. MessageParts are all parts of it, complete.
	Message      string
	MessageParts []ArtifactPart
	// MessageID is the agent's id of that message; empty if it gave none.
	MessageID string
	// ResultMetadata is a JSON file with the metadata and descriptions of the message, the artifacts and their parts; nil
	// without any. A question is the same if only they differ.
	ResultMetadata []ArtifactPart
	// Metadata of the task, as compact JSON; nil without any.
	Metadata []byte
	// History holds the messageIds of the task's history that the agent showed. Cited are those in it that name another
	// task as theirs: this one did not come of them.
	History []string
	Cited   []string
	// UserMessages are the messages of History that clients have sent, in order and each once.
	UserMessages []UserMessage
	// Artifacts are the task's results.
	Artifacts []Artifact
	// MoreArtifacts is the least number of further artifacts, which were not read.
	MoreArtifacts int
}

// UserMessage is what a task's history shows of a message that a client has sent.
type UserMessage struct {
	ID string
	// Content and Author are empty as far as the agent doesn't show them.
	Content Content
	Author  string
}

// Content has digests of what a message says. A member is empty if it isn't known.
type Content struct {
	// Message is the digest of spec.message, and Inputs that of its valueFrom parts except Secrets. The message carries
	// both in its metadata.
	Message, Inputs string
	// Text is the digest of the text parts, for agents that drop metadata.
	Text string
}

// Artifact is one result of a task.
type Artifact struct {
	ID   string
	Name string
	// Parts are its contents in order.
	Parts []ArtifactPart
	// Incomplete says that there are more parts, of which nothing is known.
	Incomplete bool
}

// ArtifactPart is one piece of an artifact: content or the URL of it.
type ArtifactPart struct {
	MediaType string
	Filename  string
	// Text tells text and JSON from binary content.
	Text    bool
	Content []byte
	URL     string
}

// Query says which message a lookup searches for.
type Query struct {
	MessageID string
	// ContextID narrows the search to one conversation, After to tasks that changed since; either may be missing.
	ContextID string
	After     time.Time
}

// Operation is an A2A operation that the operator calls (A2A 1.0, section 3.1).
type Operation string

// The operations.
const (
	SendMessage Operation = "SendMessage"
	ListTasks   Operation = "ListTasks"
	GetTask     Operation = "GetTask"
	CancelTask  Operation = "CancelTask"
	// SearchTask is a GetTask that is Absent unless the task's history has the message of the Query.
	SearchTask Operation = "SearchTask"
)

// Result is the outcome of a call that this process made for a Delegation.
type Result struct {
	Operation Operation
	Exchange
	// Attempt is the attempt that SendMessage made, as it was journalled, or was to be.
	Attempt Attempt
	// Endpoint is the digest of the endpoint that was called, and Credentials the version of the call's credentials.
	Endpoint, Credentials string
	// Started and At are when the call began and ended.
	Started, At time.Time
	// Since is when the call first ended with this outcome, without another one in between.
	Since time.Time
	// isOld says that an earlier pass made the call. What it showed isn't written any more: another process may know
	// better, and the two would go on correcting each other.
	isOld bool
}

// isConclusive reports whether a lookup or a poll showed what the agent has.
func (r *Result) isConclusive() bool { return r.Outcome == Accepted || r.Outcome == Absent }

// isResponse reports whether the agent responded to a request to cancel. If it shows another task under the id, that
// counts after a minute, as in polls: each replica of an agent may have a task of that id.
func (r *Result) isResponse() bool {
	if r.Code == CodeForeignTask && r.At.Sub(r.Since) < taskLostAfter {
		return false
	}
	return r.isConclusive() || r.Outcome == Refused
}

// Calls has the latest result of each call that this process made for a Delegation.
//
// A result shows the agent's task only in the pass that made the call. It is empty after a restart, which costs a call.
type Calls map[CallKey]*Result

// CallKey tells calls apart by the Operation and the TaskID of their Call.
type CallKey struct {
	Operation Operation
	TaskID    string
}

func (k CallKey) isLookup() bool { return k.Operation == ListTasks || k.Operation == SearchTask }

// Add adds the result of a call that ended at a time.
func (c Calls) Add(key CallKey, r *Result, at time.Time) {
	r.Operation, r.At, r.Since = key.Operation, at, at
	if last := c[key]; last != nil && last.Outcome == r.Outcome && last.Endpoint == r.Endpoint {
		r.Since = last.Since
	}
	c[key] = r
}

// withoutOutdatedLookups leaves out lookups at other endpoints or with other credentials, which may show other tasks.
func (c Calls) withoutOutdatedLookups(agent *Agent) Calls {
	kept := c
	for key, r := range c {
		if key.isLookup() && (differs(r.Endpoint, agent.Endpoint) || differs(r.Credentials, agent.Credentials)) {
			kept = maps.Clone(kept)
			delete(kept, key)
		}
	}
	return kept
}

// DropPayload forgets what agents returned, which may take much memory, and keeps the outcomes.
func (c Calls) DropPayload() { c.dropPayloadExcept("") }

// DropSnapshots is DropPayload that keeps the response to the message. Call it before deciding again after a failed
// write: a poll may be older than the newer version of the Delegation, and must not be written over it.
func (c Calls) DropSnapshots() { c.dropPayloadExcept(SendMessage) }

func (c Calls) dropPayloadExcept(operation Operation) {
	for key, r := range c {
		if key.Operation == operation {
			continue
		}
		if key.isLookup() && r.Task != nil {
			delete(c, key) // it was found, and that isn't on record: the next pass has to find it again
			continue
		}
		kept := *r
		kept.Task, kept.Response, kept.ResponseParts, kept.Others, kept.isOld = nil, nil, nil, nil, true
		c[key] = &kept
	}
}
