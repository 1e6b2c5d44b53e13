// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package wire defines the types that the A2A client shares with the outbox: the result of a call to an agent, and the
// task that it returned. It does no I/O.
package wire

import (
	"bytes"
	"net/http"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Outcome is what a call to an agent proved. It depends on what happened on the wire. The text of an error counts
// only where a framework is known to use one code for different outcomes.
type Outcome string

const (
	// NotSent means that the agent certainly didn't accept the message, so it is safe to send again.
	NotSent Outcome = "NotSent"
	// WrongEndpoint means that the request wasn't acted on, because the RemoteAgent has the wrong URL or version. The
	// same message can be sent once that is corrected.
	WrongEndpoint Outcome = "WrongEndpoint"
	// Accepted means that the agent responded with a usable Task or Message.
	Accepted Outcome = "Accepted"
	// Refused means that the agent read the request and rejected it. A retry would get the same response.
	Refused Outcome = "Refused"
	// Unauthorized means that the agent rejected the caller, and didn't process the request.
	Unauthorized Outcome = "Unauthorized"
	// InProgress means that the agent is still processing the message, and asks for a replay later.
	InProgress Outcome = "InProgress"
	// Unresolved means that a deduplicating agent received the message before, but doesn't know what became of it. A
	// replay would get the same response.
	Unresolved Outcome = "Unresolved"
	// Ambiguous means that nothing was proved. The agent may have acted on the request.
	Ambiguous Outcome = "Ambiguous"
	// Absent means that the agent doesn't have the task that was requested or searched for. SendMessage never returns it.
	Absent Outcome = "Absent"
)

// Result is the result of one request to an agent, or of a lookup that consists of several.
type Result struct {
	// Outcome is what the call proved.
	Outcome Outcome
	// Code names the cause. It is normally empty if the outcome is Accepted.
	Code Code
	// HTTPStatus is the status of an unsuccessful response, or its equivalent for gRPC. It is zero if there was none.
	HTTPStatus int
	// Detail is shown to users. It is one line of at most 1 KiB, without control characters, credentials or payload.
	Detail string
	// RetryAfter is the delay that the agent requested (RFC 9110, section 10.2.3), or zero.
	RetryAfter time.Duration
	// ErrorReturned is true if the agent or a gateway responded with an error status or a protocol error.
	ErrorReturned bool
	// Unconfirmed is true if the Outcome of a message holds only if a ping gets the same error. SendMessage makes that
	// ping itself, so only the proxy sees such a result.
	Unconfirmed bool

	// Bytes is the size of the body of an accepted response.
	Bytes int
	// Task is the task that the agent returned, if any. For a refused reply, it is the task that the reply was sent to.
	Task *Task
	// Searched is the waiting task in which SearchTask hasn't found the message.
	Searched *Task
	// OtherTaskIDs holds the ids of duplicate tasks for the same message, or of the new task that a reply started.
	OtherTaskIDs []string
	// CandidateTaskIDs holds some of the tasks in the message's own context, if a lookup finds that none shows it.
	CandidateTaskIDs []string
	// StoreID is the store that the card names, if the call was CheckCard and the card names one.
	StoreID string
	// ReportsAllWork is true if the call was CheckCard, and the card declares that all work happens in reported calls.
	ReportsAllWork bool

	// DirectMessage is the text of the Message that the agent returned instead of a task, if it did.
	DirectMessage *string
	// DirectMessageParts are all parts of that Message.
	DirectMessageParts []ArtifactPart
	// DirectMessageContextID is the contextId of that Message. It is empty if the agent has omitted it.
	DirectMessageContextID string
}

// IsServerError reports whether the response has a 5xx status that may mean an outage. Neither a 501 nor a
// TaskNotFound does, because only a running agent returns those.
func (r *Result) IsServerError() bool {
	if r.HTTPStatus == http.StatusNotImplemented || r.Outcome == Absent {
		return false
	}
	return r.HTTPStatus >= http.StatusInternalServerError
}

// IsErrorResponse reports whether the agent itself responded with an error or an unusable body.
func (r *Result) IsErrorResponse() bool {
	if r.Outcome == Refused {
		return true
	}
	if r.Outcome != Ambiguous {
		return false
	}

	interrupted := r.Code == CodeCanceled || r.Code == CodeResponseTruncated
	return !interrupted && !r.IsUnreachable()
}

// IsPartial reports whether an unsuccessful lookup left some of the agent's tasks unsearched.
func (r *Result) IsPartial() bool {
	return r.Code == CodeHistoryMissing || r.Code == CodeListingIncomplete
}

// IsEmpty reports whether the task or the direct message contains nothing but white space, thoughts and metadata.
func (r *Result) IsEmpty() bool {
	task := r.Task
	if task == nil {
		isMetadata := func(part ArtifactPart) bool { return part.Filename == v1alpha1.MetadataArtifactName }
		return !hasContent(slices.DeleteFunc(slices.Clone(r.DirectMessageParts), isMetadata))
	}
	if task.Truncated || task.MoreArtifacts > 0 {
		return false
	}

	for _, artifact := range task.Artifacts {
		if hasContent(artifact.Parts) {
			return false
		}
	}

	return !hasContent(task.MessageParts)
}

func hasContent(parts []ArtifactPart) bool {
	return slices.ContainsFunc(parts, func(part ArtifactPart) bool {
		isBlank := part.URL == "" && len(bytes.TrimSpace(part.Content)) == 0
		return !isBlank && part.Kind != PartThought
	})
}

// entryOverhead is the estimated size in bytes of a part, an artifact or a message, without its content.
const entryOverhead = 256

// Size estimates the memory that the result takes, in bytes.
func (r *Result) Size() int {
	size := entryOverhead + partsSize(r.DirectMessageParts)

	task := r.Task
	if task == nil {
		return size
	}

	size += len(task.Metadata) + len(task.Message) + len(task.LastWords) + len(task.TextBeforeLastWords)
	size += partsSize(task.MessageParts) + partsSize(task.ResultMetadata)
	size += entryOverhead * len(task.UserMessages)
	for _, id := range slices.Concat(task.History, task.OtherTasksHistory) {
		size += entryOverhead + len(id)
	}
	for _, report := range task.ToolReports {
		size += report.size()
	}
	for _, artifact := range task.Artifacts {
		size += entryOverhead + partsSize(artifact.Parts)
	}

	return size
}

func partsSize(parts []ArtifactPart) int {
	size := 0
	for _, part := range parts {
		size += entryOverhead + len(part.Content) + len(part.URL)
		if part.Report != nil {
			size += part.Report.size()
		}
	}
	return size
}

// Query specifies a lookup.
type Query struct {
	// MessageID is the message to search for.
	MessageID string
	// ContextID, if set, limits the search to one context.
	ContextID string
	// After, if set, limits a search without a ContextID to the tasks that have changed since.
	After time.Time
	// OtherContextIDs are additional contexts to search.
	OtherContextIDs []string
	// OwnsContext is true if the contextId is derived from the messageId. Any task in the context may then belong to the
	// message, whatever its history shows, because an agent may truncate histories silently.
	OwnsContext bool
	// AcceptsOnlyTask is true if the only task in that context is a match, unless it shows another user message. Hermes,
	// AG2 and a2a-dotnet list their tasks without the message that started them.
	AcceptsOnlyTask bool
}
