// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/limiter"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
)

func TestNewResumesATaskAsItsOwnerAndLaterDeletesIt(t *testing.T) {
	config := newResumingConfig(t)
	payWith := func(ctx context.Context, receipt string) (string, error) {
		return idempotency.Step(ctx, "pay", 1, func(context.Context, string, int) (string, error) { return receipt, nil })
	}

	// The first process pays, and never finishes the task.
	paid := make(chan error, 1)
	config.Executor = newExecutor(func(ctx context.Context, _ *a2asrv.ExecutorContext, _ yieldFunc) {
		_, err := payWith(ctx, "first receipt")
		paid <- err
		<-t.Context().Done()
	})
	sendWithoutWaiting(t, startAgent(t, config), "ann")
	if err := <-paid; err != nil {
		t.Fatalf("paying: %v", err)
	}

	// The second process replays the payment.
	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		receipt, err := payWith(ctx, "second receipt")
		yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(call.User.Name+": "+receipt)), err)
	})
	task := waitForEnd(t, startAgent(t, config), "ann")
	const want = "ann: first receipt"
	if got := statusText(task); got != want {
		t.Errorf("the resumed task returned %q, want %q", got, want)
	}

	// The third process starts after the retention period.
	expireTasksAndMessages(t, config)
	startAgent(t, config)
	waitFor(t, "empty tables", func() bool {
		const query = "SELECT count(*) FROM (SELECT 1 FROM a2a_tasks UNION SELECT 1 FROM a2a_steps UNION SELECT 1 FROM a2a_dedup_messages)"
		var rows int
		err := config.DB.QueryRow(query).Scan(&rows)
		return err == nil && rows == 0
	})
}

func TestNewResumesATaskWhoseExecutorStoppedForAShutdown(t *testing.T) {
	config := newResumingConfig(t)
	lifetime, shutDown := context.WithCancel(t.Context())
	defer shutDown()

	stopping := config
	stopping.Executor = newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
		shutDown()
		yield(nil, lifetime.Err())
	})
	result, err := startAgentUntil(lifetime, t, stopping).RequestHandler().SendMessage(asUser(t, "ann"), newRequest())
	if err == nil {
		t.Fatalf("during the shutdown, got %+v, want an error", result)
	}

	restarted := startAgent(t, config)

	wantState(t, waitForEnd(t, restarted, "ann"), a2a.TaskStateCompleted)
}

func TestNewSkipsATaskThatItCannotDecode(t *testing.T) {
	config := newResumingConfig(t)
	interruptTasks(t, config, "ann", "bob")
	corruptTasksOf(t, config, "ann")

	restarted := startAgent(t, config)

	waitForEnd(t, restarted, "bob")
}

func TestNewResumesAFirstMessageWithoutAStoredTask(t *testing.T) {
	config := newResumingConfig(t)
	interruptTasks(t, config, "ann")
	calls := make(chan a2asrv.ExecutorContext, 1)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		calls <- *call
		submitAndComplete(call, yield)
	})

	task := waitForEnd(t, startAgent(t, config), "ann")

	call := <-calls
	if call.StoredTask != nil {
		t.Errorf("the executor got the stored task %+v, want none", call.StoredTask)
	}
	if call.Message.TaskID != "" {
		t.Errorf("the message names task %s, want none", call.Message.TaskID)
	}
	wantState(t, task, a2a.TaskStateCompleted)
	wantHistoryLength(t, task, 1)
}

func TestNewResumesAReplyWithTheWorkingTask(t *testing.T) {
	config := newResumingConfig(t)
	replies := make(chan *a2asrv.ExecutorContext, 2)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		if call.Message.ID == firstMessageID {
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateInputRequired, nil), nil)
			return
		}
		replies <- call
		<-t.Context().Done()
	})
	agent := startAgent(t, config)
	reply := newReply(send(t, agent, "ann"))

	go func() { _, _ = agent.RequestHandler().SendMessage(asUser(t, "ann"), reply) }()
	original := <-replies
	restarted := startAgent(t, config)
	resumed := <-replies

	wantReplyToWorkingTask(t, original)
	wantReplyToWorkingTask(t, resumed)
	if _, err := restarted.RequestHandler().SendMessage(asUser(t, "ann"), reply); err != nil {
		t.Errorf("a duplicate of the reply got error %v, want none", err)
	}
}

func TestNewResumesMoreTasksThanMayRunConcurrently(t *testing.T) {
	users := []string{"ann", "bob", "eve"}
	config := newResumingConfig(t)
	interruptTasks(t, config, users...)

	// One task may run at a time, and the first one runs until every task has tried to start.
	var attempts atomic.Int32
	allAttempted := make(chan struct{})
	config.Options = append(config.Options, a2asrv.WithConcurrencyConfig(limiter.ConcurrencyConfig{
		GetMaxExecutions: func(string) int {
			if attempt := attempts.Add(1); int(attempt) == len(users) {
				close(allAttempted)
			}
			return 1
		},
	}))
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		<-allAttempted
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})

	// The scope makes the SDK call GetMaxExecutions for each attempt.
	restarted := startAgentUntil(limiter.AttachScope(t.Context(), "all"), t, config)

	for _, user := range users {
		waitForEnd(t, restarted, user)
	}
}

// interruptTasks leaves an unfinished task for each user, as a crash does.
func interruptTasks(t *testing.T, config idempotency.Config, users ...string) {
	t.Helper()

	config.Executor = newBlockingExecutor(t)
	agent := startAgent(t, config)
	for _, user := range users {
		sendWithoutWaiting(t, agent, user)
	}
}

func wantReplyToWorkingTask(t *testing.T, call *a2asrv.ExecutorContext) {
	t.Helper()

	if call.StoredTask == nil {
		t.Fatal("the executor got no stored task, want the one that asked")
	}
	wantState(t, call.StoredTask, a2a.TaskStateWorking)
	if call.Message.TaskID != call.TaskID {
		t.Errorf("the message names task %q, want %q", call.Message.TaskID, call.TaskID)
	}
}

// expireTasksAndMessages makes all rows older than the retention period.
func expireTasksAndMessages(t *testing.T, config idempotency.Config) {
	t.Helper()
	execSQL(t, config.DB, "UPDATE a2a_tasks SET finished_at = 0; UPDATE a2a_dedup_messages SET expiry = 0")
}

// corruptTasksOf makes the stored tasks of a user undecodable.
func corruptTasksOf(t *testing.T, config idempotency.Config, user string) {
	t.Helper()
	execSQL(t, config.DB, "UPDATE a2a_tasks SET task = 'damaged' WHERE principal = '"+user+"'")
}
