// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file lets the caller free the memory of responses, without losing what they prove.

// HasPayload reports whether any result holds a task or a direct message.
func (c Calls) HasPayload() bool {
	for _, result := range c {
		if result.hasPayload() || result.Searched != nil {
			return true
		}
	}
	return false
}

// DropPayload discards what the agent returned, which can use a lot of memory, and keeps the outcomes.
func (c Calls) DropPayload() {
	c.dropPayloadExcept("")
}

// DropSnapshots is like DropPayload, but keeps the response to SendMessage. Call it before deciding again after a
// failed write: a poll may predate the newer version of the Delegation, and must not overwrite it.
func (c Calls) DropSnapshots() {
	c.dropPayloadExcept(wire.SendMessage)
}

func (c Calls) dropPayloadExcept(operation wire.Operation) {
	for key, result := range c {
		if key.Operation == operation {
			// Let the next decision try to store the content again.
			result.StoreError = ""
			continue
		}

		if key.isLookup() && result.Task != nil {
			// The task isn't in the status yet, so the next reconcile has to find it again.
			delete(c, key)
			continue
		}

		kept := *result
		kept.Task = nil
		kept.Searched = nil
		kept.DirectMessage = nil
		kept.DirectMessageParts = nil
		kept.Evidence = nil
		kept.StoreError = ""
		kept.fromEarlierReconcile = true
		c[key] = &kept
	}
}

// DropListedContent reduces the tasks that lookups have found to what is needed to bind them. Polls fetch the rest.
func (c Calls) DropListedContent() {
	for key, result := range c {
		if key.isLookup() {
			result.DropContent(false)
			result.ContentLost = false
		}
	}
}

// DropContent frees the memory of a response that the caller can't keep until it is stored. It keeps the ids that prove
// the acceptance, and later polls fetch the task's state and results again. If the response to a reply has a terminal
// state, that state is kept too.
func (r *CallResult) DropContent(isReply bool) {
	r.ContentLost = r.hasResults()
	r.DirectMessageParts = nil
	r.Evidence = nil
	r.Searched = nil

	task := r.Task
	if task == nil {
		return
	}
	r.Task = &wire.Task{ID: task.ID, ContextID: task.ContextID, State: v1alpha1.TaskStateSubmitted}

	// A job is compared with the first message of its task before the task is bound.
	if !isReply && len(task.UserMessages) > 0 {
		r.Task.UserMessages = []wire.UserMessage{task.UserMessages[0]}
		r.Task.Timestamp = task.Timestamp
	}

	if isReply && task.State.Terminal() {
		r.Task.State = task.State
		r.Task.Timestamp = task.Timestamp
		r.Task.Message = task.Message
		r.ContentLost = true
	}
}

// hasPayload reports whether the result holds a task or a direct message.
func (r *CallResult) hasPayload() bool {
	return r.Task != nil || r.DirectMessage != nil
}

// hasResults reports whether the response has, or had, results that don't belong to a question.
func (r *CallResult) hasResults() bool {
	if r.ContentLost || r.DirectMessage != nil {
		return true
	}
	return r.Task != nil && len(r.Task.Artifacts) > 0 && !r.Task.State.Interrupted()
}
