// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
)

// RPCCall is one JSON-RPC request to an agent.
type RPCCall struct {
	// Path is that of the URL, Method the name of the call.
	Path   string `json:"-"`
	Method string
	ID     string
	Params struct {
		// ID is the task's in a call about a task.
		ID      string
		Message struct {
			MessageID, ContextID, TaskID string
			Parts                        []struct{ Text string }
			Metadata                     map[string]any
		}
	}
}

// RPCResponse is the HTTP response to a call. A Result or an Error, which is a JSON-RPC error object, goes into the
// envelope.
type RPCResponse struct {
	Status        int
	Header        http.Header
	Result, Error any
}

// StartRPCAgent runs an agent that responds as a test says, which the SDK's agents don't do, until the test ends. It
// returns the base URL. Calls may come concurrently.
func StartRPCAgent(t testing.TB, respond func(RPCCall) RPCResponse) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := RPCCall{Path: r.URL.Path}
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		response := respond(call)
		for name, values := range response.Header {
			w.Header()[name] = values
		}
		envelope := map[string]any{"jsonrpc": "2.0", "id": call.ID}
		switch {
		case response.Error != nil:
			envelope["error"] = response.Error
		case response.Result != nil:
			envelope["result"] = response.Result
		default:
			w.WriteHeader(response.Status)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(envelope) // the manager may be gone
	}))
	t.Cleanup(server.Close)
	return server.URL
}
