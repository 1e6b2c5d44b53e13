// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

func TestAgentTurnsADirectResponseIntoACompletedTask(t *testing.T) {
	agent := startAgent(t, newConfig(t))

	task := send(t, agent, "ann")

	wantState(t, task, a2a.TaskStateCompleted)
	if got := statusText(task); got != "done" {
		t.Errorf("the status says %q, want the direct response", got)
	}
}

func TestNewStoresTheTaskBeforeTheExecutorStarts(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		if err := config.DB.QueryRow("SELECT 1 FROM a2a_tasks").Scan(new(int)); err != nil {
			t.Errorf("the executor can't find its task in the database: %v", err)
		}
		if call.StoredTask != nil {
			t.Errorf("the executor got the stored task %+v, want none for a first message", call.StoredTask)
		}
		submitAndComplete(call, yield)
	})

	task := send(t, startAgent(t, config), "ann")

	wantState(t, task, a2a.TaskStateCompleted)
	wantHistoryLength(t, task, 1)
}

func TestAgentStoresTheFailureOfItsExecutor(t *testing.T) {
	executors := map[string]executeFunc{
		"an error": func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
			yield(nil, errors.New("declined"))
		},
		"a panic": func(context.Context, *a2asrv.ExecutorContext, yieldFunc) {
			panic("declined")
		},
		"a part that the store could not read back": func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
			yield(a2a.NewMessage(a2a.MessageRoleAgent, &a2a.Part{}), nil)
		},
	}
	for name, execute := range executors {
		t.Run(name, func(t *testing.T) {
			config := newConfig(t)
			config.Executor = newExecutor(execute)
			agent := startAgent(t, config)

			original := send(t, agent, "ann")
			duplicate := send(t, agent, "ann")

			wantState(t, original, a2a.TaskStateFailed)
			wantState(t, duplicate, a2a.TaskStateFailed)
		})
	}
}

func TestAgentSendsNoStackTraceIfItCannotStoreAPanic(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) {
		_ = config.DB.Close()
		panic("secret")
	})
	agent := startAgent(t, config)

	_, err := agent.RequestHandler().SendMessage(asUser(t, "ann"), newRequest())

	if err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got error %v, want one that hides the panic", err)
	}
}

func TestAgentFinishesATaskAfterItsClientHasHungUp(t *testing.T) {
	client, hangUp := context.WithCancel(asUser(t, "ann"))
	defer hangUp()
	clientGone := make(chan struct{})

	config := newConfig(t)
	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		hangUp()
		<-clientGone
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), ctx.Err())
	})
	agent := startAgent(t, config)

	_, _ = agent.RequestHandler().SendMessage(client, newRequest())
	close(clientGone)

	wantState(t, waitForEnd(t, agent, "ann"), a2a.TaskStateCompleted)
}

func TestAgentFailsATaskThatItsExecutorLeavesUnfinished(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateWorking, nil), nil)
	})
	agent := startAgent(t, config)

	sendWithoutWaiting(t, agent, "ann")
	task := waitForEnd(t, agent, "ann")

	wantState(t, task, a2a.TaskStateFailed)
	if got := statusText(task); !strings.Contains(got, "returned without") {
		t.Errorf("the status says %q, want it to explain that the executor returned early", got)
	}
}

func TestAgentCancelsATaskWhoseExecutorReturnsForTheCancelation(t *testing.T) {
	stop := make(chan struct{})
	stopped := make(chan struct{})

	config := newConfig(t)
	config.Executor = cancelHook{
		AgentExecutor: newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) {
			<-stop
			close(stopped)
		}),
		onCancel: func() {
			close(stop)
			<-stopped
		},
	}
	agent := startAgent(t, config)
	running := sendWithoutWaiting(t, agent, "ann")

	task, err := agent.RequestHandler().CancelTask(asUser(t, "ann"), &a2a.CancelTaskRequest{ID: running.ID})
	if err != nil {
		t.Fatalf("canceling the task: %v", err)
	}

	wantState(t, task, a2a.TaskStateCanceled)
}

func TestAgentReturnsEmptyFiles(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		if yield(a2a.NewArtifactEvent(call, a2a.NewRawPart(nil)), nil) {
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewRawPart(nil)), nil)
		}
	})
	agent := startAgent(t, config)
	request := &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, a2a.NewRawPart([]byte{}))}

	original := sendRequest(t, agent, "ann", request)
	duplicate := sendRequest(t, agent, "ann", request)

	for _, task := range []*a2a.Task{original, duplicate} {
		encoded, err := json.Marshal(task)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(string(encoded), `{"raw":""}`) != 3 {
			t.Errorf("got %s, want an empty file in the history, the artifact and the status", encoded)
		}
	}
}
