// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"cmp"
	"context"
	"iter"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

type events = iter.Seq2[a2a.Event, error]

// executor stores each task before the wrapped executor starts. If a side effect came first, a crash would leave no
// task, and the next copy of the message would repeat the effect under a new task id and idempotency key.
type executor struct {
	a2asrv.AgentExecutor
	steps steps.Store
	// cancellations maps the id of each task that is being canceled to a channel that is closed when Cancel returns.
	cancellations sync.Map
}

func (e *executor) Execute(ctx context.Context, call *a2asrv.ExecutorContext) events {
	return func(yield func(a2a.Event, error) bool) {
		if call.StoredTask == nil {
			task := a2a.NewSubmittedTask(call, call.Message)
			if !yield(task, nil) {
				return
			}
		}
		if err := dedup.WaitForTask(ctx); err != nil {
			yield(nil, err)
			return
		}

		// Many executors take a stored task to mean that the caller has replied, and would act without asking.
		if resumesFirstMessage(ctx, call.TaskID) {
			call.StoredTask = nil
			call.Message.TaskID = ""
		}

		ctx := context.WithValue(ctx, runKey{}, steps.NewRun(e.steps, call.TaskID))
		var state a2a.TaskState
		for event, err := range e.AgentExecutor.Execute(ctx, call) {
			event = asTaskEvent(call, event)
			state = cmp.Or(stateOf(event), state)
			if !yield(event, err) {
				return
			}
		}

		awaitsReply := state == a2a.TaskStateInputRequired || state == a2a.TaskStateAuthRequired
		if state.Terminal() || awaitsReply {
			return
		}

		// Cancel may have stopped the executor. The SDK keeps the first terminal state, so let Cancel yield first.
		e.waitForCancellation(call.TaskID)
		yield(unfinishedFailure(call), nil)
	}
}

func (e *executor) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) events {
	return func(yield func(a2a.Event, error) bool) {
		done := make(chan struct{})
		defer close(done)

		e.cancellations.Store(call.TaskID, done)
		defer e.cancellations.Delete(call.TaskID)

		e.AgentExecutor.Cancel(ctx, call)(yield)
	}
}

// Cleanup forwards this optional method, which wrapping the executor would otherwise hide from the SDK.
func (e *executor) Cleanup(ctx context.Context, call *a2asrv.ExecutorContext, result a2a.SendMessageResult, err error) {
	if cleaner, ok := e.AgentExecutor.(a2asrv.AgentExecutionCleaner); ok {
		cleaner.Cleanup(ctx, call, result, err)
	}
}

// waitForCancellation blocks while Cancel is running for a task.
func (e *executor) waitForCancellation(id a2a.TaskID) {
	if done, ok := e.cancellations.Load(id); ok {
		<-done.(chan struct{})
	}
}

// asTaskEvent converts a direct response, which the SDK rejects once a task exists, to the task's completion.
// It returns other events unchanged.
func asTaskEvent(call *a2asrv.ExecutorContext, event a2a.Event) a2a.Event {
	response, ok := event.(*a2a.Message)
	if !ok || response == nil {
		return event
	}

	result := *response
	result.TaskID = call.TaskID
	result.ContextID = call.ContextID
	return a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, &result)
}

// stateOf returns the task state that an event sets, or "" if it sets none.
func stateOf(event a2a.Event) a2a.TaskState {
	if task, ok := event.(*a2a.Task); ok && task != nil {
		return task.Status.State
	}
	if update, ok := event.(*a2a.TaskStatusUpdateEvent); ok && update != nil {
		return update.Status.State
	}
	return ""
}

// unfinishedFailure returns the event that fails a task whose executor returned prematurely.
func unfinishedFailure(call *a2asrv.ExecutorContext) a2a.Event {
	text := a2a.NewTextPart("The agent's executor returned without ending the task or asking a question.")
	reason := a2a.NewMessageForTask(a2a.MessageRoleAgent, call, text)
	return a2a.NewStatusUpdateEvent(call, a2a.TaskStateFailed, reason)
}
