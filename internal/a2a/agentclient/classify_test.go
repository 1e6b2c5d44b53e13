// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestHTTPStatusDecidesIfTheBodyHasNoProtocolError(t *testing.T) {
	tests := []struct {
		status      int
		wantOutcome wire.Outcome
		wantCode    string
	}{
		{status: 202, wantOutcome: wire.Ambiguous, wantCode: "InvalidResponse"},
		{status: 204, wantOutcome: wire.Ambiguous, wantCode: "InvalidResponse"},
		{status: 400, wantOutcome: wire.Refused, wantCode: "BadRequest"},
		{status: 401, wantOutcome: wire.Unauthorized, wantCode: "Unauthorized"},
		{status: 403, wantOutcome: wire.Unauthorized, wantCode: "Forbidden"},
		{status: 404, wantOutcome: wire.NotSent, wantCode: "EndpointNotFound"},
		{status: 405, wantOutcome: wire.NotSent, wantCode: "EndpointNotFound"},
		{status: 408, wantOutcome: wire.Ambiguous, wantCode: "RequestTimeout"},
		{status: 409, wantOutcome: wire.InProgress, wantCode: "InProgress"},
		{status: 413, wantOutcome: wire.Refused, wantCode: "RequestEntityTooLarge"},
		{status: 415, wantOutcome: wire.Refused, wantCode: "UnsupportedMediaType"},
		{status: 422, wantOutcome: wire.Refused, wantCode: "UnprocessableEntity"},
		{status: 425, wantOutcome: wire.InProgress, wantCode: "InProgress"},
		{status: 429, wantOutcome: wire.NotSent, wantCode: "TooManyRequests"},
		{status: 500, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{status: 502, wantOutcome: wire.Ambiguous, wantCode: "BadGateway"},
		{status: 503, wantOutcome: wire.Ambiguous, wantCode: "ServiceUnavailable"},
		{status: 599, wantOutcome: wire.Ambiguous, wantCode: "HTTPStatus599"},
	}

	for _, tc := range tests {
		for _, binding := range []string{"JSONRPC", "HTTP+JSON"} {
			t.Run(fmt.Sprintf("%d over %s is %s", tc.status, binding, tc.wantOutcome), func(t *testing.T) {
				agent := serveBody(t, tc.status, "<html>"+content+"</html>", "Content-Type", "text/html", "Retry-After", "7")

				result := send(t, connect(t, agent, allBindings[binding]))

				checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
				assert.Equal(t, "RetryAfter", result.RetryAfter, 7*time.Second)
				checkRequestCount(t, agent, 1)
			})
		}
	}
}

func TestErrorReturnedIsSetForErrorResponsesOnly(t *testing.T) {
	tests := map[string]struct {
		agent agentHandler
		want  bool
	}{
		"a JSON-RPC error is one":     {agent: respondWith(200, rpcError(`{"code":-32603}`)), want: true},
		"a gateway's 503 is one":      {agent: respondWith(503, "no healthy upstream"), want: true},
		"an empty response isn't one": {agent: respondWith(202, "")},
		"a redirect isn't one":        {agent: respondWith(303, "")},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serve(t, tc.agent)))

			assert.Equal(t, "ErrorReturned", result.ErrorReturned, tc.want)
		})
	}
}

// 307 and 308 mean that nothing was done at this URL. The other redirects may follow work.
func TestRedirectNamesTheURLToSet(t *testing.T) {
	tests := map[string]struct {
		option      func(*Config)
		status      int
		location    string
		wantOutcome wire.Outcome
		// wantAdvice is the end of the detail. $AGENT stands for the agent's origin.
		wantAdvice string
	}{
		"a relative location is resolved": {
			status:      307,
			location:    "/a2a/",
			wantOutcome: wire.WrongEndpoint,
			wantAdvice:  "set spec.interfaces[].url to $AGENT/a2a/",
		},
		"the query is left out": {
			status:      308,
			location:    "https://new.example.com/agent?token=" + secret,
			wantOutcome: wire.WrongEndpoint,
			wantAdvice:  "to https://new.example.com/agent",
		},
		"the path of an HTTP+JSON method is left out": {
			option:      withREST,
			status:      308,
			location:    "https://new.example.com/v1/message:send",
			wantOutcome: wire.WrongEndpoint,
			wantAdvice:  "to https://new.example.com/v1",
		},
		"the advice is general without a location": {
			status:      307,
			wantOutcome: wire.WrongEndpoint,
			wantAdvice:  "to the agent's final URL",
		},
		"301 proves nothing": {
			status:      301,
			location:    "https://new.example.com/agent",
			wantOutcome: wire.Ambiguous,
			wantAdvice:  "to https://new.example.com/agent",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, tc.status, "", "Location", tc.location)
			origin := strings.TrimSuffix(agent.url, "/a2a")
			client := connect(t, agent, tc.option)

			sent := send(t, client)
			read := client.GetTask(t.Context(), "t-1")

			checkOutcome(t, sent, tc.wantOutcome, "Redirected")
			checkSuffix(t, "detail", sent.Detail, strings.ReplaceAll(tc.wantAdvice, "$AGENT", origin))
			checkOutcome(t, read, wire.Ambiguous, "Redirected")
		})
	}
}

func TestLoginRedirectPointsAtTheCredentialsAndAdvisesNoURL(t *testing.T) {
	client := connect(t, serveBody(t, http.StatusFound, "", "Location", "https://login.example.com"))

	sent := send(t, client)
	read := client.GetTask(t.Context(), "t-1")

	checkOutcome(t, sent, wire.Ambiguous, "Redirected")
	checkSuffix(t, "detail", sent.Detail, "not followed; check the credentials in spec.authentication")
	checkOutcome(t, read, wire.Ambiguous, "LoginRedirect")
}

// FuzzDecode checks that no response causes a panic, and that no task is accepted without an id.
func FuzzDecode(f *testing.F) {
	seeds := []string{
		rpcResult(workingTask),
		`{"task":` + workingTask + `}`,
		`{"kind":"message","parts":[{"text":"x"}]}`,
		`{"error":{"code":-32601,"data":[{"reason":"X"}]}}`,
		`{"result":{"result":{"task":{"id":"","status":{"state":3}}}}}`,
		`{"tasks":[{"id":"t"}],"nextPageToken":"x"}`,
		`{"result":{"id":"t","status":{"state":NaN}`,
		`{"id":"t","status":{"state":"x","message":{"parts":["a",{"file":{"bytes":"=="}},{"data":null}]}},` +
			`"artifacts":[{"parts":[{}]}],"history":[{"messageId":1}]}`,
	}
	for _, seed := range seeds {
		f.Add(seed, true, 200)
		f.Add(seed, false, 400)
	}

	f.Fuzz(func(t *testing.T, body string, tooLarge bool, status int) {
		req := &request{id: "1", url: &url.URL{}}
		resp := response{sent: true, status: status, body: body, tooLarge: tooLarge, header: http.Header{}}
		payload, classified := classifyResponse(req, resp, time.Now())
		if classified.Outcome != wire.Accepted {
			return
		}

		checkAcceptedTaskIsUsable(t, decode.SendResult(payload, newMessage("").Message))
		checkAcceptedTaskIsUsable(t, decode.TaskResult(payload, ""))

		tasks, _, page := decode.Page(payload)
		if page.Outcome != wire.Accepted {
			return
		}
		for _, task := range tasks {
			if task.ID == "" {
				t.Errorf("got the listed task %+v, want one with an id", task)
			}
		}
	})
}

func checkAcceptedTaskIsUsable(t *testing.T, result wire.Result) {
	t.Helper()

	if result.Outcome != wire.Accepted || result.DirectMessage != nil {
		return
	}

	task := result.Task
	if task == nil || task.ID == "" || task.State == "" {
		t.Errorf("got the accepted task %+v, want one with an id and a state", task)
	}
}
