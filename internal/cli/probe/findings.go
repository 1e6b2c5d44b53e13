// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file derives the findings from the responses that a trial has collected.

// evidence holds the agent's responses to a probe.
type evidence struct {
	// messageID and contextID were sent. contextID is empty if the agent didn't accept it.
	messageID, contextID string
	// contextRefusal is the response to an earlier message whose contextId the agent refused or replaced.
	contextRefusal *wire.Result
	// first and second are the responses to the two attempts, poll to GetTask, and lookup to ListTasks.
	// Each is zero if the call wasn't made.
	first, second, poll, lookup wire.Result
	secondTook                  time.Duration
	// unusedListing is the response to ListTasks for a context that doesn't exist. It is zero if the call wasn't made.
	unusedListing wire.Result
	// shownOnce is how often the task's history had the message before the second attempt. VoltAgent stores it twice.
	shownOnce int
	// canList is true if the protocol has ListTasks.
	canList bool
	// replies reports whether the agent deduplicates replies.
	replies finding
}

// isInOtherContext reports whether a task shows a contextId other than the given one, apart from its spelling.
func isInOtherContext(task *wire.Task, contextID string) bool {
	if task == nil || task.ContextID == "" {
		return false
	}
	return wire.NormalizeContextID(task.ContextID) != wire.NormalizeContextID(contextID)
}

// harmlessTask returns the task in the first response that had one, or nil.
func (e evidence) harmlessTask() *wire.Task {
	return cmp.Or(e.first.Task, e.second.Task)
}

// respondsWithoutTask reports whether the agent has returned a Message instead of a task.
func (e evidence) respondsWithoutTask() bool {
	return e.first.DirectMessage != nil || e.second.DirectMessage != nil
}

// isListingRefused also counts a 401, since the agent has accepted a message with the same credentials.
func (e evidence) isListingRefused() bool {
	return e.lookup.Outcome == wire.Refused || e.lookup.Outcome == wire.Unauthorized
}

// isFoundByContext reports whether the listing of the message's context has its task, and that task shows no user
// message, as at AG2 1.2. The lookup can't set AcceptsOnlyTask, because the probe may have started two tasks.
func (e evidence) isFoundByContext() bool {
	task := e.poll.Task
	return task != nil && len(task.UserMessages) == 0 && slices.Contains(e.lookup.CandidateTaskIDs, task.ID)
}

// repeatsWork reports whether the agent has failed to deduplicate a first message or a reply.
func (e evidence) repeatsWork() bool {
	return assessDeduplication(e).answer == no || e.replies.answer == no
}

// finding is the answer to one question about the agent, with its reason.
type finding struct{ answer, why string }

// The answers of a finding.
const (
	yes     = "yes"
	no      = "no"
	unclear = "unclear"
)

func assessDeduplication(e evidence) finding {
	first := e.first.Task
	second := e.second.Task
	hasBoth := first != nil && second != nil

	switch {
	case hasBoth && first.ID != second.ID:
		return finding{no, "resending it created a second task"}
	case len(e.lookup.OtherTaskIDs) > 0:
		return finding{no, "the agent lists several tasks that have the message"}
	case countInHistory(e.poll.Task, e.messageID) > max(e.shownOnce, 1):
		return finding{no, "the task added the resent message to its history"}
	case hasBoth && countInHistory(e.poll.Task, e.messageID) == 0:
		return finding{unclear,
			"both attempts returned the same task, but it shows no messageId, so it may have received the message twice"}
	case hasBoth && hasStartedOver(first, second):
		return finding{no, "the task had ended, and resending the message restarted it"}
	case hasBoth:
		return finding{yes, "both attempts returned the same task; concurrent attempts weren't tested"}
	case e.respondsWithoutTask():
		return finding{unclear, "the agent responds without a task, so there are no task ids to compare"}
	case first == nil && second != nil:
		return finding{unclear, "there was no usable response to the first attempt: " + screen.CallResult(e.first)}
	}
	return finding{unclear, "the second attempt returned no task: " + screen.CallResult(e.second)}
}

// hasStartedOver reports whether a task that had ended is running again, or has another history of the same length.
func hasStartedOver(before, after *wire.Task) bool {
	hasOtherHistory := len(before.History) == len(after.History) && !slices.Equal(before.History, after.History)
	return before.State.Terminal() && (after.State != before.State || hasOtherHistory)
}

// countInHistory returns how often the task shows the message.
func countInHistory(task *wire.Task, messageID string) int {
	n := 0
	for _, id := range ptr.Deref(task, wire.Task{}).History {
		if id == messageID {
			n++
		}
	}
	return n
}

func assessHistory(e evidence) finding {
	switch {
	case e.poll.Task == nil:
		return finding{unclear, "there was no task to read"}
	case countInHistory(e.poll.Task, e.messageID) > 0:
		return finding{yes, "the task's history has the messageId"}
	case len(e.poll.Task.History) == 0:
		return finding{no, "the task shows no history"}
	}
	return finding{no, "the task's history has other messageIds only"}
}

func assessContext(e evidence) finding {
	task := e.harmlessTask()
	refusal := e.contextRefusal
	accepted := e.first.Outcome == wire.Accepted || task != nil

	replaced := isInOtherContext(task, e.contextID)
	if refusal != nil {
		replaced = refusal.Outcome == wire.Accepted
	}

	switch {
	case replaced:
		return finding{no, "the agent replaced the contextId with its own"}
	case refusal != nil && accepted:
		return finding{no, "the agent accepted the message only without a contextId: " + screen.CallResult(*refusal)}
	case task == nil || task.ContextID == "":
		return finding{unclear, "no task shows a contextId"}
	}
	return finding{yes, "the task has the contextId that was sent"}
}

func assessLookup(e evidence) finding {
	switch {
	case !e.canList:
		return finding{no, "the endpoint's protocol doesn't support ListTasks"}
	case e.lookup.Outcome == wire.Accepted:
		return finding{yes, "ListTasks shows the message"}
	case e.isListingRefused():
		return finding{no, "the agent lists no tasks to this caller: " + screen.CallResult(e.lookup)}
	case e.lookup.Outcome != wire.Absent:
		return finding{unclear, "the tasks could not be listed: " + screen.CallResult(e.lookup)}
	case e.first.Task == nil && e.second.Task == nil:
		return finding{unclear, "there was no task to look for"}
	case e.isFoundByContext():
		return finding{no, "ListTasks shows the task in the message's context, but without the message"}
	case e.lookup.Code == wire.CodeHistoryMissing:
		return finding{no, "the agent lists tasks, but not the messageId in their history"}
	}
	return finding{no, "the task exists, and ListTasks didn't show it within a few seconds"}
}

// queuedResponse is the latency from which a response counts as having waited for another task.
const queuedResponse = 2 * time.Second

// assessResponse reports whether the agent follows the request to respond immediately.
func assessResponse(e evidence) finding {
	first := ptr.Deref(e.first.Task, wire.Task{})
	second := ptr.Deref(e.second.Task, wire.Task{})
	polled := ptr.Deref(e.poll.Task, wire.Task{})
	hasWaited := second.ID != first.ID && e.secondTook >= queuedResponse && isDone(polled.State)

	switch {
	case e.first.Code == wire.CodeTimeout, e.second.Code == wire.CodeTimeout:
		return finding{no, "a response didn't come within --timeout"}
	case e.first.DirectMessage != nil, isDone(first.State):
		return finding{no, "the response already had the outcome: the agent blocks, or finished immediately"}
	case first.ID == "", first.State.Terminal():
		return finding{unclear, "no response showed the agent at work"}
	case hasWaited:
		return finding{no, "the second response arrived only after the first task had finished"}
	}
	return finding{yes, "the response showed a task in progress"}
}

// isDone reports whether a task has done its work, up to a question or the result.
func isDone(state v1alpha1.TaskState) bool {
	return state == v1alpha1.TaskStateCompleted || state.Interrupted()
}

// assessResentReply compares a task before and after a replayed reply. The history alone proves nothing: some SDKs
// store a messageId once, and run it twice. after is nil if the task kept working.
func assessResentReply(messageID string, before *wire.Task, again wire.Result, after *wire.Task) finding {
	shown := countInHistory(after, messageID)
	storedAgain := shown > max(countInHistory(before, messageID), 1)

	switch {
	case again.Outcome == wire.Refused:
		return finding{no, "the agent refused a replayed reply instead of recognizing it: " + screen.CallResult(again)}
	case again.Outcome != wire.Accepted:
		return finding{unclear, "there was no usable response to the replayed reply: " + screen.CallResult(again)}
	case after == nil:
		return finding{unclear, "the task couldn't be compared after the reply was replayed"}
	case storedAgain, after.State != before.State, after.Message != before.Message:
		return finding{no, "the task treated the replayed reply as a new one"}
	case shown == 0, after.MessageID != before.MessageID:
		return finding{unclear, "the task doesn't show whether it treated the replayed reply as a new one"}
	}
	return finding{yes, "the replayed reply was accepted and had no effect"}
}
