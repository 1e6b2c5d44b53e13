// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const (
	completedStatus = `"id":"t-1","status":{"state":"completed"}`
	reportArtifact  = `"artifacts":[{"artifactId":"a","parts":[{"text":"report"}]}]`
	lastMessage     = `"history":[{"messageId":"a-9","role":"ROLE_AGENT","parts":[{"text":"done"}]}]`
)

// serveLongHistory returns an agent whose task is too large, unless a request asks for one message and gets short.
func serveLongHistory(t *testing.T, short string) *testAgent {
	t.Helper()

	history := `"history":[` + strings.Repeat("0,", maxResponseValues) + `0]`
	long := rpcResult("{" + completedStatus + "," + reportArtifact + "," + history + "}")

	return serve(t, func(w http.ResponseWriter, r received) {
		if r.param("historyLength").Int() == 1 {
			writeBody(w, r, cmp.Or(short, long))
			return
		}
		writeBody(w, r, long)
	})
}

func TestTaskThatIsTooLargeIsReadWithoutItsHistory(t *testing.T) {
	calls := map[string]func(*testing.T, *Client) wire.Result{
		"by a poll":       func(t *testing.T, c *Client) wire.Result { return c.GetTask(t.Context(), "t-1") },
		"after a message": func(t *testing.T, c *Client) wire.Result { return send(t, c) },
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			agent := serveLongHistory(t, rpcResult("{"+completedStatus+","+reportArtifact+","+lastMessage+"}"))

			task := requireTask(t, call(t, connect(t, agent)))

			assert.Equal(t, "the result", firstArtifactContents(t, task), []string{"report"})
			assert.Same(t, "messages", len(task.History), 0)
			assert.Same(t, "HistoryIncomplete", task.HistoryIncomplete, true)
			assert.Same(t, "HistoryTooLarge", task.HistoryTooLarge, true)
		})
	}
}

func TestTaskThatIsTooLargeStaysTruncated(t *testing.T) {
	for name, short := range map[string]string{
		"if the agent ignores the length":      "",
		"if the agent refuses the length":      rpcError(`{"code":-32602,"message":"no"}`),
		"if its answer is only in the history": rpcResult("{" + completedStatus + "," + lastMessage + "}"),
	} {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveLongHistory(t, short))

			task := requireTask(t, client.GetTask(t.Context(), "t-1"))

			assert.Same(t, "Truncated", task.Truncated, true)
		})
	}
}

func TestOutageAfterAResponseThatIsTooLarge(t *testing.T) {
	outage := rpcError(`{"code":-32603,"message":"the database is down"}`)

	t.Run("fails a poll", func(t *testing.T) {
		result := connect(t, serveLongHistory(t, outage)).GetTask(t.Context(), "t-1")

		checkOutcome(t, result, wire.Ambiguous, "InternalError")
	})
	t.Run("leaves a message accepted", func(t *testing.T) {
		result := send(t, connect(t, serveLongHistory(t, outage)))

		checkOutcome(t, result, wire.Accepted, "")
	})
}

func TestGetProgress(t *testing.T) {
	tests := map[string]struct {
		state        string
		wantMessages int
	}{
		"a running task has only its latest message":  {state: "working", wantMessages: 1},
		"a task that asks has its whole history":      {state: "input-required", wantMessages: 2},
		"a task that has ended has its whole history": {state: "completed", wantMessages: 2},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serve(t, func(w http.ResponseWriter, r received) {
				history := lastMessage
				if r.param("historyLength").Int() != 1 {
					history = strings.Replace(history, "[", `[{"messageId":"m-1","role":"ROLE_USER","parts":[{"text":"pay"}]},`, 1)
				}
				writeBody(w, r, rpcResult(`{"id":"t-1","status":{"state":"`+tc.state+`"},`+history+`}`))
			})

			task := requireTask(t, connect(t, agent).GetProgress(t.Context(), "t-1", wire.QuestionMark{}))

			assert.Same(t, "messages", len(task.History), tc.wantMessages)
			assert.Same(t, "Shortened", task.Shortened, tc.wantMessages == 1)
			assert.Same(t, "HistoryTooLarge", task.HistoryTooLarge, false)
		})
	}
}
