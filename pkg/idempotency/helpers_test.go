// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"database/sql"
	"iter"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

// patience limits the wait for something that should happen immediately.
const patience = 30 * time.Second

// newConfig returns a valid configuration with an empty database. Its executor responds directly with "done".
func newConfig(t *testing.T) idempotency.Config {
	t.Helper()

	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	return idempotency.Config{
		DB:        db,
		Card:      &a2a.AgentCard{},
		Principal: idempotency.AuthenticatedUser,
		Options:   []a2asrv.RequestHandlerOption{a2asrv.WithCallInterceptors(authenticator{})},
		Executor: newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("done")), nil)
		}),
	}
}

// newResumingConfig is like newConfig, but resumes interrupted tasks almost at once.
func newResumingConfig(t *testing.T) idempotency.Config {
	t.Helper()

	config := newConfig(t)
	config.Resume = true
	config.ResumeDelay = time.Millisecond
	return config
}

// startAgent starts an agent. Starting another one on the same database simulates a restart after a crash.
func startAgent(t *testing.T, config idempotency.Config) *idempotency.Agent {
	t.Helper()
	return startAgentUntil(t.Context(), t, config)
}

func startAgentUntil(ctx context.Context, t *testing.T, config idempotency.Config) *idempotency.Agent {
	t.Helper()

	agent, err := idempotency.New(ctx, config)
	if err != nil {
		t.Fatalf("starting the agent: %v", err)
	}
	return agent
}

func execSQL(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.Exec(statement); err != nil {
		t.Fatal(err)
	}
}

type (
	yieldFunc   = func(a2a.Event, error) bool
	executeFunc = func(context.Context, *a2asrv.ExecutorContext, yieldFunc)
)

func newExecutor(execute executeFunc) a2asrv.AgentExecutorFunc {
	return func(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield yieldFunc) { execute(ctx, call, yield) }
	}
}

// newBlockingExecutor returns an executor that runs until the test ends.
func newBlockingExecutor(t *testing.T) a2asrv.AgentExecutorFunc {
	return newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) { <-t.Context().Done() })
}

// submitAndComplete yields the task before its status, as executors for the plain SDK do.
func submitAndComplete(call *a2asrv.ExecutorContext, yield yieldFunc) {
	if yield(a2a.NewSubmittedTask(call, call.Message), nil) {
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	}
}

// cancelHook is an executor that calls onCancel before it cancels a task.
type cancelHook struct {
	a2asrv.AgentExecutor
	onCancel func()
}

func (c cancelHook) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		c.onCancel()
		c.AgentExecutor.Cancel(ctx, call)(yield)
	}
}

type userKey struct{}

// asUser returns the context of a request that the authenticator attributes to the user.
func asUser(t *testing.T, user string) context.Context {
	return context.WithValue(t.Context(), userKey{}, user)
}

type authenticator struct {
	a2asrv.PassthroughCallInterceptor
}

func (authenticator) Before(ctx context.Context, call *a2asrv.CallContext, _ *a2asrv.Request) (context.Context, any, error) {
	name, _ := ctx.Value(userKey{}).(string)
	if name == "" {
		return ctx, nil, a2a.ErrUnauthenticated
	}

	call.User = a2asrv.NewAuthenticatedUser(name, nil)
	return ctx, nil, nil
}

const firstMessageID = "m"

// newRequest always returns the same message, so a user's second request is a duplicate.
func newRequest() *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{
		Message: &a2a.Message{ID: firstMessageID, Role: a2a.MessageRoleUser, Parts: a2a.ContentParts{a2a.NewTextPart("tea")}},
	}
}

func newReply(task *a2a.Task) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: a2a.NewMessageForTask(a2a.MessageRoleUser, task, a2a.NewTextPart("yes"))}
}

// send sends newRequest as the user, and returns the task.
func send(t *testing.T, agent *idempotency.Agent, user string) *a2a.Task {
	t.Helper()
	return sendRequest(t, agent, user, newRequest())
}

// sendWithoutWaiting is like send, but returns while the executor may still run.
func sendWithoutWaiting(t *testing.T, agent *idempotency.Agent, user string) *a2a.Task {
	t.Helper()

	request := newRequest()
	request.Config = &a2a.SendMessageConfig{ReturnImmediately: true}
	return sendRequest(t, agent, user, request)
}

func sendRequest(t *testing.T, agent *idempotency.Agent, user string, request *a2a.SendMessageRequest) *a2a.Task {
	t.Helper()

	result, err := agent.RequestHandler().SendMessage(asUser(t, user), request)
	if err != nil {
		t.Fatalf("sending as %s: %v", user, err)
	}

	task, ok := result.(*a2a.Task)
	if !ok {
		t.Fatalf("got %+v, want a task", result)
	}
	return task
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()

	deadline := time.Now().Add(patience)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// waitForEnd repeats the user's message until its task has ended, and returns the task.
func waitForEnd(t *testing.T, agent *idempotency.Agent, user string) *a2a.Task {
	t.Helper()

	var task *a2a.Task
	waitFor(t, "the task to end", func() bool {
		task = send(t, agent, user)
		return task.Status.State.Terminal()
	})
	return task
}

func wantState(t *testing.T, task *a2a.Task, want a2a.TaskState) {
	t.Helper()
	if task.Status.State != want {
		t.Errorf("the task has the status %+v, want the state %s", task.Status, want)
	}
}

func wantHistoryLength(t *testing.T, task *a2a.Task, want int) {
	t.Helper()
	if got := len(task.History); got != want {
		t.Errorf("the history has %d messages, want %d", got, want)
	}
}

// statusText returns the text of the task's status message, if it has one.
func statusText(task *a2a.Task) string {
	if task.Status.Message == nil {
		return ""
	}
	return task.Status.Message.Parts[0].Text()
}

func wantErrorWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

func errorOf[T any](_ T, err error) error { return err }
