// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRefusalQuotesTheServer(t *testing.T) {
	tests := map[string]struct {
		contentType string
		body        string
	}{
		"a detail": {
			contentType: "application/json",
			body:        `{"detail":"no route for this skill"}`,
		},
		"a list of validation errors": {
			contentType: "application/json",
			body:        `{"detail":[{"loc":["body"],"msg":"no route for this skill","input":"invoice"}]}`,
		},
		"the title of a problem": {
			contentType: "application/problem+json",
			body:        `{"title":"no route for this skill","status":400}`,
		},
		"plain text": {
			contentType: "text/plain; charset=utf-8",
			body:        "no route for this skill\n",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serveBody(t, 400, tc.body, "Content-Type", tc.contentType)))

			checkOutcome(t, result, wire.Refused, "BadRequest")
			checkSuffix(t, "detail", result.Detail, ": no route for this skill")
		})
	}
}

func TestDetailExplainsTheHTTPStatus(t *testing.T) {
	tests := map[string]struct {
		status int
		want   string
	}{
		"a standard status has its text":     {status: 413, want: "HTTP 413 Request Entity Too Large"},
		"another status has only its number": {status: 499, want: "HTTP 499"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serveBody(t, tc.status, "")))

			assert.Equal(t, "detail", result.Detail, tc.want)
		})
	}
}

func TestDetailShowsOnlyTheAgentsOwnWords(t *testing.T) {
	tests := map[string]struct {
		message string
		want    string
	}{
		"its own words stay":                 {message: "the ledger is closed", want: "the ledger is closed"},
		"a quoted payload is cut":            {message: `bad params: {"text":"` + content + `"}`, want: `bad params: {"text":"`},
		"the message's text is cut":          {message: "can't read '" + content + "'", want: "can't read"},
		"the beginning of the text is cut":   {message: "can't read Post invoice 2026-114 of su…", want: "can't read"},
		"a value from a data part is cut":    {message: "no period hunter2-hunter2", want: "no period"},
		"credentials are redacted":           {message: "token " + secret + " expired", want: "token (redacted) expired"},
		"several lines become one clean one": {message: "a\nb\r\n\tc\x00\u202Ed", want: "a b cd"},
		"a URL loses its private parts": {
			message: "see https://me:pw@idp.example.com/in?next=" + secret + "#x",
			want:    "see https://idp.example.com/in",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			quoted, err := json.Marshal(tc.message)
			if err != nil {
				t.Fatal(err)
			}
			client := connect(t, serveBody(t, 200, rpcError(`{"code":-32602,"message":`+string(quoted)+`}`)))
			request := newMessage("")
			request.Message.Parts = append(request.Message.Parts, a2a.NewDataPart(map[string]any{"p": []any{"hunter2-hunter2"}}))

			result := sendRequest(t, client, request)

			assert.Equal(t, "detail", result.Detail, "HTTP 200, JSON-RPC error -32602 (InvalidParams): "+tc.want)
		})
	}
}

func TestDetailHidesABasicPasswordInBothForms(t *testing.T) {
	agent := serveBody(t, 200, rpcError(`{"code":-32602,"message":"correct-horse is wrong, bWU6Y29ycmVjdC1ob3JzZQ=="}`))
	client := connect(t, agent, func(c *Config) {
		c.Authorize = func(r *http.Request) error {
			r.SetBasicAuth("me", "correct-horse")
			return nil
		}
	})

	result := send(t, client)

	assert.Omits(t, "detail", result.Detail, "horse", "bWU6")
}

func TestErrorIsCutAtItsFirstBracketOnlyForConfidentialMessages(t *testing.T) {
	const prefix = "HTTP 200, JSON-RPC error -32603 (InternalError)"

	tests := map[string]struct {
		message          string
		wantConfidential string
	}{
		"a square bracket": {
			message:          "[Errno 28] No space left on device",
			wantConfidential: prefix,
		},
		"a brace": {
			message:          "Error code: 402 - {'error': {'message': '" + strings.Repeat("Add credits. ", 30) + "'}}",
			wantConfidential: prefix + ": Error code: 402 -",
		},
		"an angle bracket": {
			message:          "expected: <class 'int'>",
			wantConfidential: prefix + ": expected",
		},
		"no bracket": {
			message:          "KeyError: 'quarter'",
			wantConfidential: prefix + ": KeyError: 'quarter'",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcError(fmt.Sprintf(`{"code":-32603,"message":%q}`, tc.message))))

			ordinary := send(t, client)
			confidential := send(t, client.With(CallOptions{Confidential: true}))

			assert.Equal(t, "ordinary detail", ordinary.Detail, prefix+": "+tc.message)
			assert.Equal(t, "confidential detail", confidential.Detail, tc.wantConfidential)
		})
	}
}
