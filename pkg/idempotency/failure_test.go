// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/limiter"
)

func TestFailureBeforeTheFirstEventFailsTheTaskAndIsNotRepeated(t *testing.T) {
	failures := map[string]func() error{
		"an error":      func() error { return errors.New("no receipt") },
		"a parse error": func() error { return a2a.ErrParseError },
		"a refusal":     func() error { return a2a.ErrInvalidParams },
		"a panic":       func() error { panic("no receipt") },
	}
	for name, fail := range failures {
		t.Run(name, func(t *testing.T) {
			var payments atomic.Int32
			config := newConfig(t)
			config.Executor = newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
				payments.Add(1)
				yield(nil, fail())
			})
			agent := startAgent(t, config)

			send(t, agent, "ann")

			wantState(t, send(t, agent, "ann"), a2a.TaskStateFailed)
			if got := payments.Load(); got != 1 {
				t.Errorf("the agent paid %d times, want 1", got)
			}
		})
	}
}

func TestMessageRunsAfterTheTaskStoreWasDown(t *testing.T) {
	config := newConfig(t)
	agent := startAgent(t, config)
	execSQL(t, config.DB, "CREATE TRIGGER down BEFORE INSERT ON a2a_tasks BEGIN SELECT RAISE(FAIL, 'disk full'); END")
	wantErrorWith(t, errorOf(agent.RequestHandler().SendMessage(asUser(t, "ann"), newRequest())), "")

	execSQL(t, config.DB, "DROP TRIGGER down")

	wantState(t, send(t, agent, "ann"), a2a.TaskStateCompleted)
}

func TestMessageRunsAfterTheConcurrencyLimitRefusedIt(t *testing.T) {
	config := newConfig(t)
	limited := config
	limited.Executor = newBlockingExecutor(t)
	limited.Options = append(limited.Options, a2asrv.WithConcurrencyConfig(limiter.ConcurrencyConfig{MaxExecutions: 1}))
	busy := startAgent(t, limited)
	idle := startAgent(t, config)
	sendWithoutWaiting(t, busy, "bob")

	wantErrorWith(t, errorOf(busy.RequestHandler().SendMessage(asUser(t, "ann"), newRequest())), "concurrency quota")

	wantState(t, send(t, idle, "ann"), a2a.TaskStateCompleted)
}
