// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// Step calls action and records its result with the task. If the task runs again, after a crash or a reply, a finished
// step only returns the recorded result. An interrupted step runs again with its recorded input and the same key.
// Send that key as the idempotency key of the API that action calls: only that API can drop the second call.
//
// If action returns an error, the step stays unfinished. The execution can then only try the same step again, with the
// same name and input, and Step refuses any other step. A later execution also uses the recorded input. To go on after
// an expected failure, such as a declined card, return that failure as part of the result so that it is recorded.
//
// ctx must come from the Execute method of a [Config.Executor]. Each execution of a task must reach the same steps in
// the same order, and steps can't be concurrent or nested. The input and the result are stored as JSON.
func Step[In, Out any](
	ctx context.Context, name string, input In, action func(ctx context.Context, key string, input In) (Out, error),
) (Out, error) {
	run, ok := ctx.Value(runKey{}).(*steps.Run)
	if !ok {
		var none Out
		return none, errors.New("idempotency: Step needs the context of an executor that was passed to New")
	}
	return steps.Do(ctx, run, name, input, action)
}

type runKey struct{}

// executor stores each task before the agent's own executor starts. If an effect came first, a crash would leave no
// task, and the next copy of the message would repeat the effect under another task id and another key.
type executor struct {
	a2asrv.AgentExecutor
	steps steps.Store
	// cancelations maps the id of each task whose Cancel is running to a channel that is closed when Cancel returns.
	cancelations *sync.Map
}

func (e executor) Execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if call.StoredTask == nil && !yield(a2a.NewSubmittedTask(call, call.Message), nil) {
			return
		}
		if err := dedup.WaitForTask(ctx); err != nil {
			yield(nil, err)
			return
		}
		// Many executors take a stored task to mean that the caller has replied, and would act without asking.
		if ctx.Value(resumedFirstMessageKey{}) == call.TaskID {
			call.StoredTask, call.Message.TaskID = nil, ""
		}
		ctx := context.WithValue(ctx, runKey{}, steps.NewRun(e.steps, call.TaskID))
		var state a2a.TaskState
		for event, err := range e.AgentExecutor.Execute(ctx, call) {
			if response, ok := event.(*a2a.Message); ok && response != nil { // the SDK allows none once a task exists
				result := *response
				result.TaskID, result.ContextID = call.TaskID, call.ContextID
				event = a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, &result)
			}
			state = cmp.Or(readState(event), state)
			if !yield(event, err) {
				return
			}
		}
		if state.Terminal() || state == a2a.TaskStateInputRequired || state == a2a.TaskStateAuthRequired {
			return
		}
		// Cancel may have made the executor return. The SDK keeps the first final state, so Cancel has to yield first.
		if done, ok := e.cancelations.Load(call.TaskID); ok {
			<-done.(chan struct{})
		}
		text := a2a.NewTextPart("The agent's executor returned without ending the task or asking a question.")
		reason := a2a.NewMessageForTask(a2a.MessageRoleAgent, call, text)
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateFailed, reason), nil)
	}
}

// readState returns the state that an event sets, or the empty state if it sets none.
func readState(event a2a.Event) a2a.TaskState {
	if task, ok := event.(*a2a.Task); ok && task != nil {
		return task.Status.State
	}
	if update, ok := event.(*a2a.TaskStatusUpdateEvent); ok && update != nil {
		return update.Status.State
	}
	return ""
}

func (e executor) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		done := make(chan struct{})
		e.cancelations.Store(call.TaskID, done)
		defer close(done)
		defer e.cancelations.Delete(call.TaskID)
		e.AgentExecutor.Cancel(ctx, call)(yield)
	}
}

// Cleanup forwards the SDK's optional call, which embedding the agent's executor would hide.
func (e executor) Cleanup(ctx context.Context, call *a2asrv.ExecutorContext, result a2a.SendMessageResult, err error) {
	if cleaner, ok := e.AgentExecutor.(a2asrv.AgentExecutionCleaner); ok {
		cleaner.Cleanup(ctx, call, result, err)
	}
}

// resumableTasks stores no failure once the agent is shutting down. An executor that stops for the shutdown looks like
// one that has failed, but its task has to stay unfinished so that the next start resumes it.
type resumableTasks struct {
	taskstore.Store
	isShuttingDown func() bool
}

func (s resumableTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	if req.Task.Status.State == a2a.TaskStateFailed && s.isShuttingDown() {
		return 0, errors.New("the agent is shutting down, and resumes the task at its next start")
	}
	return s.Store.Update(ctx, req)
}

type taskOwnerKey struct{}

// preferTaskOwner lets a resumed task use the task store. It has no request from which principal could name the caller.
func preferTaskOwner(principal taskstore.Authenticator) taskstore.Authenticator {
	return func(ctx context.Context) (string, error) {
		if owner, ok := ctx.Value(taskOwnerKey{}).(string); ok {
			return owner, nil
		}
		return principal(ctx)
	}
}

// resumedFirstMessageKey holds the id of a task that is resumed with its first message, and not with a reply.
type resumedFirstMessageKey struct{}

// resumeTask runs the executor again with the caller's last message. It bypasses the table, which knows that message.
func resumeTask(ctx context.Context, sdk a2asrv.RequestHandler, stored *taskstore.StoredTask) error {
	ctx, call := a2asrv.NewCallContext(context.WithValue(ctx, taskOwnerKey{}, stored.User), nil)
	call.User = a2asrv.NewAuthenticatedUser(stored.User, nil)
	for i, message := range slices.Backward(stored.Task.History) {
		if message != nil && message.Role != a2a.MessageRoleAgent {
			if i == 0 || message.TaskID == "" {
				ctx = context.WithValue(ctx, resumedFirstMessageKey{}, stored.Task.ID)
			}
			message.TaskID = stored.Task.ID
			return sendWithinLimit(ctx, sdk, message)
		}
	}
	return errors.New("the executor has removed the caller's message from the task's history")
}

// sendWithinLimit sends a message again for as long as the SDK's concurrency limit refuses it. The SDK has no error
// value for that refusal, so only the text identifies it.
func sendWithinLimit(ctx context.Context, sdk a2asrv.RequestHandler, message *a2a.Message) error {
	for delay := 50 * time.Millisecond; ; delay = min(2*delay, 5*time.Second) {
		_, err := sdk.SendMessage(ctx, &a2a.SendMessageRequest{Message: message})
		if err == nil || !strings.HasPrefix(err.Error(), "create execution failure: concurrency quota exceeded") {
			return err
		}
		select {
		case <-time.After(delay/2 + rand.N(delay/2)): // simultaneous attempts would compete for the same slots
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
