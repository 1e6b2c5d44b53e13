// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const concurrentCopies = 64

func TestConcurrentCopiesMakeOneTask(t *testing.T) {
	agent := harness.StartAgent(t, "--dedup=false", "--delay=200ms", "--delay-response=100ms")

	tests := map[string]struct {
		newStore func(*testing.T) string
		replicas int
	}{
		"two replicas on PostgreSQL": {newStore: postgresStore, replicas: 2},
		"one replica on SQLite":      {newStore: sqliteStore, replicas: 1},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := tc.newStore(t)
			var replicas []string
			for range tc.replicas {
				replicas = append(replicas, harness.StartDedupProxy(t, agent.URL, "--store", store).URL)
			}

			for round := range 3 {
				messageID := fmt.Sprintf("m-%d-%d", tc.replicas, round)

				results := sendCopiesConcurrently(t.Context(), replicas, messageID)
				wantTaskOrRetry(t, agent, messageID, results)

				for i := range concurrentCopies {
					retried := sendCopy(t.Context(), replicas, messageID, i)
					wantOnlyTask(t, agent, messageID, retried.taskID)
				}
				agent.Require(messageID, 1, 1)
			}
		})
	}
}

func TestProxyReplicasShareOutcomesAndSeparateSenders(t *testing.T) {
	agent := harness.StartAgent(t, "--dedup=false")
	flags := []string{"--store", postgresStore(t), "--principal=credential", "--principal-key-file", writePrincipalKey(t)}
	first := harness.StartDedupProxy(t, agent.URL, flags...)
	second := harness.StartDedupProxy(t, agent.URL, flags...)

	original := rpcSend.sendAs(t.Context(), first.URL, reconcileMessage("m-1"), "alice")
	if original.taskID == "" {
		t.Fatalf("got %v, want a task", original)
	}

	t.Run("another replica replays the task", func(t *testing.T) {
		got := rpcSend.sendAs(t.Context(), second.URL, reconcileMessage("m-1"), "alice")

		if got.taskID != original.taskID {
			t.Errorf("got %v, want task %s", got, original.taskID)
		}
	})

	t.Run("another replica refuses another body", func(t *testing.T) {
		got := rpcSend.sendAs(t.Context(), second.URL, textMessage("m-1", "else"), "alice")

		if !got.mentions(dedup.ReasonMismatch, "-32602") {
			t.Errorf("got %v, want the error -32602 with %s", got, dedup.ReasonMismatch)
		}
	})

	t.Run("another sender gets a task of its own", func(t *testing.T) {
		got := rpcSend.sendAs(t.Context(), second.URL, textMessage("m-1", "else"), "bob")

		if got.taskID == "" || got.taskID == original.taskID {
			t.Errorf("got %v, want a task other than %s", got, original.taskID)
		}
		if record := agent.Record("m-1"); record.Accepted != 2 {
			t.Errorf("%s; want one task for each of two senders", record)
		}
	})

	t.Run("a message without credentials is refused", func(t *testing.T) {
		got := restSend.send(t.Context(), first.URL, reconcileMessage("m-2"))

		if got.status != http.StatusUnauthorized || got.retryable {
			t.Errorf("got %v, want a final HTTP 401", got)
		}
	})

	agent.Require("m-2", 0, 0)
}

func TestRefusedReplyIsForwardedAgainOnceTheTaskAsks(t *testing.T) {
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	proxy := harness.StartDedupProxy(t, agent.URL, "--store", sqliteStore(t))
	request := textMessage("m-1", "pay hold ask=Sure?")
	taskID := rpcSend.send(t.Context(), proxy.URL, request).taskID

	reply := textMessage("m-2", "approve")
	reply["taskId"] = taskID
	reply["contextId"] = request["contextId"]

	early := rpcSend.send(t.Context(), proxy.URL, reply)
	if early.taskID != "" || !early.mentions("-32004") {
		t.Fatalf("before the question, got %v, want the error -32004", early)
	}

	agent.Release("pay")
	for range 2 {
		got := rpcSend.send(t.Context(), proxy.URL, reply)
		if got.taskID != taskID {
			t.Errorf("after the question, got %v, want task %s", got, taskID)
		}
	}

	agent.RequireReplies("Sure? approve")
	if got := agent.Ledger().Calls[harness.SendMessage]; got != 3 {
		t.Errorf("the agent got %d messages, want 3: the request once and the reply twice", got)
	}
}

func TestProxyShutdownRecordsOutcomeOfForwardedMessage(t *testing.T) {
	agent := harness.StartAgent(t, "--dedup=false", "--delay-response=1s")
	store := sqliteStore(t)
	proxy := harness.StartDedupProxy(t, agent.URL, "--store", store)
	inFlight := make(chan result, 1)
	go func() { inFlight <- rpcSend.send(t.Context(), proxy.URL, reconcileMessage("m-1")) }()
	agent.AwaitReceived("m-1", 1)

	proxy.Stop()

	original := <-inFlight
	wantOnlyTask(t, agent, "m-1", original.taskID)

	// Without a lookup, the task can only come from the table.
	successor := harness.StartDedupProxy(t, agent.URL, "--store", store, "--lookup=none")
	duplicate := rpcSend.send(t.Context(), successor.URL, reconcileMessage("m-1"))
	wantOnlyTask(t, agent, "m-1", duplicate.taskID)
	agent.Require("m-1", 1, 1)
}

// sendCopy chooses the replica and the operation by the copy's index, so that the copies cover every combination.
func sendCopy(ctx context.Context, replicas []string, messageID string, index int) result {
	replica := replicas[index%len(replicas)]
	op := operations[index/len(replicas)%len(operations)]
	return op.send(ctx, replica, reconcileMessage(messageID))
}

func sendCopiesConcurrently(ctx context.Context, replicas []string, messageID string) []result {
	results := make([]result, concurrentCopies)
	start := make(chan struct{})

	var senders sync.WaitGroup
	for i := range results {
		senders.Go(func() {
			<-start
			results[i] = sendCopy(ctx, replicas, messageID, i)
		})
	}

	close(start)
	senders.Wait()
	return results
}

// wantTaskOrRetry checks that at least one copy got the message's only task, and that the rest were told to retry.
func wantTaskOrRetry(t *testing.T, agent *harness.Agent, messageID string, results []result) {
	t.Helper()

	anyTask := false
	for i, got := range results {
		switch {
		case got.taskID != "":
			anyTask = true
			wantOnlyTask(t, agent, messageID, got.taskID)
		case !got.retryable:
			t.Errorf("copy %d got %v, want the task or a retryable error", i, got)
		}
	}

	if !anyTask {
		t.Error("no copy got the task, want at least one")
	}
}
