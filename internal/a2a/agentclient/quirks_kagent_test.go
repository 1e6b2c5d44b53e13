// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// These tests use responses of the controller of kagent 0.10.

func TestKagentsErrorForAnUnknownContextIsAnEmptyList(t *testing.T) {
	const recordedContext = "37a8eec1-ce19-887d-b0ab-8873671fb684"

	tests := map[string]struct {
		contextID   string
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"the listed context has no tasks": {
			contextID:   recordedContext,
			wantOutcome: wire.Absent,
			wantCode:    "MessageNotFound",
		},
		"an error about another context proves nothing": {
			contextID:   "c-1",
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"it proves nothing about a listing of all contexts": {
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, http.StatusOK, rpcError(kagentRecording(t, "unknown-context"))))

			result := client.FindTask(t.Context(), wire.Query{MessageID: "m-1", ContextID: tc.contextID})

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
		})
	}
}

// The controller passes on errors as text, so this one could also come from a call that the agent has made.
func TestKagentsErrorForAPodThatIsDownDoesNotProveThatTheMessageIsUnsent(t *testing.T) {
	client := connect(t, serveBody(t, http.StatusOK, rpcError(kagentRecording(t, "pod-is-down"))))

	result := send(t, client)

	checkOutcome(t, result, wire.Ambiguous, "InternalError")
}

func TestKagentsCardHasNoSafeStreamsAlthoughItOffersTheCurrentVersion(t *testing.T) {
	card := mustDecodeCard(t, kagentRecording(t, "card"))
	endpoint := card.Interfaces[1]

	assert.Same(t, "the endpoint's version", endpoint.ProtocolVersion, "1.0")
	assert.Same(t, "HasSafeStreams with the card", HasSafeStreams(endpoint, &card.Status), false)
	assert.Same(t, "HasSafeStreams without it", HasSafeStreams(endpoint, nil), true)
}

// No poll can make up for the loss, so the operator must not subscribe in the first place.
func TestAKagentTaskThatHasLostItsEndToAStreamStaysWorkingDespiteItsResult(t *testing.T) {
	client := connect(t, serveBody(t, http.StatusOK, rpcResult(kagentRecording(t, "lost-end"))))

	task := requireTask(t, client.GetTask(t.Context(), "252c0a85-48bf-4691-b391-6a908a2e14e2"))

	assert.Same(t, "the state", task.State, v1alpha1.TaskStateWorking)
	assert.Same(t, "artifacts", len(task.Artifacts), 1)
}

// The agent "py" has listed this task of the agent "go". That is why two agents must never get the same messageId.
func TestALookupAtKagentFindsTheTaskOfAnotherAgent(t *testing.T) {
	recorded := kagentRecording(t, "task-of-another-agent")
	client := connect(t, serveMethods(t, map[string]string{
		"ListTasks": rpcResult(`{"tasks":[` + recorded + `]}`),
		"GetTask":   rpcResult(recorded),
	}))

	task := requireTask(t, client.FindTask(t.Context(), wire.Query{MessageID: "go-same-id-two-agents-1937"}))

	assert.Same(t, "the task", task.ID, "01a2dbea-c1a6-7881-b51d-6198ad5a5c45")
}

func kagentRecording(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("testdata", "kagent-0.10-"+name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
