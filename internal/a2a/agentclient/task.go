// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file reads one task, with as much of its history as the agent returns and a response can hold.

// GetTask reads a task with its history and artifacts (A2A 1.0, section 3.1.3). The outcome is Absent if the agent
// doesn't have the task. If the response is too large, GetTask does without the history, and then without the results.
func (c *Client) GetTask(ctx context.Context, taskID string) wire.Result {
	result := c.callWithHistory(func(length *int) wire.Result {
		return c.callTask(ctx, taskID, &a2a.GetTaskRequest{ID: a2a.TaskID(taskID), HistoryLength: length})
	})
	if isTooLarge(result) {
		return c.getLargeTask(ctx, taskID, result)
	}

	if task := result.Task; task != nil && task.State.Terminal() && c.fillsHistoryLength(task) {
		return c.getWholeHistory(ctx, result)
	}
	return result
}

// GetProgress reads a task with only the latest message of its history, which shows whether it has moved on. known is
// the question that the caller has already read whole, if any. If the task asks any other or has ended, or the agent
// refuses that request, it returns the result of GetTask instead.
func (c *Client) GetProgress(ctx context.Context, taskID string, known wire.QuestionMark) wire.Result {
	length := 1
	if !known.NeedsHistory() {
		length = 0 // the latest message may be a large result
	}
	result := c.callTask(ctx, taskID, &a2a.GetTaskRequest{ID: a2a.TaskID(taskID), HistoryLength: &length})

	task := result.Task
	if refusesParams(result) || (isTooLarge(result) && task == nil) {
		return c.GetTask(ctx, taskID)
	}
	if task == nil {
		return result
	}
	if task.State.Terminal() || (task.State.Interrupted() && task.QuestionMark() != known) {
		return c.GetTask(ctx, taskID)
	}

	if task.MessageFromHistory {
		// That message may be a fragment, in which a secret can't be recognized.
		task.Message = ""
		task.MessageParts = nil
	}
	task.Shortened = true
	task.HistoryIncomplete = true
	return result
}

// GetTranscript reads a task's conversation without its artifacts, for a task whose files make it too large. Only a
// listing can leave those out. The result has no task unless it is among the first tasks of its context.
func (c *Client) GetTranscript(ctx context.Context, taskID, contextID string) wire.Result {
	return c.callWithHistory(func(length *int) wire.Result {
		params := &a2a.ListTasksRequest{ContextID: contextID, PageSize: pageSizes[0], HistoryLength: length}

		return c.call(ctx, params, func(page gjson.Result) wire.Result {
			return decode.TaskWithTranscript(decode.ListedTask(page, taskID), taskID)
		})
	})
}

// getWholeHistory reads an ended task again, without a historyLength, because the evidence of its work may be in the
// part that was cut. LangGraph's Agent Server 0.16 refuses a length above 10, but returns everything without one.
func (c *Client) getWholeHistory(ctx context.Context, cut wire.Result) wire.Result {
	whole := c.callTask(ctx, cut.Task.ID, &a2a.GetTaskRequest{ID: a2a.TaskID(cut.Task.ID)})

	hasWholeHistory := whole.Task != nil && whole.Task.State.Terminal() && len(whole.Task.History) >= len(cut.Task.History)
	maySucceedLater := whole.Task == nil && whole.Outcome != wire.Refused && whole.Code != wire.CodeResponseTooLarge
	if hasWholeHistory || maySucceedLater {
		return whole
	}

	cut.Task.HistoryIncomplete = true
	return cut
}

// getLargeTask returns what can be read of a task whose response was too large.
func (c *Client) getLargeTask(ctx context.Context, taskID string, tooLarge wire.Result) wire.Result {
	short := c.getWithoutHistory(ctx, taskID)

	// A failure that may pass must not end the job without its results.
	isLasting := isTooLarge(short) || short.Outcome == wire.Refused
	if !isLasting {
		return short
	}

	if tooLarge.Task != nil {
		return tooLarge
	}
	if listed := c.findListedTask(ctx, taskID); listed != nil {
		return wire.Result{Outcome: wire.Accepted, Task: listed}
	}
	return tooLarge
}

// completeTruncatedResponse replaces the task in the response to a message, if it can be read without its history. The
// message has been accepted, whatever that call returns.
func (c *Client) completeTruncatedResponse(ctx context.Context, response wire.Result) wire.Result {
	ctx, cancel := c.WithTimeout(ctx, taskCheckTimeout)
	defer cancel()

	short := c.getWithoutHistory(ctx, response.Task.ID)
	if short.Task != nil && !isTooLarge(short) && short.Task.State == response.Task.State {
		response.Task = short.Task
	}
	return response
}

// getWithoutHistory reads a task whose history may be all that makes it too large. It asks for one message and drops
// it, because some agents take a historyLength of 0 for an absent one.
func (c *Client) getWithoutHistory(ctx context.Context, taskID string) wire.Result {
	result := c.callTask(ctx, taskID, &a2a.GetTaskRequest{ID: a2a.TaskID(taskID), HistoryLength: new(1)})

	task := result.Task
	if task == nil || task.Truncated {
		return result
	}
	if task.MessageFromHistory {
		// That message may be only the last fragment of the agent's answer or question.
		return decode.DropPartialResults(result)
	}

	decode.DropHistory(task)
	task.HistoryIncomplete = true
	task.HistoryTooLarge = true
	return result
}

func isTooLarge(result wire.Result) bool {
	return result.Code == wire.CodeResponseTooLarge || (result.Task != nil && result.Task.Truncated)
}
