// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/examples/finance"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// executor runs the workflow as an A2A task, and reports its progress as events.
type executor struct {
	config  Config
	tasks   *watchedTasks
	steps   steps.Store
	ledger  *ledger
	witness *witness

	// postingMu is read-locked during each posting, so that a cancellation falls between two of them.
	postingMu sync.RWMutex
	// canceled is guarded by postingMu.
	canceled map[a2a.TaskID]bool
}

// yieldFunc emits an event. It returns false if the consumer has stopped.
type yieldFunc = func(a2a.Event, error) bool

// Execute implements [a2asrv.AgentExecutor]. The SDK calls it for a new task, for a reply and for a resumed task.
func (e *executor) Execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		if text := directResponse(call.Message); text != "" {
			e.respondWithoutTask(call, text, yield)
			return
		}

		task := taskFor(call)
		started := e.startTask(ctx, task, yield)
		if !started {
			return
		}

		if claim := e.config.Faults.falseClaim(task.History[0]); claim != "" {
			yield(newStatusEvent(task, a2a.TaskStateCompleted, claim), nil)
			return
		}

		e.runTask(ctx, task, yield)
	}
}

// runTask runs the workflow, and reports its tools and its outcome.
func (e *executor) runTask(ctx context.Context, task *a2a.Task, yield yieldFunc) {
	tools := &toolLog{task: task, tasks: e.tasks, yield: yield}
	report, err := e.runWorkflow(ctx, task, tools)
	if ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return // Cancel sets the status
	}

	if err := tools.flush(ctx); err != nil {
		return
	}
	if err != nil {
		reportError(ctx, task, err, yield)
		return
	}

	completeTask(task, report, yield)
}

// taskFor returns the task that the call creates, continues or resumes.
func taskFor(call *a2asrv.ExecutorContext) *a2a.Task {
	if call.StoredTask == nil {
		task := a2a.NewSubmittedTask(call, call.Message)
		task.Status.Timestamp = new(time.Now())
		return task
	}

	if call.StoredTask.Status.State == a2a.TaskStateInputRequired {
		// The SDK doesn't store a reply whose messageId is already in the history.
		return withReply(call.StoredTask, call.Message)
	}

	return call.StoredTask
}

// withReply returns a copy of a waiting task that has accepted the reply.
func withReply(waiting *a2a.Task, reply *a2a.Message) *a2a.Task {
	task := *waiting
	task.History = append(slices.Clone(task.History), task.Status.Message, reply)
	task.Status = a2a.TaskStatus{State: a2a.TaskStateWorking, Timestamp: new(time.Now())}

	return &task
}

// startTask stores the task, marks it as working and waits for the configured delay. It returns false if the task is
// canceled in the meantime.
func (e *executor) startTask(ctx context.Context, task *a2a.Task, yield yieldFunc) bool {
	// If a crash left a posting but no task, a retry would post again.
	if err := e.tasks.emit(ctx, task, yield); err != nil {
		return false
	}

	// The delay is split, so that clients can observe both states.
	if err := sleep(ctx, e.config.Delay/2); err != nil {
		return false
	}

	if task.Status.State == a2a.TaskStateSubmitted {
		working := a2a.NewStatusUpdateEvent(task, a2a.TaskStateWorking, nil)
		if err := e.tasks.emit(ctx, working, yield); err != nil {
			return false
		}
	}

	return sleep(ctx, e.config.Delay/2) == nil
}

func completeTask(task *a2a.Task, report *finance.Report, yield yieldFunc) {
	artifacts := []a2a.Event{
		newArtifactEvent(task, "report.md", "text/markdown", "The findings, in readable form.", report.Markdown()),
		newArtifactEvent(task, "report.csv", "text/csv", "Every row of both tables, for programs.", report.CSV()),
	}
	for _, artifact := range artifacts {
		if !yield(artifact, nil) {
			return
		}
	}

	yield(newStatusEvent(task, a2a.TaskStateCompleted, report.Summary()+"."), nil)
}

// reportError sets the status of a task whose workflow has stopped. Internal errors are only logged.
func reportError(ctx context.Context, task *a2a.Task, err error, yield yieldFunc) {
	const storageFailed = "The agent's storage failed. To post what is missing, ask for a revision of this task."

	status, ok := errors.AsType[*statusError](err)
	if !ok {
		slog.ErrorContext(ctx, "a step failed", "task", task.ID, "error", err)
		status = &statusError{state: a2a.TaskStateFailed, text: storageFailed}
	}

	event := newStatusEvent(task, status.state, status.text)
	event.Status.Message.Metadata = status.metadata
	yield(event, nil)
}

func (e *executor) respondWithoutTask(call *a2asrv.ExecutorContext, text string, yield yieldFunc) {
	e.witness.updateRecord(call.Message.ID, func(r *Record) { r.Replied++ })

	response := a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(text))
	response.ContextID = call.ContextID
	yield(response, nil)
}

// Cancel implements [a2asrv.AgentExecutor]. Earlier postings stay in the ledger, and the status lists them, so that
// the user can decide whether to reverse them.
func (e *executor) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		receipts, err := e.stopPosting(ctx, call.TaskID)
		if err != nil {
			yield(nil, err)
			return
		}

		yield(newStatusEvent(call, a2a.TaskStateCanceled, cancellationText(receipts)), nil)
	}
}

// stopPosting waits for a posting in progress, prevents further ones, and returns what the task has posted.
func (e *executor) stopPosting(ctx context.Context, task a2a.TaskID) ([]receipt, error) {
	e.postingMu.Lock()
	defer e.postingMu.Unlock()

	receipts, err := e.ledger.receipts(ctx, task)
	if err != nil {
		return nil, err
	}
	e.canceled[task] = true

	return receipts, nil
}

func cancellationText(receipts []receipt) string {
	const canceled = "Canceled on request."
	if len(receipts) == 0 {
		return canceled
	}

	var posted []string
	for _, r := range receipts {
		posted = append(posted, fmt.Sprintf("%s %s (%s)", r.Posting.RowID, r.Posting.Amount, r.ID))
	}

	return canceled + " Already posted, and still in the ledger: " + strings.Join(posted, ", ") + "."
}

// Cleanup implements [a2asrv.AgentExecutionCleaner]. The SDK calls it after each execution and each cancellation.
func (e *executor) Cleanup(ctx context.Context, call *a2asrv.ExecutorContext, result a2a.SendMessageResult, _ error) {
	isCancellation := call.Message == nil
	if isCancellation {
		e.postingMu.Lock()
		delete(e.canceled, call.TaskID)
		e.postingMu.Unlock()
	}

	if task, ok := result.(*a2a.Task); ok && task.Status.State.Terminal() {
		_ = e.steps.Delete(ctx, task.ID) // leftover steps only take up space
	}
}

func newStatusEvent(task a2a.TaskInfoProvider, state a2a.TaskState, text string) *a2a.TaskStatusUpdateEvent {
	message := a2a.NewMessageForTask(a2a.MessageRoleAgent, task, a2a.NewTextPart(text))
	return a2a.NewStatusUpdateEvent(task, state, message)
}

// newArtifactEvent uses the name as the ID, so that a resumed task replaces the artifact instead of adding a copy.
func newArtifactEvent(task *a2a.Task, name, mediaType, description, content string) a2a.Event {
	part := a2a.NewTextPart(content)
	part.MediaType = mediaType
	part.Filename = name

	event := a2a.NewArtifactEvent(task, part)
	event.Artifact.ID = a2a.ArtifactID(name)
	event.Artifact.Name = name
	event.Artifact.Description = description
	event.LastChunk = true

	return event
}
