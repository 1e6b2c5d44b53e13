// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestAgentServesTheInterfacesOfItsCard(t *testing.T) {
	const params = `{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"tea"}]}}`
	const rpcRequest = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":` + params + `}`

	t.Run("the card declares the extension", func(t *testing.T) {
		agent := startAgent(t, newConfigWithInterfaces(t))

		resp := serve(agent, http.MethodGet, a2asrv.WellKnownAgentCardPath, "")

		wantResponse(t, resp, http.StatusOK, dedup.ExtensionURI)
	})

	t.Run("JSON-RPC runs a message", func(t *testing.T) {
		agent := startAgent(t, newConfigWithInterfaces(t))

		resp := serve(agent, http.MethodPost, "/", rpcRequest)

		wantResponse(t, resp, http.StatusOK, "COMPLETED")
	})

	t.Run("HTTP+JSON reports a message in progress as a conflict", func(t *testing.T) {
		config := newConfigWithInterfaces(t)
		agent := startAgent(t, config)
		serve(agent, http.MethodPost, "/", rpcRequest)
		markMessagesInProgress(t, config)

		resp := serve(agent, http.MethodPost, "/rest/message:send", params)

		wantResponse(t, resp, http.StatusConflict, dedup.ReasonInProgress)
	})
}

// newConfigWithInterfaces needs no authentication. Two interfaces of its card share a path, and one isn't HTTP.
func newConfigWithInterfaces(t *testing.T) idempotency.Config {
	t.Helper()

	config := newConfig(t)
	config.Principal = idempotency.SingleCaller
	config.Options = nil
	config.Card.SupportedInterfaces = []*a2a.AgentInterface{
		a2a.NewAgentInterface("https://example.com", a2a.TransportProtocolJSONRPC),
		a2a.NewAgentInterface("https://example.com/rest/", a2a.TransportProtocolHTTPJSON),
		a2a.NewAgentInterface("https://example.org/rest", a2a.TransportProtocolHTTPJSON),
		a2a.NewAgentInterface("127.0.0.1:50051", a2a.TransportProtocolGRPC),
	}
	return config
}

func serve(agent http.Handler, method, path, body string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, path, strings.NewReader(body))
	req.Header.Set("A2A-Version", "1.0")

	resp := httptest.NewRecorder()
	agent.ServeHTTP(resp, req)
	return resp
}

func wantResponse(t *testing.T, resp *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	if resp.Code != status || !strings.Contains(resp.Body.String(), text) {
		t.Errorf("got %d %s, want %d with %s", resp.Code, resp.Body, status, text)
	}
}

// markMessagesInProgress makes each message look as if another replica were still handling it.
func markMessagesInProgress(t *testing.T, config idempotency.Config) {
	t.Helper()
	execSQL(t, config.DB, "UPDATE a2a_dedup_messages SET task_id = NULL, is_open = TRUE, lease_end = expiry")
}
