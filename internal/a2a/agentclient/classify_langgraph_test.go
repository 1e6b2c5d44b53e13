// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The outages were recorded while the server's storage responded with 503.
func TestLangGraphsInvalidParams(t *testing.T) {
	unreadAssistant := recording(t, "langgraph-0.16-outage-assistant")
	assistant := strings.Split(gjson.Get(unreadAssistant, "message").Str, "'")[1]

	tests := map[string]struct {
		err string
		// path is that of the endpoint, if it isn't the assistant's.
		path        string
		wantOutcome wire.Outcome
		wantCode    wire.Code
	}{
		"an outage before the run permits another attempt": {
			err:         unreadAssistant,
			wantOutcome: wire.NotSent,
			wantCode:    wire.CodeNotAcceptedYet,
		},
		"an outage of another assistant proves nothing": {
			err:         unreadAssistant,
			path:        "/a2a/supervisor",
			wantOutcome: wire.Ambiguous,
			wantCode:    wire.CodeServerError,
		},
		"an outage while the run is created proves nothing": {
			err:         recording(t, "langgraph-0.16-outage-run"),
			wantOutcome: wire.Ambiguous,
			wantCode:    wire.CodeServerError,
		},
		"a malformed context is refused": {
			err:         recording(t, "langgraph-0.16-invalid-context"),
			wantOutcome: wire.Refused,
			wantCode:    wire.CodeInvalidParams,
		},
		"a thread that shows no interrupt doesn't blame the reply": {
			err:         `{"code":-32602,"message":"Task is not awaiting input"}`,
			wantOutcome: wire.Refused,
			wantCode:    wire.CodeRequestRefused,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, http.StatusOK, rpcError(tc.err))
			client := connect(t, agent, func(c *Config) { c.Interface.URL += cmp.Or(tc.path, "/a2a/"+assistant) })

			result := sendRequest(t, client, newMessage(""))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
		})
	}
}

func TestTheProxyForgetsAMessageOnlyIfLangGraphsOutagePrecedesTheRun(t *testing.T) {
	for name, want := range map[string]wire.Outcome{
		"langgraph-0.16-outage-assistant": wire.Refused,
		"langgraph-0.16-outage-run":       wire.Ambiguous,
	} {
		t.Run(name, func(t *testing.T) {
			body := `{"jsonrpc":"2.0","id":1,"error":` + recording(t, name) + `}`

			result, _ := ClassifyForwarded("m-1", gjson.Parse("1"), false, http.StatusOK, http.Header{}, body)

			assert.Same(t, "outcome", result.Outcome, want)
		})
	}
}
