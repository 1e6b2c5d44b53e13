// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
)

// This file tracks the task of an accepted job by polling it until it ends. task_update.go applies the changes that
// polls return, task_health.go deals with polls that fail, and task_report.go describes the task to the user.

// minUpdateInterval is the minimum time between two status updates that only report the progress of a running task.
const minUpdateInterval = time.Second

// planTask returns the step for a job whose task hasn't ended: a status update if the task has changed, a cancel
// request if one is due, and otherwise the next poll.
func (dec jobDecision) planTask() Step {
	wait := Wait{Until: dec.nextDeadline()}

	update := dec.pendingTaskUpdate()
	if update != nil && !dec.isHeldForReply(update) {
		if step := dec.planPendingUpdate(update, wait); step != nil {
			return step
		}
	}

	if step := dec.planLateDirectMessage(); step != nil {
		return step
	}
	if dec.Agent.Problem != nil {
		return dec.planUnusableAgent(wait)
	}

	if step := dec.planCancel(); step != nil {
		return step
	}
	if step := dec.planQuestionLeftOpen(); step != nil {
		return step
	}

	if update != nil && update.Operation == wire.SendMessage {
		// The response has a question that isn't stored yet. Hold on to it, because a poll may not return it again.
		return dec.planTaskConditions(wait)
	}

	return dec.planPoll(update, wait)
}

// planPendingUpdate returns the step that gets a change of the task into the status. It returns nil if the task is
// unfinished and its content couldn't be stored.
func (dec jobDecision) planPendingUpdate(update *CallResult, wait Wait) Step {
	if update.StoreError != "" {
		if update.Task.State.Terminal() {
			return dec.planUnstoredTask(dec.newDraft(), update, wait)
		}
		return nil
	}

	notBefore := dec.LastTaskUpdate.Add(minUpdateInterval)
	if dec.isMinorUpdate(update.Task) && dec.Now.Before(notBefore) {
		return Wait{Until: notBefore, Poll: true}
	}

	return dec.planTaskUpdate(dec.newDraft(), update)
}

// isMinorUpdate reports whether a change is subject to minUpdateInterval. The end of a task and a new question are not.
func (dec jobDecision) isMinorUpdate(task *wire.Task) bool {
	asksNewQuestion := task.State.Interrupted() && dec.status.OpenQuestion() == nil
	return !task.State.Terminal() && !asksNewQuestion
}

// planPoll returns the poll if it is due, and otherwise the wait for it. heldUpdate is a change of the task that can't
// be applied yet, or nil.
func (dec jobDecision) planPoll(heldUpdate *CallResult, wait Wait) Step {
	poll := dec.lastPoll()
	outlivedGrace := dec.isAfterOverdueGrace(poll) && poll.Task != nil
	if outlivedGrace && heldUpdate == nil {
		return dec.planTaskReport(dec.explainOverdue(text.TooLong), Wait{})
	}

	if !dec.Now.Before(dec.NextPoll) {
		return Call{Operation: wire.GetTask, TaskID: dec.status.TaskID, Until: dec.pollDeadline()}
	}

	return dec.planPollHealth(dec.waitForPoll(heldUpdate, wait))
}

// pollDeadline returns when a waiting poll gives way to a more urgent call, or the zero time if it doesn't. Polls
// alternate with cancel requests that keep getting errors. At a low rate limit, the next request would otherwise
// always be due first, and only a poll can end the job.
func (dec jobDecision) pollDeadline() time.Time {
	cancel := dec.lastCancel()
	if cancel != nil && cancel.IsErrorResponse() && !cancel.fromEarlierReconcile {
		return time.Time{}
	}
	return dec.nextDeadline()
}

// waitForPoll shortens a wait so that it ends at the next regular poll, or at an earlier timeout that needs a fresh
// view of the task.
func (dec jobDecision) waitForPoll(heldUpdate *CallResult, wait Wait) Wait {
	wait.Until = earliest(wait.Until, dec.NextPoll)

	replyTimeout := dec.questionRepeatTime()
	if heldUpdate != nil && dec.isHeldForReply(heldUpdate) {
		replyTimeout = dec.replyDeadline()
	}

	for _, timeout := range []time.Time{replyTimeout, dec.overdueGraceEnd(), dec.canceledQuestionEnd()} {
		if timeout.After(dec.Now) && !timeout.After(wait.Until) {
			wait = Wait{Until: timeout, Poll: true}
		}
	}
	return wait
}

// lastPoll returns the result of this process's latest poll of the bound task, or nil if there is none.
func (dec jobDecision) lastPoll() *CallResult {
	return dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
}
