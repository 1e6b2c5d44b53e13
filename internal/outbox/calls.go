// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// CallResult is the outcome of a call that this process made for a Delegation.
type CallResult struct {
	Operation wire.Operation
	wire.Result
	// Attempt is the journal's record of a SendMessage call. It is also set if writing that record failed.
	Attempt record.Attempt
	// Endpoint is the digest of the endpoint that was called, and Credentials the version of the call's credentials.
	Endpoint, Credentials string
	// Started and At are when the call began and ended.
	Started, At time.Time
	// Since is the start of the unbroken series of calls that have ended with this outcome.
	Since time.Time
	// FailingSince is when the agent first responded with an error since the call last succeeded; zero if it hasn't.
	FailingSince time.Time
	// shown summarizes the task in the latest response that had a task, and shownSince is when that summary first
	// appeared. hasChanged says that this response has changed the summary.
	shown      taskSummary
	shownSince time.Time
	hasChanged bool
	// AreAnnotationsFull says that the journal write has failed because the other annotations leave no room.
	AreAnnotationsFull bool
	// StoreError says why the content of the response couldn't be stored in this pass; empty if nothing has failed.
	StoreError string
	// IsContentLost says that DropContent has dropped results, which a poll may not show again.
	IsContentLost bool
	// isFromEarlierPass says that an earlier pass made the call. Such a result still times the next call, but isn't
	// written to the status. Another process may have a newer result, and the two would keep overwriting each other.
	isFromEarlierPass bool
}

// taskSummary is enough of a task to tell whether it has changed. It has no time, since some agents put the current
// time on each response.
type taskSummary struct {
	state                v1alpha1.TaskState
	message              string
	messages, resultSize int
}

func summarizeTask(t *wire.Task) taskSummary {
	summary := taskSummary{state: t.State, message: t.Message, messages: len(t.History)}
	for _, artifact := range t.Artifacts {
		for _, part := range artifact.Parts {
			summary.resultSize += 1 + len(part.Content)
		}
	}
	return summary
}

// DropContent frees the memory of a response that the caller can't keep until it is stored. It keeps the ids that prove
// the acceptance. Later polls fetch the task's state and results again. If the response to a reply shows that the task
// has ended, that state is kept too.
func (r *CallResult) DropContent(isReply bool) {
	t := r.Task
	r.DirectMessageParts, r.IsContentLost = nil, r.hasResults()
	if t == nil {
		return
	}
	r.Task = &wire.Task{ID: t.ID, ContextID: t.ContextID, State: v1alpha1.TaskStateSubmitted}
	if len(t.UserMessages) > 0 && !isReply { // the task is compared by its first message
		r.Task.UserMessages, r.Task.Timestamp = []wire.UserMessage{t.UserMessages[0]}, t.Timestamp
	}
	if isReply && t.State.Terminal() {
		r.Task.State, r.Task.Timestamp, r.Task.Message, r.IsContentLost = t.State, t.Timestamp, t.Message, true
	}
}

// hasResults reports whether the response has, or had, results that don't belong to a question.
func (r *CallResult) hasResults() bool {
	return r.IsContentLost || r.DirectMessage != nil ||
		(r.Task != nil && len(r.Task.Artifacts) > 0 && !r.Task.State.Interrupted())
}

// isConclusive reports whether a lookup or a poll showed what the agent has.
func (r *CallResult) isConclusive() bool {
	return r.Outcome == wire.Accepted || r.Outcome == wire.Absent
}

// isDefiniteResponse reports whether the agent has given a definite response, so that the call needn't be repeated. A
// response with somebody else's task under the same id is only definite after taskLostAfter, as in polls, because each
// replica of an agent may have its own task with that id.
func (r *CallResult) isDefiniteResponse() bool {
	if r.Code == wire.CodeTaskMismatch && r.At.Sub(r.Since) < taskLostAfter {
		return false
	}
	return r.isConclusive() || r.Outcome == wire.Refused
}

// Calls has the latest result of each call that this process made for a Delegation.
//
// A result shows the agent's task only in the pass that made the call. It is empty after a restart, which costs a call.
type Calls map[CallKey]*CallResult

// CallKey identifies a call by the Operation and the TaskID of its Call.
type CallKey struct {
	Operation wire.Operation
	TaskID    string
}

// isLookup reports whether the call asks the agent something before a message has its task.
func (k CallKey) isLookup() bool {
	return slices.Contains([]wire.Operation{wire.ListTasks, wire.SearchTask, wire.ListContext, wire.Ping}, k.Operation)
}

// Add stores the result of a call that ended at the given time. It sets the fields that compare r with the previous
// result of the same call.
func (c Calls) Add(key CallKey, r *CallResult, at time.Time) {
	r.Operation, r.At, r.Since = key.Operation, at, at
	last := c[key]
	if last == nil || last.Endpoint != r.Endpoint {
		last = &CallResult{}
	}
	if last.Outcome == r.Outcome {
		r.Since = last.Since
	}
	if r.IsErrorResponse() {
		r.FailingSince = cmp.Or(last.FailingSince, at)
	} else if r.Outcome != wire.Accepted {
		r.FailingSince = last.FailingSince
	}
	r.shown, r.shownSince = last.shown, last.shownSince
	if r.Task != nil && summarizeTask(r.Task) != last.shown {
		r.shown, r.shownSince, r.hasChanged = summarizeTask(r.Task), at, !last.shownSince.IsZero()
	}
	c[key] = r
}

// withoutOutdatedLookups leaves out lookups at other endpoints or with other credentials, which may show other tasks.
func (c Calls) withoutOutdatedLookups(agent *Agent) Calls {
	kept := c
	for key, r := range c {
		if key.isLookup() && (knownToDiffer(r.Endpoint, agent.Endpoint) || knownToDiffer(r.Credentials, agent.Credentials)) {
			kept = maps.Clone(kept)
			delete(kept, key)
		}
	}
	return kept
}

// DropPayload forgets what agents returned, which may take much memory, and keeps the outcomes.
func (c Calls) DropPayload() { c.dropPayloadExcept("") }

// HasPayload reports whether a result holds a task or a response.
func (c Calls) HasPayload() bool {
	for _, r := range c {
		if r.Task != nil || r.DirectMessage != nil {
			return true
		}
	}
	return false
}

// DropSnapshots is like DropPayload, but keeps the response to SendMessage. Call it before deciding again after a
// failed write: a poll may be older than the newer version of the Delegation, and must not overwrite it.
func (c Calls) DropSnapshots() { c.dropPayloadExcept(wire.SendMessage) }

func (c Calls) dropPayloadExcept(operation wire.Operation) {
	for key, r := range c {
		if key.Operation == operation {
			r.StoreError = "" // the next decision tries again
			continue
		}
		if key.isLookup() && r.Task != nil {
			delete(c, key) // the status doesn't have the found task, so the next pass has to find it again
			continue
		}
		kept := *r
		kept.Task, kept.DirectMessage, kept.DirectMessageParts, kept.Others, kept.isFromEarlierPass = nil, nil, nil, nil, true
		kept.StoreError = ""
		c[key] = &kept
	}
}

// pace returns when a call has to be made again after a result; zero if the result stays good.
type pace func(*CallResult) time.Time

// freshResult is a result that is recent enough for the question that was asked.
type freshResult struct {
	*CallResult
	// untilNext is the wait for the next call.
	untilNext Wait
}

// planCall returns a fresh result of a call, or else the step that gets one: the call, or the wait for it. A result that has
// to be repeated is only returned in the pass that made the call, so it is written to the status only once.
func (dec *decision) planCall(call Call, again pace) (freshResult, Step) {
	r := dec.Calls[call.Key()]
	if r == nil {
		return freshResult{}, call
	}
	due := again(r)
	wait := Wait{Until: earliest(due, call.Until)}
	switch {
	case dec.hasPassed(due):
		return freshResult{}, call
	case !due.IsZero() && r.isFromEarlierPass:
		return freshResult{}, wait
	}
	return freshResult{r, wait}, nil
}

// inEachPass is the pace of a call whose result is only good in the pass that made it.
func (dec *decision) inEachPass(r *CallResult) time.Time {
	if r.isFromEarlierPass {
		return dec.Now
	}
	return time.Time{}
}

// withGrowingPauses is the pace of a call that is repeated until its outcome changes.
func withGrowingPauses(r *CallResult) time.Time {
	return r.At.Add(callBackoff.AfterWaiting(r.At.Sub(r.Since)))
}

// afterFailure is withGrowingPauses for a failed call. The agent may have asked for a longer pause.
func afterFailure(r *CallResult) time.Time {
	return latest(withGrowingPauses(r), r.At.Add(min(r.RetryAfter, maxRetryAfter)))
}
