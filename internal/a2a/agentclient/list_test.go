// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// An agent that caps historyLength is asked for less, and the client remembers that for the next lookup.
func TestHistoryLength(t *testing.T) {
	tests := map[string]struct {
		maxHistory int
		messages   int
		wantCode   string
		// wantLengths has the historyLength of each request in two lookups.
		wantLengths []int
	}{
		"a history below the cap is complete": {
			maxHistory:  100,
			messages:    3,
			wantCode:    "MessageNotFound",
			wantLengths: []int{1000, 100, 100},
		},
		"a history that reaches the cap may lack the message": {
			maxHistory:  10,
			messages:    10,
			wantCode:    "HistoryMissing",
			wantLengths: []int{1000, 100, 10, 10, 10, 10},
		},
		"the length is omitted if the agent refuses each one": {
			maxHistory:  1,
			messages:    3,
			wantCode:    "HistoryMissing",
			wantLengths: []int{1000, 100, 10, 0, 0, 0, 0},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := listedTask{id: "t-1"}
			for i := range tc.messages {
				task.history = append(task.history, fmt.Sprint("r-", i))
			}
			agent := &listingAgent{tasks: []listedTask{task}, maxHistory: tc.maxHistory}
			client := agent.connect(t)

			for range 2 {
				checkOutcome(t, client.FindTask(t.Context(), messageQuery), wire.Absent, tc.wantCode)
			}

			assert.Equal(t, "requested lengths", agent.historyLengths, tc.wantLengths)
		})
	}
}

func TestAnEndedTaskWhoseHistoryFillsTheLengthIsReadAgainWithoutOne(t *testing.T) {
	taskWithMessages := func(state string, count int) string {
		return rpcResult(listedTask{id: "t-1", state: state, history: slices.Repeat([]string{"m"}, count)}.complete())
	}

	tests := map[string]struct {
		state         string
		withoutLength string
		wantOutcome   wire.Outcome
		wantMessages  int
		wantCut       bool
	}{
		"the whole history replaces the cut one": {
			state:         "failed",
			withoutLength: taskWithMessages("failed", 1001),
			wantOutcome:   wire.Accepted,
			wantMessages:  1001,
		},
		"a running task isn't read again": {
			state:         "working",
			withoutLength: taskWithMessages("working", 1001),
			wantOutcome:   wire.Accepted,
			wantMessages:  1000,
		},
		"the history counts as cut if the agent returns none without a length": {
			state:         "completed",
			withoutLength: taskWithMessages("completed", 0),
			wantOutcome:   wire.Accepted,
			wantMessages:  1000,
			wantCut:       true,
		},
		"the poll fails if the second request does": {
			state:         "completed",
			withoutLength: rpcError(`{"code":-32603,"message":"the database is down"}`),
			wantOutcome:   wire.Ambiguous,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serve(t, func(w http.ResponseWriter, r received) {
				body := tc.withoutLength
				if strings.Contains(r.body, "historyLength") {
					body = taskWithMessages(tc.state, 1000)
				}
				writeBody(w, r, body)
			}))

			result := client.GetTask(t.Context(), "t-1")

			task := cmp.Or(result.Task, &wire.Task{})
			assert.Same(t, "the outcome", result.Outcome, tc.wantOutcome)
			assert.Same(t, "messages", len(task.History), tc.wantMessages)
			assert.Same(t, "HistoryIncomplete", task.HistoryIncomplete, tc.wantCut)
		})
	}
}

func TestPageWithTooManyTasksIsIncompleteAndTakesLittleMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("reads very large responses")
	}

	tasks := strings.Repeat(`{"id":"t"},`, 3*decode.MaxTasksListed) + `{"id":"t"}`
	client := connect(t, serveBody(t, 200, rpcResult(`{"tasks":[`+tasks+`]}`)))

	var result wire.Result
	allocated := allocatedBy(func() { result = client.FindTask(t.Context(), messageQuery) })

	checkOutcome(t, result, wire.Absent, "ListingIncomplete")
	checkAtMost(t, "allocated MiB", allocated>>20, 500)
}
