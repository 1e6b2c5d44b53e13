// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestProbeWarnsIfAJobWithAMessageIDWouldStayPending(t *testing.T) {
	const internalError = `"error":{"code":-32603,"message":"no such thread"}`

	tests := map[string]struct {
		// unusedListing is the result or the error of ListTasks for a context that doesn't exist.
		unusedListing string
		contract      v1alpha1.Contract
		wantWarning   bool
	}{
		"an error holds the job back": {
			unusedListing: internalError,
			wantWarning:   true,
		},
		"an empty list doesn't": {
			unusedListing: `"result":{"tasks":[]}`,
		},
		"a refusal doesn't": {
			unusedListing: `"error":{"code":-32001,"message":"no such thread"}`,
		},
		"an error doesn't matter if the agent chooses the contexts": {
			unusedListing: internalError,
			contract:      v1alpha1.Contract{ContextID: v1alpha1.ContextIDServer},
		},
		"an error doesn't matter if lookups are turned off": {
			unusedListing: internalError,
			contract:      v1alpha1.Contract{TaskLookup: v1alpha1.TaskLookup{Mode: v1alpha1.LookupNone}},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Contract: tc.contract}}
			trial := NewTrial(ra, Options{Timeout: time.Minute})
			ra.Status.Endpoint = serveFinishedTask(t, trial, tc.unusedListing)
			client, err := agentclient.New(agentclient.Config{Interface: *ra.Status.Endpoint})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)

			if err := trial.Run(t.Context(), client); err != nil {
				t.Fatal(err)
			}

			warnings := strings.Join(trial.Warnings(), "\n")
			if tc.wantWarning {
				assert.Contains(t, "warnings", warnings, "would stay Pending", "no such thread")
			} else {
				assert.Same(t, "warnings", warnings, "")
			}
		})
	}
}

// serveFinishedTask starts an agent that has one task, for the trial's message.
func serveFinishedTask(t *testing.T, trial *Trial, unusedListing string) *v1alpha1.AgentInterface {
	t.Helper()

	contextID := trial.contextID
	task := fmt.Sprintf(`{"id":"t","contextId":%q,"status":{"state":"TASK_STATE_COMPLETED"},`+
		`"history":[{"messageId":%q,"role":"ROLE_USER"}]}`, contextID, trial.messageID)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a request that is cut off gets any response
		request := gjson.ParseBytes(body)

		response := unusedListing
		switch {
		case request.Get("method").Str != "ListTasks":
			response = `"result":` + task
		case request.Get("params.contextId").Str == contextID:
			response = `"result":{"tasks":[` + task + `]}`
		}
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, request.Get("id").Raw, response)
	}))
	t.Cleanup(server.Close)

	return &v1alpha1.AgentInterface{URL: server.URL, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}
}
