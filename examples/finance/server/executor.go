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

// executor runs reconciliations as A2A tasks.
type executor struct {
	config  Config
	tasks   *watchedTasks
	steps   steps.Store
	ledger  *ledger
	witness *witness

	// posting is held during each posting, so that a cancellation falls between two of them. It guards isCanceled.
	posting    sync.RWMutex
	isCanceled map[a2a.TaskID]bool
}

// runSteps is the work on a task. After a reply or a crash it runs from the top, and finished steps only return their
// recorded results.
func (e *executor) runSteps(ctx context.Context, task *a2a.Task) (*finance.Report, error) {
	run := steps.NewRun(e.steps, task.ID)

	// Step 1
	req, err := compute(ctx, run, "read", func() (*request, error) { return e.readRequest(ctx, task) })
	if err != nil {
		return nil, err
	}
	// Step 2
	report, err := compute(ctx, run, "reconcile", func() (*finance.Report, error) { return reconcile(req) })
	if err != nil {
		return nil, err
	}
	// Step 3 ends the execution with a question until every unusual adjustment has a decision.
	report, err = compute(ctx, run, "approve", func() (*finance.Report, error) {
		report.ApplyDecisions(req.Decisions)
		if undecided := report.ApplyDecisions(readDecisions(task.History)); e.config.Approval && len(undecided) > 0 {
			return nil, askAbout(task, undecided[0])
		}
		return report, nil
	})
	if err != nil {
		return nil, err
	}
	// Step 4 records the plan, because a newer program or a language model might plan differently after a restart.
	report.Postings, err = compute(ctx, run, "plan", func() ([]finance.Posting, error) {
		return report.PlanPostings(req.Posted), nil
	})
	if err != nil {
		return nil, err
	}
	// From step 5 on, each posting is a step.
	for _, posting := range report.Postings {
		if _, err := steps.Do(ctx, run, "post", posting, e.postFor(task.ID)); err != nil {
			return nil, err
		}
	}
	for _, id := range task.History[0].ReferenceTasks {
		report.Revises = append(report.Revises, string(id))
	}
	return report, nil
}

// compute runs a step that has no effect outside the agent, and so needs neither a key nor a recorded input.
func compute[T any](ctx context.Context, run *steps.Run, name string, action func() (T, error)) (T, error) {
	return steps.Do(ctx, run, name, any(nil), func(context.Context, string, any) (T, error) { return action() })
}

func reconcile(req *request) (*finance.Report, error) {
	report, err := finance.Reconcile(req.Tables["ledger"], req.Tables["bank"])
	for i := 0; err == nil && i < len(req.LeaveOut); i++ {
		err = report.LeaveOut(req.LeaveOut[i])
	}
	if err != nil {
		return nil, &ending{state: a2a.TaskStateFailed, text: fmt.Sprintf("%.500s.", err)}
	}
	return report, nil
}

// postFor returns the action of a posting step. After a crash it runs again with the same key, and the ledger returns
// the first receipt.
func (e *executor) postFor(task a2a.TaskID) func(context.Context, string, finance.Posting) (string, error) {
	return func(ctx context.Context, key string, posting finance.Posting) (string, error) {
		e.posting.RLock()
		defer e.posting.RUnlock()
		if e.isCanceled[task] {
			return "", context.Canceled
		}
		receipt, err := e.ledger.post(ctx, key, posting)
		e.config.Faults.crashAfter(receipt)
		return receipt.ID, err
	}
}

// ending is the error by which a step ends the execution with a status for the client.
type ending struct {
	state    a2a.TaskState
	text     string
	metadata map[string]any
}

func (e *ending) Error() string { return e.text }

func (e *ending) newEvent(task a2a.TaskInfoProvider) a2a.Event {
	message := a2a.NewMessageForTask(a2a.MessageRoleAgent, task, a2a.NewTextPart(e.text))
	message.Metadata = e.metadata
	return a2a.NewStatusUpdateEvent(task, e.state, message)
}

func rejectf(format string, args ...any) error {
	return &ending{state: a2a.TaskStateRejected, text: fmt.Sprintf(format, args...)}
}

// Execute implements [a2asrv.AgentExecutor]. The SDK calls it for a new task, for a reply and for a resumed task.
func (e *executor) Execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if text := findDirectResponse(call.Message); text != "" {
			e.witness.updateRecord(call.Message.ID, func(r *Record) { r.Replied++ })
			response := a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(text))
			response.ContextID = call.ContextID
			yield(response, nil)
			return
		}
		task, ok := e.startTask(ctx, call, yield)
		if !ok {
			return
		}
		report, err := e.runSteps(ctx, task)
		end, hasEnding := errors.AsType[*ending](err)
		switch {
		case ctx.Err() != nil || errors.Is(err, context.Canceled):
			return // Cancel sets the status
		case err == nil:
			if !yield(newArtifact(task, "report.md", "text/markdown", "The findings, for people.", report.Markdown()), nil) ||
				!yield(newArtifact(task, "report.csv", "text/csv", "Every row of both tables, for programs.", report.CSV()), nil) {
				return
			}
			end = &ending{state: a2a.TaskStateCompleted, text: report.Summary() + "."}
		case !hasEnding:
			slog.ErrorContext(ctx, "a step failed", "task", task.ID, "error", err)
			end = &ending{state: a2a.TaskStateFailed,
				text: "The agent's storage failed. To post what is missing, ask for a revision of this task."}
		}
		yield(end.newEvent(task), nil)
	}
}

// startTask stores the task, sets it to working and lets the configured delay pass. It fails if the task is canceled.
func (e *executor) startTask(
	ctx context.Context, call *a2asrv.ExecutorContext, yield func(a2a.Event, error) bool,
) (*a2a.Task, bool) {
	task := call.StoredTask
	if task == nil {
		task = a2a.NewSubmittedTask(call, call.Message)
		task.Status.Timestamp = new(time.Now())
	} else if task.Status.State == a2a.TaskStateInputRequired {
		task = acceptReply(task, call.Message) // the SDK doesn't store a reply whose messageId is in the history
	}
	// The SDK stores events in the background. If a crash left a posting but no task, the next copy would post again.
	stored := e.tasks.nextWrite(task.ID)
	if !yield(task, nil) || receive(ctx, stored) != nil || sleep(ctx, e.config.Delay/2) != nil {
		return nil, false
	}
	isNew := task.Status.State == a2a.TaskStateSubmitted
	if isNew && !yield(a2a.NewStatusUpdateEvent(task, a2a.TaskStateWorking, nil), nil) {
		return nil, false
	}
	return task, sleep(ctx, e.config.Delay/2) == nil
}

func acceptReply(waiting *a2a.Task, reply *a2a.Message) *a2a.Task {
	task := *waiting
	task.History = append(slices.Clone(task.History), task.Status.Message, reply)
	task.Status = a2a.TaskStatus{State: a2a.TaskStateWorking, Timestamp: new(time.Now())}
	return &task
}

// newArtifact uses the name as the id, so that a resumed task replaces the artifact instead of adding a copy.
func newArtifact(task *a2a.Task, name, mediaType, description, content string) a2a.Event {
	part := a2a.NewTextPart(content)
	part.MediaType, part.Filename = mediaType, name
	event := a2a.NewArtifactEvent(task, part)
	event.Artifact.ID, event.Artifact.Name, event.Artifact.Description = a2a.ArtifactID(name), name, description
	event.LastChunk = true
	return event
}

// Cancel implements [a2asrv.AgentExecutor]. A posting in progress finishes, and none follows. Earlier postings stay,
// and the status lists them: a person must decide whether to reverse them.
func (e *executor) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		e.posting.Lock()
		receipts, err := e.ledger.listReceipts(ctx, call.TaskID)
		e.isCanceled[call.TaskID] = err == nil
		e.posting.Unlock()
		end := ending{state: a2a.TaskStateCanceled, text: "Canceled on request."}
		var posted []string
		for _, r := range receipts {
			posted = append(posted, fmt.Sprintf("%s %s (%s)", r.Posting.About, r.Posting.Amount, r.ID))
		}
		if len(posted) > 0 {
			end.text += " Already posted, and still in the ledger: " + strings.Join(posted, ", ") + "."
		}
		yield(end.newEvent(call), err)
	}
}

// Cleanup implements [a2asrv.AgentExecutionCleaner]. The SDK calls it after each execution and each cancellation.
func (e *executor) Cleanup(ctx context.Context, call *a2asrv.ExecutorContext, result a2a.SendMessageResult, _ error) {
	if call.Message == nil {
		e.posting.Lock()
		delete(e.isCanceled, call.TaskID)
		e.posting.Unlock()
	}
	if task, ok := result.(*a2a.Task); ok && task.Status.State.Terminal() {
		_ = e.steps.Delete(ctx, task.ID) // leftover steps only take space
	}
}
