// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

func TestNewFailsInterruptedTasksByDefault(t *testing.T) {
	config := newConfig(t)
	interruptTasks(t, config, "ann", "bob")

	restarted := startAgent(t, config)

	for _, user := range []string{"ann", "bob"} {
		task := send(t, restarted, user)

		wantState(t, task, a2a.TaskStateFailed)
		wantHistoryLength(t, task, 1)
		if got := statusText(task); !strings.Contains(got, "restarted") {
			t.Errorf("the task of %s has the message %q, want one that names the restart", user, got)
		}
	}
}

func TestNewFailsTheOtherTasksIfOneIsUndecodable(t *testing.T) {
	config := newConfig(t)
	interruptTasks(t, config, "ann", "bob")
	corruptTasksOf(t, config, "ann")

	restarted := startAgent(t, config)

	wantState(t, send(t, restarted, "bob"), a2a.TaskStateFailed)
}

func TestQuestionStaysOpenAcrossARestart(t *testing.T) {
	config := newConfig(t)
	asking := config
	asking.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateInputRequired, nil), nil)
	})
	task := send(t, startAgent(t, asking), "ann")

	restarted := startAgent(t, config)

	wantState(t, sendRequest(t, restarted, "ann", newReply(task)), a2a.TaskStateCompleted)
}

func TestReplicaWithDisableResumeLetsAnotherFinishItsTask(t *testing.T) {
	config := newConfig(t)
	config.DisableResume = true
	config.ResumeDelay = time.Nanosecond
	mayFinish := make(chan struct{})
	working := config
	working.Executor = newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
		<-mayFinish
		yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("first replica")), nil)
	})
	sendWithoutWaiting(t, startAgent(t, working), "ann")

	second := startAgent(t, config)
	wantState(t, send(t, second, "ann"), a2a.TaskStateSubmitted)
	close(mayFinish)

	if got := statusText(waitForEnd(t, second, "ann")); got != "first replica" {
		t.Errorf("the task ended with %q, want the response of the first replica", got)
	}
}
