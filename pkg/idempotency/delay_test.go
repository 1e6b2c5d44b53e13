// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
)

func TestInterruptedTaskResumes45SecondsAfterTheFirstRequest(t *testing.T) {
	requests := map[string]func(*testing.T, *idempotency.Agent){
		"over HTTP": func(t *testing.T, agent *idempotency.Agent) {
			agent.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
		},
		"over another transport": func(t *testing.T, agent *idempotency.Agent) { sendWithoutWaiting(t, agent, "ann") },
	}
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent, runs := restartWithDefaultDelay(t)
				wantRunsAfter(t, time.Minute, runs, 0)

				request(t, agent)

				wantRunsAfter(t, 44*time.Second, runs, 0)
				wantRunsAfter(t, 2*time.Second, runs, 1)
			})
		})
	}
}

func TestInterruptedTaskResumesWithoutAnyRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, runs := restartWithDefaultDelay(t)

		wantRunsAfter(t, 4*time.Minute, runs, 1)
	})
}

func TestTaskThatIsCanceledDuringTheDelayDoesNotResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent, runs := restartWithDefaultDelay(t)
		task := sendWithoutWaiting(t, agent, "ann")
		time.Sleep(30 * time.Second)

		canceled, err := agent.RequestHandler().CancelTask(asUser(t, "ann"), &a2a.CancelTaskRequest{ID: task.ID})
		if err != nil {
			t.Fatalf("canceling: %v", err)
		}

		wantState(t, canceled, a2a.TaskStateCanceled)
		wantRunsAfter(t, time.Minute, runs, 0)
	})
}

// restartWithDefaultDelay returns an agent that has one interrupted task of ann's, and the number of its executions.
func restartWithDefaultDelay(t *testing.T) (*idempotency.Agent, *atomic.Int32) {
	t.Helper()

	config := newResumingConfig(t)
	interruptTasks(t, config, "ann")

	runs := new(atomic.Int32)
	config.ResumeDelay = 0
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		runs.Add(1)
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})
	return startAgent(t, config), runs
}

func wantRunsAfter(t *testing.T, wait time.Duration, runs *atomic.Int32, want int32) {
	t.Helper()

	time.Sleep(wait)
	if got := runs.Load(); got != want {
		t.Fatalf("after another %s, the executor has run %d times, want %d", wait, got, want)
	}
}
