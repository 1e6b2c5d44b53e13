// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells when a call is due, and which further calls its response needs before the next decision.

// NeedsPolls reports whether d has a task that is unfinished, or whose results aren't stored yet.
func NeedsPolls(d *v1alpha1.Delegation) bool {
	if d.Status.TaskID == "" || d.Status.Phase.Finished() {
		return false
	}

	return !d.Status.State.Terminal() || record.IsStoring(d)
}

// MayShortenPoll reports whether a poll may leave out the history of d's task. Only a job's task qualifies, while it
// runs or waits for a user. It doesn't once a reply has claimed its question, whose arrival only the history shows.
func MayShortenPoll(d *v1alpha1.Delegation, related outbox.Related) bool {
	state := d.Status.State
	isRunning := state != "" && !state.Terminal() && !state.Interrupted()
	awaitsReply := related.ClaimingReply != nil && !related.ClaimingReply.Lifecycle.IsFinished()
	onlyWaits := d.Status.OpenQuestion() != nil && d.Status.Delivery.Cancellation == ""

	return d.Spec.Continues == nil && (isRunning || onlyWaits) && !awaitsReply
}

// MayHaveChangedTask reports whether a reply's update calls for a poll by its job.
//
// A reply that wasn't accepted polls the task itself before its next attempt. At a rate limit, a poll by its job could
// take the request that this attempt needs.
func MayHaveChangedTask(update outbox.Update) bool {
	mayHaveArrived := update.WritesOutcome && update.Status.Delivery.State != v1alpha1.DeliveryNotAccepted
	return mayHaveArrived || update.Status.Phase.Finished()
}

// HasExpired reports whether the caller has to decide again instead of making a call, because it has waited too long.
func HasExpired(call outbox.Call, now time.Time) bool {
	return !call.Until.IsZero() && !now.Before(call.Until)
}

// NeedsHistory reports whether the task in the response to SendMessage has to be polled for its history. That shows
// whether the task belongs to an earlier Delegation with the same messageId, and what an ended task's tools did.
func NeedsHistory(call outbox.Call, response wire.Result) bool {
	task := response.Task
	if task == nil || len(task.UserMessages) > 0 || task.HistoryTooLarge {
		return false
	}
	return call.NeedsHistory || task.State.Terminal()
}

// CopyHistory gives a task what a poll has read from its history. If the poll, which may be nil, doesn't show the same
// state, the history is marked as incomplete, so that a failed task doesn't seem to have run no tools.
func CopyHistory(task, polled *wire.Task) {
	if polled == nil || polled.State != task.State {
		task.HistoryIncomplete = true
		return
	}

	task.UserMessages = polled.UserMessages
	task.ToolReports = polled.ToolReports
	task.HistoryIncomplete = polled.HistoryIncomplete
	task.HistoryTooLarge = polled.HistoryTooLarge

	if asksSameQuestion(task, polled) {
		task.LastWords = polled.LastWords
	}
}

// NeedsGrounds reports whether the response to SendMessage has a question, but not the history with its grounds. A poll
// gets them before the question is stored, so that they cost no write, and the notification has them.
func NeedsGrounds(response wire.Result) bool {
	task := response.Task
	if task == nil || len(task.UserMessages) > 0 || task.HistoryTooLarge {
		return false
	}
	return task.State.Interrupted() && task.Message != "" && !task.MessageFromHistory
}

// CopyGrounds is like CopyHistory, but ignores a poll with another question. The response to a replay may be old.
func CopyGrounds(task, polled *wire.Task) {
	if polled != nil && asksSameQuestion(task, polled) {
		CopyHistory(task, polled)
	}
}

// asksSameQuestion is also true for a poll that omits the question, as those of LangGraph's Agent Server 0.16 do.
func asksSameQuestion(task, polled *wire.Task) bool {
	return polled.Message == task.Message || polled.Message == ""
}

// IsRefusedReply reports whether the agent has refused a reply. The caller then adds a poll of the task to the
// response, because its state shows why.
func IsRefusedReply(call outbox.Call, response wire.Result) bool {
	return response.Outcome == wire.Refused && call.Envelope.TaskID != ""
}

// NeedsDuplicateSearch reports whether to look for a second task of the message, which a gateway causes if it repeats
// the request. An agent that deduplicates is only checked after a repeated attempt.
func NeedsDuplicateSearch(call outbox.Call, response wire.Result, agent *wire.Profile) bool {
	startedTask := response.Outcome == wire.Accepted && response.Task != nil && call.Envelope.TaskID == ""
	searchable := call.Envelope.ContextID != "" && agent.Lookup != v1alpha1.LookupNone
	if !startedTask || !searchable {
		return false
	}

	repeated := call.Attempt.Number > call.Retry.EarlierAttempts+1
	return repeated || !agent.Deduplicates
}

// SkipCancel takes the poll that precedes a cancel request. If the request must not be made, it returns true, and the
// result that stands for its response.
func SkipCancel(polled wire.Result) (wire.Result, bool) {
	if polled.Outcome == wire.Absent {
		return polled, true // the agent may have given the id to another task
	}

	// An agent that cancels a finished task would drop its results; see TestTaskThatHasEndedIsNotCanceled.
	if polled.Task != nil && polled.Task.State.Terminal() {
		polled.Outcome = wire.Refused
		polled.Code = wire.CodeTaskNotCancelable
		return polled, true
	}

	return wire.Result{}, false
}
