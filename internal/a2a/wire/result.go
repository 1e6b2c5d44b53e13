// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package wire has what the A2A client and the decision have in common: what an exchange with an agent proved, and the
// task that it showed. It does no I/O.
package wire

import (
	"bytes"
	"slices"
	"time"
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

// Result is the result of one request to an agent, or of one lookup made of several.
type Result struct {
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
	// Others are further tasks that the agent made of the same message, or the new task that it made of a reply.
	Others []string
	// DirectMessage is the text of the agent's direct Message, if it made no task. DirectMessageParts are all parts of it.
	DirectMessage      *string
	DirectMessageParts []ArtifactPart
}

// IsUnreachable reports whether no agent has responded, though a gateway in front of it may have.
func (e *Result) IsUnreachable() bool {
	return slices.Contains([]Code{
		CodeConnectionFailed, CodeProxyFailed, CodeTLSFailed, CodeTimeout, CodeHTTP2Unavailable, CodeEgressDenied,
		CodeResponseLost, CodeEndpointNotFound, CodeRedirected, "BadGateway", "ServiceUnavailable", "GatewayTimeout",
	}, e.Code)
}

// ServerResponded reports whether a server has responded, with anything but a gateway's report that the agent is down.
func (e *Result) ServerResponded() bool {
	if slices.Contains([]Code{CodeEndpointNotFound, CodeRedirected, CodeTooManyRequests}, e.Code) {
		return true
	}
	return e.Outcome != NotSent && e.Code != CodeCanceled && !e.IsUnreachable()
}

// IsErrorResponse reports whether the agent itself has responded, with an error or with something unusable.
func (e *Result) IsErrorResponse() bool {
	return e.Outcome == Refused ||
		(e.Outcome == Ambiguous && !e.IsUnreachable() && e.Code != CodeCanceled && e.Code != CodeResponseTruncated)
}

// IsPartial reports whether a lookup that hasn't found a message has left some of the agent's tasks unsearched.
func (e *Result) IsPartial() bool {
	return e.Code == CodeHistoryMissing || e.Code == CodeListingIncomplete
}

// IsEmpty reports whether the agent's task or direct response has nothing but blanks.
func (e *Result) IsEmpty() bool {
	parts := e.DirectMessageParts
	if t := e.Task; t != nil {
		if t.IsCutOff || t.MoreArtifacts > 0 {
			return false
		}
		parts = slices.Clone(t.MessageParts)
		for _, a := range t.Artifacts {
			parts = append(parts, a.Parts...)
		}
	}
	return !slices.ContainsFunc(parts, func(p ArtifactPart) bool {
		return p.URL != "" || len(bytes.TrimSpace(p.Content)) > 0
	})
}

// Size returns about how many bytes of memory the agent's response takes.
func (e *Result) Size() int {
	const perEntry = 256 // of a part, an artifact or a message, without its content
	size := perEntry
	add := func(parts []ArtifactPart) {
		for _, p := range parts {
			size += perEntry + len(p.Content) + len(p.URL)
		}
	}
	add(e.DirectMessageParts)
	if t := e.Task; t != nil {
		size += len(t.Metadata) + len(t.Message) + perEntry*(len(t.Artifacts)+len(t.UserMessages))
		for _, id := range slices.Concat(t.History, t.OtherTasksHistory) {
			size += perEntry + len(id)
		}
		add(t.MessageParts)
		add(t.ResultMetadata)
		for _, a := range t.Artifacts {
			add(a.Parts)
		}
	}
	return size
}

// Query says which message a lookup searches for.
type Query struct {
	MessageID string
	// ContextID narrows the search to one conversation, After to tasks that changed since; either may be missing.
	ContextID string
	After     time.Time
	// OtherContextIDs are further conversations to search.
	OtherContextIDs []string
	// OwnsContext says that the contextId derives from the messageId. Then each task in it may be the message's own,
	// whatever its history shows: an agent may shorten histories without saying so.
	OwnsContext bool
}
