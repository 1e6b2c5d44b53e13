// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// VoltAgent stores each message twice. Here it returns the same task for both copies, as it does behind the proxy.
func TestMessageThatVoltAgentStoresTwiceIsNoSignOfRepeatedWork(t *testing.T) {
	recorded, err := os.ReadFile("../../a2a/decode/testdata/voltagent-2.10-approval.json")
	if err != nil {
		t.Fatal(err)
	}
	trial := NewTrial(&v1alpha1.RemoteAgent{}, Options{Timeout: time.Minute})
	task := strings.NewReplacer(
		gjson.GetBytes(recorded, "history.0.messageId").Str, trial.messageID,
		gjson.GetBytes(recorded, "contextId").Str, trial.contextID,
	).Replace(string(recorded))

	runAtLegacyAgent(t, trial, func(string) string { return task })

	assert.Equal(t, "deduplication", assessDeduplication(trial.evidence).answer, yes)
}

// At BeeAI 0.1.85, a single cancellation makes every later task fail.
func TestProbeWaitsForARunningTaskInsteadOfCancelingIt(t *testing.T) {
	// The trial reads the task after each copy of its message, and only then starts to wait.
	const pollsWhileWorking = 2

	var polls, cancellations atomic.Int32
	trial := NewTrial(&v1alpha1.RemoteAgent{}, Options{Timeout: time.Minute})
	respond := func(method string) string {
		switch method {
		case "tasks/get":
			polls.Add(1)
		case "tasks/cancel":
			cancellations.Add(1)
		}

		state := "working"
		if polls.Load() > pollsWhileWorking {
			state = "completed"
		}
		return fmt.Sprintf(`{"kind":"task","id":"t","contextId":%q,"status":{"state":%q}}`, trial.contextID, state)
	}

	runAtLegacyAgent(t, trial, respond)
	outcome, _ := trial.CleanUp(t.Context(), "t")

	assert.Equal(t, "outcome", outcome, "ended as TASK_STATE_COMPLETED")
	assert.Equal(t, "cancellations", cancellations.Load(), 0)
}

// runAtLegacyAgent runs a trial at an agent that speaks A2A 0.3. respond returns the result for a JSON-RPC method.
func runAtLegacyAgent(t *testing.T, trial *Trial, respond func(method string) string) {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a request that is cut off gets any response
		request := gjson.ParseBytes(body)

		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, request.Get("id").Raw, respond(request.Get("method").Str))
	}))
	t.Cleanup(server.Close)

	endpoint := v1alpha1.AgentInterface{URL: server.URL, ProtocolBinding: "JSONRPC", ProtocolVersion: "0.3"}
	trial.agent.Status.Endpoint = &endpoint
	client, err := agentclient.New(agentclient.Config{Interface: endpoint})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	if err := trial.Run(t.Context(), client); err != nil {
		t.Fatal(err)
	}
}
