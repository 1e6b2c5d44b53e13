// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// JSON-RPC identifies an error by its code (A2A 1.0, section 5.4). Agents repeat the message in the text.
func TestJSONRPCErrors(t *testing.T) {
	for _, c := range []struct {
		rpcCode int
		outcome wire.Outcome
		code    string
	}{
		{-32700, wire.Refused, "ParseError"},
		{-32600, wire.Refused, "InvalidRequest"},
		{-32601, wire.WrongEndpoint, "MethodNotFound"},
		{-32602, wire.Refused, "InvalidParams"},
		{-32603, wire.Ambiguous, "InternalError"},
		{-32650, wire.Refused, "RequestRefused"},
		{-32000, wire.Ambiguous, "ServerError"},
		{-32001, wire.Refused, "TaskNotFound"},
		{-32002, wire.Refused, "TaskNotCancelable"},
		{-32003, wire.Refused, "PushNotificationNotSupported"},
		{-32004, wire.Refused, "UnsupportedOperation"},
		{-32005, wire.Refused, "ContentTypeNotSupported"},
		{-32006, wire.Ambiguous, "InvalidAgentResponse"},
		{-32007, wire.Refused, "ExtendedAgentCardNotConfigured"},
		{-32008, wire.Refused, "ExtensionSupportRequired"},
		{-32009, wire.WrongEndpoint, "VersionNotSupported"},
		{-32050, wire.Ambiguous, "ServerError"},
		{-31401, wire.Unauthorized, "Unauthenticated"},
		{-31403, wire.Unauthorized, "PermissionDenied"},
		{1, wire.Ambiguous, "ServerError"},
	} {
		body := rpcError(fmt.Sprintf(`{"code":%d,"message":"no: %s with Bearer %s\n\u001b[31m"}`, c.rpcCode, content, secret))
		for _, legacy := range []bool{false, true} {
			if legacy && (c.rpcCode == -32008 || c.rpcCode == -32009) {
				c.outcome, c.code = wire.Ambiguous, "ServerError" // A2A 0.3 leaves these codes to the agent
			}
			t.Run(fmt.Sprintf("%d, A2A 0.3 %t", c.rpcCode, legacy), func(t *testing.T) {
				ex := send(t, connect(t, serveBody(t, 200, body), func(config *Config) {
					if legacy {
						withLegacy(config)
					}
				}))
				expect(t, ex, c.outcome, c.code)
				if c.outcome == wire.WrongEndpoint && !strings.Contains(ex.Detail, "set spec.interfaces[].protocolVersion to") {
					t.Errorf("detail %q doesn't say what to set", ex.Detail)
				}
			})
		}
	}
}

func errorInfo(reason, domain string) string {
	return `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":"` + reason + `","domain":"` + domain + `"}`
}

// A status says who was asked; after that the agent's own error counts more. A deduplicator's reason counts more than a code.
func TestErrorPrecedence(t *testing.T) {
	const a2aDomain, ours, retry = "a2a-protocol.org", "a2a.delegation.dev",
		`{"@type":"type.googleapis.com/google.rpc.RetryInfo","retryDelay":"2s"}`
	rpc := func(code int, details ...string) string {
		return rpcError(fmt.Sprintf(`{"code":%d,"message":"no","data":[%s]}`, code, strings.Join(details, ",")))
	}
	aip := func(code int, details ...string) string {
		return fmt.Sprintf(`{"error":{"code":%d,"status":"X","message":"no","details":[%s]}}`, code, strings.Join(details, ","))
	}
	for _, c := range []struct {
		name    string
		isREST  bool
		status  int
		body    string
		outcome wire.Outcome
		code    string
	}{
		{"the first attempt is being processed", false, 200, rpc(-32000, errorInfo("SERVER_ERROR", a2aDomain),
			errorInfo("MESSAGE_IN_PROGRESS", ours), retry), wire.InProgress, "InProgress"},
		{"the messageId is known with another body", false, 200, rpc(-32602, errorInfo("MESSAGE_ID_MISMATCH", ours)),
			wire.Refused, "DigestMismatch"},
		{"the first attempt's outcome is unknown", false, 200, rpc(-32000, errorInfo("MESSAGE_OUTCOME_UNKNOWN", ours)),
			wire.Unresolved, "CopyUnresolved"},
		{"the details name what the code doesn't", false, 200, rpc(-32000, errorInfo("UNSUPPORTED_OPERATION", a2aDomain)),
			wire.Refused, "UnsupportedOperation"},
		{"the details are of another domain", false, 200, rpc(-32000, errorInfo("UNSUPPORTED_OPERATION", "example.com")),
			wire.Ambiguous, "ServerError"},
		{"the data is a string", false, 200, rpcError(`{"code":-32602,"message":"no","data":"x"}`), wire.Refused,
			"InvalidParams"},
		{"the code is a string", false, 200, rpcError(`{"code":"-32602","message":"no"}`), wire.Refused, "InvalidParams"},
		{"the error has no id", false, 200, `{"jsonrpc":"2.0","error":{"code":-32602}}`, wire.Refused, "InvalidParams"},
		{"the error is another request's", false, 200, `{"jsonrpc":"2.0","id":"x","error":{"code":-32602}}`, wire.Ambiguous,
			"InvalidResponse"},
		{"401 with a refusal", false, 401, rpc(-32600), wire.Unauthorized, "Unauthorized"},
		{"429 with an error", false, 429, rpc(-32000), wire.NotSent, "TooManyRequests"},
		{"401 with an internal error", false, 401, rpc(-32603), wire.Ambiguous, "InternalError"},
		{"403 with an internal error", false, 403, rpc(-32603), wire.Ambiguous, "InternalError"},
		{"409 with an internal error", false, 409, rpc(-32603), wire.Ambiguous, "InternalError"},
		{"429 with an internal error", false, 429, rpc(-32603, retry), wire.Ambiguous, "InternalError"},
		{"409 with an error that proves nothing", false, 409, rpc(-32000), wire.InProgress, "InProgress"},
		{"409 with a refusal", false, 409, rpc(-32002), wire.Refused, "TaskNotCancelable"},
		{"404 with an A2A error", false, 404, rpc(-32001), wire.Refused, "TaskNotFound"},
		{"404 with an error that proves nothing", false, 404, rpc(-32603), wire.Ambiguous, "InternalError"},
		{"400 with a platform's own code", false, 400, rpc(-32052), wire.Refused, "RequestRefused"},
		{"404 with a platform's own code", false, 404, rpc(-32051), wire.Refused, "RequestRefused"},
		{"409 while AgentCore starts the session", false, 409, rpc(-32054), wire.NotSent, "NotAcceptedYet"},
		{"an unknown code isn't enough to send again", false, 400, rpcError(`{"code":-32000,"data":{"retryAfterMs":250}}`),
			wire.Refused, "RequestRefused"},
		{"a deduplicator's reason wins over a time to try again", false, 409,
			rpcError(`{"code":-32054,"data":{"reason":"MESSAGE_IN_PROGRESS","retryAfterMs":250}}`),
			wire.InProgress, "InProgress"},
		{"500 with a platform's own code", false, 500, rpc(-32055), wire.Ambiguous, "ServerError"},
		{"a refusal that asks for the message again", false, 200, rpcError(`{"code":-32004,"data":[` + notAccepted + `]}`),
			wire.NotSent, "NotAcceptedYet"},
		{"a refusal with a time to try again", false, 200, rpcError(`{"code":-32004,"data":{"retryAfterMs":250}}`),
			wire.NotSent, "NotAcceptedYet"},
		{"an internal error that asks for the message again", false, 200, rpcError(`{"code":-32603,"data":[` + notAccepted + `]}`),
			wire.Ambiguous, "InternalError"},
		{"REST: a refusal that asks for the message again", true, 400, aip(400, notAccepted), wire.NotSent, "NotAcceptedYet"},
		{"400 with an error that proves nothing", false, 400, rpc(-32603), wire.Ambiguous, "InternalError"},
		{"500 with a refusal", false, 500, rpc(-32602), wire.Refused, "InvalidParams"},
		{"404 with a framework's error", false, 404, `{"error":{"code":404,"message":"Not Found"}}`, wire.NotSent,
			"EndpointNotFound"},

		{"REST: an A2A error", true, 400, aip(400, errorInfo("INVALID_PARAMS", a2aDomain)), wire.Refused, "InvalidParams"},
		{"REST: the task is not there", true, 404, aip(404, errorInfo("TASK_NOT_FOUND", a2aDomain)), wire.Refused,
			"TaskNotFound"},
		{"REST: no such method", true, 501, aip(501, errorInfo("METHOD_NOT_FOUND", a2aDomain)), wire.WrongEndpoint,
			"MethodNotFound"},
		{"REST: no such version", true, 400, aip(400, errorInfo("VERSION_NOT_SUPPORTED", a2aDomain)), wire.WrongEndpoint,
			"VersionNotSupported"},
		{"REST: an internal error with 404", true, 404, aip(404, errorInfo("INTERNAL_ERROR", a2aDomain)), wire.Ambiguous,
			"InternalError"},
		{"REST: an internal error with 429", true, 429, aip(429, errorInfo("INTERNAL_ERROR", a2aDomain)), wire.Ambiguous,
			"InternalError"},
		{"REST: a refusal of a later version", true, 400, aip(400, errorInfo("OF_LATER", a2aDomain)), wire.Refused,
			"RequestRefused"},
		{"REST: an error of a later version", true, 404, aip(404, errorInfo("OF_LATER", a2aDomain)), wire.Ambiguous,
			"ServerError"},
		{"REST: an error of another domain", true, 404, aip(404, errorInfo("TASK_NOT_FOUND", "example.com")), wire.NotSent,
			"EndpointNotFound"},
		{"REST: a gRPC gateway's error", true, 404, `{"code":5,"message":"no","details":[` + errorInfo("TASK_NOT_FOUND",
			a2aDomain) + `]}`, wire.Refused, "TaskNotFound"},
		{"REST: the first attempt is being processed", true, 500, aip(500, errorInfo("MESSAGE_IN_PROGRESS", ours), retry),
			wire.InProgress, "InProgress"},
		{"REST: a framework's error", true, 405, `{"detail":"Method Not Allowed"}`, wire.NotSent, "EndpointNotFound"},
		{"REST: an error that names nothing", true, 500, aip(500), wire.Ambiguous, "InternalServerError"},
		{"REST: unauthenticated", true, 401, aip(401, errorInfo("UNAUTHENTICATED", a2aDomain)), wire.Unauthorized,
			"Unauthenticated"},
		{"REST: details of odd types", true, 400, `{"error":{"details":["a",7,null,[{}]],"message":7}}`, wire.Refused,
			"BadRequest"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ex := send(t, connect(t, serveBody(t, c.status, c.body), func(config *Config) {
				if c.isREST {
					withREST(config)
				}
			}))
			expect(t, ex, c.outcome, c.code)
			if want := strings.Contains(c.body, "retryDelay"); want != (ex.RetryAfter == 2*time.Second) {
				t.Errorf("got Retry-After %s", ex.RetryAfter)
			}
		})
	}
}

func TestErrorReturned(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   bool
	}{
		{200, rpcError(`{"code":-32603}`), true},
		{503, "no healthy upstream", true},
		{202, "", false},
		{303, "", false},
	} {
		if ex := send(t, connect(t, serveBody(t, c.status, c.body))); ex.ErrorReturned != c.want {
			t.Errorf("HTTP %d with %q: got %+v, want ErrorReturned %t", c.status, c.body, ex, c.want)
		}
	}
}

// The agent's words are shown as far as they are its own.
func TestDetailsHideWhatWasSent(t *testing.T) {
	for _, c := range []struct{ name, said, want string }{
		{"its own words", "the ledger is closed", ": the ledger is closed"},
		{"a payload", `bad params: {"text":"` + content + `"}`, `: bad params: {"text":"`},
		{"the message's text", "can't read '" + content + "'", ": can't read"},
		{"the beginning of the text", "can't read Post invoice 2026-114 of su…", ": can't read"},
		{"structured content", "no period hunter2-hunter2", ": no period"},
		{"credentials", "token " + secret + " expired", ": token (redacted) expired"},
		{"private parts of URLs", "see https://me:pw@idp.example.com/in?next=" + secret + "#x",
			": see https://idp.example.com/in"},
		{"several lines", "a\nb\r\n\tc\x00\u202Ed", ": a b cd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			said, err := json.Marshal(c.said)
			if err != nil {
				t.Fatal(err)
			}
			req := newMessage("")
			req.Message.Parts = append(req.Message.Parts, a2a.NewDataPart(map[string]any{"p": []any{"hunter2-hunter2"}}))
			client := connect(t, serveBody(t, 200, rpcError(`{"code":-32602,"message":`+string(said)+`}`)))
			ex := client.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), req, SendOptions{})
			if want := "HTTP 200, JSON-RPC error -32602 (InvalidParams)" + c.want; ex.Detail != want {
				t.Errorf("got %q, want %q", ex.Detail, want)
			}
		})
	}
	t.Run("a password in Basic credentials", func(t *testing.T) {
		a := serveBody(t, 200, rpcError(`{"code":-32602,"message":"correct-horse is wrong, bWU6Y29ycmVjdC1ob3JzZQ=="}`))
		ex := send(t, connect(t, a, func(c *Config) {
			c.Authorize = func(r *http.Request) error { r.SetBasicAuth("me", "correct-horse"); return nil }
		}))
		if strings.Contains(ex.Detail, "horse") || strings.Contains(ex.Detail, "bWU6") {
			t.Errorf("got %q", ex.Detail)
		}
	})
}

func TestErrorIsCutAtItsFirstBracketOnlyForConfidentialMessages(t *testing.T) {
	const prefix = "HTTP 200, JSON-RPC error -32603 (InternalError)"

	for _, c := range []struct{ said, cut string }{
		{"[Errno 28] No space left on device", ""},
		{"Error code: 402 - {'error': {'message': '" + strings.Repeat("Add credits. ", 30) + "'}}", ": Error code: 402 -"},
		{"expected: <class 'int'>", ": expected"},
		{"KeyError: 'quarter'", ": KeyError: 'quarter'"},
	} {
		client := connect(t, serveBody(t, 200, rpcError(fmt.Sprintf(`{"code":-32603,"message":%q}`, c.said))))

		if got := send(t, client).Detail; got != prefix+": "+c.said {
			t.Errorf("got %q, want all of %q", got, c.said)
		}
		if got := send(t, client.With(CallOptions{Confidential: true})).Detail; got != prefix+c.cut {
			t.Errorf("got %q for a confidential message, want %q", got, prefix+c.cut)
		}
	}
}

func TestGetTaskAndCancelTask(t *testing.T) {
	for _, c := range []struct {
		name    string
		status  int
		body    string
		outcome wire.Outcome
		code    string
	}{
		{"the task", 200, rpcResult(working), wire.Accepted, ""},
		{"the task in a wrapper", 200, rpcResult(`{"task":` + working + `}`), wire.Accepted, ""},
		{"another task", 200, rpcResult(strings.Replace(working, "t-1", "t-2", 1)), wire.Ambiguous, "ForeignTask"},
		{"no state", 200, rpcResult(`{"id":"t-1"}`), wire.Ambiguous, "InvalidResponse"},
		{"no such task", 200, rpcError(`{"code":-32001,"message":"no"}`), wire.Absent, "TaskNotFound"},
		{"no such task, HTTP 404", 404, rpcError(`{"code":-32001,"message":"no"}`), wire.Absent, "TaskNotFound"},
		{"no such method", 200, rpcError(`{"code":-32601,"message":"no"}`), wire.Refused, "MethodNotFound"},
		{"a platform's own code", 404, rpcError(`{"code":-32051,"message":"no"}`), wire.Ambiguous, "ServerError"},
		{"the endpoint is gone", 404, ``, wire.NotSent, "EndpointNotFound"},
		{"429 with an internal error", 429, rpcError(`{"code":-32603}`), wire.NotSent, "TooManyRequests"},
		{"unavailable", 503, ``, wire.Ambiguous, "ServiceUnavailable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := connect(t, serveBody(t, c.status, c.body))
			expect(t, client.GetTask(t.Context(), "t-1"), c.outcome, c.code)
			expect(t, client.CancelTask(t.Context(), "t-1"), c.outcome, c.code)
		})
	}
}

// An agent that says "not cancelable" is believed only if the task has ended.
func TestCancelTask_notCancelable(t *testing.T) {
	state := func(s string) string { return rpcResult(strings.Replace(working, "TASK_STATE_WORKING", s, 1)) }
	for _, c := range []struct {
		name, get string
		outcome   wire.Outcome
		code      string
		hasTask   bool
	}{
		{"it has ended", state("TASK_STATE_COMPLETED"), wire.Refused, "TaskNotCancelable", true},
		{"it can't be read", rpcError(`{"code":-32601}`), wire.Refused, "TaskNotCancelable", false},
		{"it is gone", rpcError(`{"code":-32001}`), wire.Absent, "TaskNotFound", false},
		{"it waits for input", state("TASK_STATE_INPUT_REQUIRED"), wire.Ambiguous, "TaskNotCancelable", false},
		{"reading it fails", rpcError(`{"code":-32603}`), wire.Ambiguous, "TaskNotCancelable", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serve(t, func(w http.ResponseWriter, r received) {
				body := c.get
				if strings.Contains(r.body, "CancelTask") {
					body = rpcError(`{"code":-32002,"message":"no"}`)
				}
				_, _ = w.Write([]byte(strings.ReplaceAll(body, "$ID", r.id())))
			})
			ex := connect(t, a).CancelTask(t.Context(), "t-1")
			expect(t, ex, c.outcome, c.code)
			if (ex.Task != nil) != c.hasTask {
				t.Errorf("got task %+v", ex.Task)
			}
		})
	}
}

// notAccepted is the detail with which kagent refuses a message while its session is busy.
const notAccepted = `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"a2a-protocol.org","reason":"UNSUPPORTED_OPERATION",
	"metadata":{"reason":"KAGENT_SEND_NOT_ACCEPTED"}}`
