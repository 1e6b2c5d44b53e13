// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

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
	// IsMessageFromResult says that the agent asks without words, so that Message quotes its last result.
	IsMessageFromResult bool
	// MessageID is the agent's id of that message; empty if it gave none.
	MessageID string
	// ResultMetadata is a JSON file with the metadata and descriptions of the message, the artifacts and their parts; nil
	// without any. A question is the same if only they differ.
	ResultMetadata []ArtifactPart
	// Metadata of the task, as compact JSON; nil without any.
	Metadata []byte
	// History holds the ids of the task's own messages, as far as the agent showed them.
	History []string
	// OtherTasksHistory holds the ids of messages that the agent showed in this task's history, but with another taskId.
	// Some agents show the whole conversation in each of its tasks.
	OtherTasksHistory []string
	// UserMessages are the messages of History that clients have sent, in order and each once.
	UserMessages []UserMessage
	// Artifacts are the task's results.
	Artifacts []Artifact
	// MoreArtifacts is the least number of further artifacts, which were not read.
	MoreArtifacts int
	// IsCutOff says that the response was too large, so that the task lacks its message parts, history and artifacts.
	IsCutOff bool
}

// CountUnread returns the least number of artifacts that weren't read completely.
func (t *Task) CountUnread() int {
	unread := t.MoreArtifacts
	for _, a := range t.Artifacts {
		if a.Incomplete {
			unread++
		}
	}
	return unread
}

// FindUserMessage returns a message of the task's history; the zero value if the history doesn't show it.
func (t *Task) FindUserMessage(id string) UserMessage {
	if i := t.IndexOfUserMessage(id); i >= 0 {
		return t.UserMessages[i]
	}
	return UserMessage{}
}

// IndexOfUserMessage returns the position of a message in UserMessages; -1 if the history doesn't show it.
func (t *Task) IndexOfUserMessage(id string) int {
	return slices.IndexFunc(t.UserMessages, func(m UserMessage) bool { return m.ID == id })
}

// CountMessagesAfter returns how many user messages the history shows after the one with an id.
func (t *Task) CountMessagesAfter(id string) int {
	return len(t.UserMessages) - 1 - t.IndexOfUserMessage(id)
}

// HasOtherMessages reports whether the history shows a user message other than the one with an id. Such a task may not
// have come from that message: some agents repeat the earlier messages of a context in each later task.
func (t *Task) HasOtherMessages(id string) bool {
	return slices.ContainsFunc(t.UserMessages, func(m UserMessage) bool { return m.ID != id })
}

// IsBefore reports whether the agent's time of the task's state is known, and before a time.
func (t *Task) IsBefore(at time.Time) bool { return !t.Timestamp.IsZero() && t.Timestamp.Before(at) }

// HasMessageAfter reports whether the history shows a user message after the one with an id, apart from an expected
// one.
func (t *Task) HasMessageAfter(id, expected string) bool {
	i := t.IndexOfUserMessage(id)
	return i >= 0 && slices.ContainsFunc(t.UserMessages[i+1:], func(m UserMessage) bool { return m.ID != expected })
}

// UserMessage is what a task's history shows of a message that a client has sent.
type UserMessage struct {
	ID string
	// Content is empty as far as the agent doesn't show it.
	Content Content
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
	// Kind says whether the agent's framework has marked the part as a step of the model's work.
	Kind PartKind
	// MetadataDigest is the same for parts with the same metadata, including their artifact's, apart from numbers.
	MetadataDigest uint64
}

// PartKind tells the steps of a model's work from its output. It is empty for output.
type PartKind string

// The kinds of steps. Each is also the name under which such a part is stored.
const (
	PartThought    PartKind = "thought"
	PartToolCall   PartKind = "tool-call"
	PartToolResult PartKind = "tool-result"
)
