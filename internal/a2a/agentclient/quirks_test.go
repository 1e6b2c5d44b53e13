// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// These tests cover the workarounds that the client takes part in. Package decode has the others, and most recordings.

func TestLangGraphGetsAllTextsInOnePart(t *testing.T) {
	card := mustDecodeCard(t, recording(t, "langgraph-0.16-card"))
	agent := serveBody(t, http.StatusOK, rpcResult(recording(t, "langgraph-0.16-completed")))
	client := connect(t, agent, func(c *Config) { c.SingleTextPart = card.Status.Internal.SingleTextPart })
	request := newMessage("")
	request.Message.Parts = a2a.ContentParts{
		a2a.NewTextPart("Review this"),
		a2a.NewDataPart(map[string]any{"strict": true}),
		a2a.NewTextPart("a diff"),
	}

	sendRequest(t, client, request)

	assert.Equal(t, "parts", agent.firstRequest(t).param("message.parts").Raw,
		`[{"text":"Review this\n\na diff"},{"data":{"strict":true}}]`)
}

func TestLangGraphIsPolledWithAHistoryLengthThatItAccepts(t *testing.T) {
	task := recording(t, "langgraph-0.16-completed")
	refusal := recording(t, "langgraph-0.16-history-length")
	agent := serve(t, func(w http.ResponseWriter, r received) {
		if r.param("historyLength").Int() > 10 {
			writeBody(w, r, rpcError(refusal))
			return
		}
		writeBody(w, r, rpcResult(task))
	})

	result := connect(t, agent).GetTask(t.Context(), gjson.Get(task, "id").Str)

	checkOutcome(t, result, wire.Accepted, "")
}

func TestMastraIsAskedForTheCardThatOffersA2A10(t *testing.T) {
	cardsByVersion := map[string]string{
		"":    recording(t, "mastra-1.85-card-without-version"),
		"1.0": recording(t, "mastra-1.85-card"),
	}
	origin := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, cardsByVersion[r.Header.Get("A2A-Version")])
	})

	card, err := fetchPublicCard(t, remoteAgent(origin), CardOptions{})
	if err != nil {
		t.Fatalf("FetchCard failed: %v", err)
	}

	var versions []string
	for _, offered := range card.Interfaces {
		versions = append(versions, offered.ProtocolVersion)
	}
	assert.Equal(t, "versions", versions, []string{"0.3", "1.0"})
}

func TestBeeAIIsCalledWithA2A03AlthoughItsCardOffers01(t *testing.T) {
	const origin = "http://127.0.0.1:9999"
	card := mustDecodeCard(t, recording(t, "beeai-js-0.1.30-card"))
	card.Status.URL = origin + wellKnown

	checkSelects(t, card, &v1alpha1.RemoteAgent{}, agentInterface("JSONRPC", "0.3", origin))
}

func TestA2A02GetsOutputModesEvenIfTheJobHasNone(t *testing.T) {
	agent := serveBody(t, http.StatusServiceUnavailable, "")

	send(t, connect(t, agent, withLegacy))

	assert.Equal(t, "acceptedOutputModes", agent.firstRequest(t).param("configuration.acceptedOutputModes").Raw, "[]")
}

func TestAgentCoreGetsTheSessionInAHeader(t *testing.T) {
	const header = "X-Amzn-Bedrock-AgentCore-Runtime-Session-Id"
	agent := serveBody(t, http.StatusServiceUnavailable, "")
	client := connect(t, agent, func(c *Config) { c.SessionHeader = header })

	client.With(CallOptions{Session: "s-1"}).GetTask(t.Context(), "t-1")

	assert.Equal(t, "session", agent.firstRequest(t).Header.Get(header), "s-1")
}

// The status is 400, but tools may have run before the model failed.
func TestVoltAgentsModelErrorLeavesTheMessageInDoubt(t *testing.T) {
	agent := serveBody(t, http.StatusBadRequest, rpcError(recording(t, "voltagent-2.10-model-error")))

	result := send(t, connect(t, agent, withLegacy))

	checkOutcome(t, result, wire.Ambiguous, "InternalError")
	assert.Contains(t, "detail", result.Detail, "The quota is exhausted.")
}

// The Python SDK 0.3 hangs a task if its subscriber leaves.
func TestInterfaceOfA2A03HasNoSafeStreams(t *testing.T) {
	legacy := v1alpha1.AgentInterface{URL: "http://finance.example.com", ProtocolBinding: "JSONRPC", ProtocolVersion: "0.3"}

	assert.Equal(t, "HasSafeStreams", HasSafeStreams(legacy, nil), false)
}

func TestAG2sTaskIsFoundAlthoughItDoesNotShowTheMessage(t *testing.T) {
	listing := recording(t, "ag2-1.2-list")
	listed := gjson.Get(listing, "tasks.0")
	client := connect(t, serveMethods(t, map[string]string{
		"ListTasks": rpcResult(listing),
		"GetTask":   rpcResult(listed.Raw),
	}))

	result := client.FindTask(t.Context(), wire.Query{MessageID: "m-1", ContextID: "c-1", OwnsContext: true, AcceptsOnlyTask: true})

	assert.Equal(t, "task", requireTask(t, result).ID, listed.Get("id").Str)
}

func TestPrivateStateIsNotDecoded(t *testing.T) {
	tests := map[string]struct {
		recording string
		private   []string
		public    []string
	}{
		"ADK's session is removed": {
			recording: "adk-2.17-after-consent",
			private:   []string{"made-up-client-secret", "made-up-access-token", "made-up-refresh-token"},
			public:    []string{"shipped", "adk_author"},
		},
		"ADK's credentials keep only their type and the sign-in link": {
			recording: "adk-2.17-consent",
			private:   []string{"clientId", "redirectUri"},
			public:    []string{`"authType":"oauth2"`, "https://login.example.com/authorize?response_type=code"},
		},
		"AG2's variables are removed": {
			recording: "ag2-1.2-variables",
			private:   []string{"key-in-variables"},
			public:    []string{"Hello from the shop."},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := pollRecording(t, tc.recording)

			decoded := task.Message + string(task.Metadata)
			parts := slices.Concat(task.MessageParts, task.ResultMetadata)
			for _, artifact := range task.Artifacts {
				parts = append(parts, artifact.Parts...)
			}
			for _, part := range parts {
				decoded += string(part.Content)
			}
			assert.Contains(t, "recording", recording(t, tc.recording), tc.private...)
			assert.Omits(t, "task", decoded, tc.private...)
			assert.Contains(t, "task", decoded, tc.public...)
		})
	}
}

func recording(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("..", "decode", "testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// pollRecording returns the task that a poll yields if the agent responds with a recording.
func pollRecording(t *testing.T, name string) *wire.Task {
	t.Helper()

	task := recording(t, name)
	client := connect(t, serveBody(t, http.StatusOK, rpcResult(task)))

	return requireTask(t, client.GetTask(t.Context(), gjson.Get(task, "id").Str))
}
