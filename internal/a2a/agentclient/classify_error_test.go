// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The domains of error reasons.
const (
	protocolDomain     = "a2a-protocol.org"
	deduplicatorDomain = "a2a.delegation.dev"
)

// Error details, as JSON.
const (
	retryInTwoSeconds = `{"@type":"type.googleapis.com/google.rpc.RetryInfo","retryDelay":"2s"}`
	// kagentNotAccepted is how kagent refuses a message while its session is busy.
	kagentNotAccepted = `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"a2a-protocol.org",
		"reason":"UNSUPPORTED_OPERATION","metadata":{"reason":"KAGENT_SEND_NOT_ACCEPTED"}}`
)

// See A2A 1.0, section 5.4.
func TestJSONRPCErrorIsIdentifiedByItsCode(t *testing.T) {
	tests := []struct {
		rpcCode int
		// version is empty if the row holds for both versions.
		version     string
		wantOutcome wire.Outcome
		wantCode    string
	}{
		{rpcCode: -32700, wantOutcome: wire.Ambiguous, wantCode: "ParseError"},
		{rpcCode: -32600, wantOutcome: wire.Refused, wantCode: "InvalidRequest"},
		{rpcCode: -32601, wantOutcome: wire.WrongEndpoint, wantCode: "MethodNotFound"},
		{rpcCode: -32602, wantOutcome: wire.Refused, wantCode: "InvalidParams"},
		{rpcCode: -32603, wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		{rpcCode: -32650, wantOutcome: wire.Refused, wantCode: "RequestRefused"},
		{rpcCode: -32000, wantOutcome: wire.Ambiguous, wantCode: "ServerError"},
		{rpcCode: -32001, wantOutcome: wire.Refused, wantCode: "TaskNotFound"},
		{rpcCode: -32002, wantOutcome: wire.Refused, wantCode: "TaskNotCancelable"},
		{rpcCode: -32003, wantOutcome: wire.Refused, wantCode: "PushNotificationNotSupported"},
		{rpcCode: -32004, wantOutcome: wire.Refused, wantCode: "UnsupportedOperation"},
		{rpcCode: -32005, wantOutcome: wire.Refused, wantCode: "ContentTypeNotSupported"},
		{rpcCode: -32006, wantOutcome: wire.Ambiguous, wantCode: "InvalidAgentResponse"},
		{rpcCode: -32007, wantOutcome: wire.Refused, wantCode: "ExtendedAgentCardNotConfigured"},
		{rpcCode: -32050, wantOutcome: wire.Ambiguous, wantCode: "ServerError"},
		{rpcCode: -31401, wantOutcome: wire.Unauthorized, wantCode: "Unauthenticated"},
		{rpcCode: -31403, wantOutcome: wire.Unauthorized, wantCode: "PermissionDenied"},
		{rpcCode: 1, wantOutcome: wire.Ambiguous, wantCode: "ServerError"},

		// A2A 0.3 leaves these codes to the agent.
		{rpcCode: -32008, version: "1.0", wantOutcome: wire.Refused, wantCode: "ExtensionSupportRequired"},
		{rpcCode: -32009, version: "1.0", wantOutcome: wire.WrongEndpoint, wantCode: "VersionNotSupported"},
		{rpcCode: -32008, version: "0.3", wantOutcome: wire.Ambiguous, wantCode: "ServerError"},
		{rpcCode: -32009, version: "0.3", wantOutcome: wire.Ambiguous, wantCode: "ServerError"},
	}

	for _, tc := range tests {
		for _, version := range []string{"1.0", "0.3"} {
			if tc.version != "" && tc.version != version {
				continue
			}

			t.Run(fmt.Sprintf("%d in A2A %s is %s", tc.rpcCode, version, tc.wantCode), func(t *testing.T) {
				// Agents repeat the request in their errors. checkOutcome verifies that the detail doesn't.
				body := rpcError(fmt.Sprintf(`{"code":%d,"message":"no: %s with Bearer %s\n\u001b[31m"}`, tc.rpcCode, content, secret))
				client := connect(t, serveBody(t, 200, body), func(c *Config) { c.Interface.ProtocolVersion = version })

				result := send(t, client)

				checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
				if tc.wantCode == wire.CodeVersionNotSupported {
					assert.Contains(t, "detail", result.Detail, "forwards the A2A-Version header")
				} else if tc.wantOutcome == wire.WrongEndpoint {
					assert.Contains(t, "detail", result.Detail, "set spec.interfaces[].protocolVersion to")
				}
			})
		}
	}
}

func TestJSONRPCErrorIsReadLeniently(t *testing.T) {
	runErrorCases(t, withJSONRPC, map[string]errorCase{
		"the data may be a string": {
			agent:       respondWith(200, rpcError(`{"code":-32602,"message":"no","data":"x"}`)),
			wantOutcome: wire.Refused,
			wantCode:    "InvalidParams",
		},
		"the code may be a string": {
			agent:       respondWith(200, rpcError(`{"code":"-32602","message":"no"}`)),
			wantOutcome: wire.Refused,
			wantCode:    "InvalidParams",
		},
		"the id may be missing": {
			agent:       respondWith(200, `{"jsonrpc":"2.0","error":{"code":-32602}}`),
			wantOutcome: wire.Refused,
			wantCode:    "InvalidParams",
		},
		"the id may not be another request's": {
			agent:       respondWith(200, `{"jsonrpc":"2.0","id":"x","error":{"code":-32602}}`),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InvalidResponse",
		},
	})
}

func TestReasonOutranksTheJSONRPCCode(t *testing.T) {
	runErrorCases(t, withJSONRPC, map[string]errorCase{
		"a deduplicator is still processing the first attempt": {
			agent: rpcFailure(200, -32000,
				errorInfo("SERVER_ERROR", protocolDomain), errorInfo("MESSAGE_IN_PROGRESS", deduplicatorDomain), retryInTwoSeconds),
			wantOutcome:    wire.InProgress,
			wantCode:       "InProgress",
			wantRetryAfter: 2 * time.Second,
		},
		"a deduplicator knows the messageId with another body": {
			agent:       rpcFailure(200, -32602, errorInfo("MESSAGE_ID_MISMATCH", deduplicatorDomain)),
			wantOutcome: wire.Refused,
			wantCode:    "DigestMismatch",
		},
		"a deduplicator doesn't know the first attempt's outcome": {
			agent:       rpcFailure(200, -32000, errorInfo("MESSAGE_OUTCOME_UNKNOWN", deduplicatorDomain)),
			wantOutcome: wire.Unresolved,
			wantCode:    "CopyUnresolved",
		},
		"an A2A reason names what the code doesn't": {
			agent:       rpcFailure(200, -32000, errorInfo("UNSUPPORTED_OPERATION", protocolDomain)),
			wantOutcome: wire.Refused,
			wantCode:    "UnsupportedOperation",
		},
		"a reason of another domain is ignored": {
			agent:       rpcFailure(200, -32000, errorInfo("UNSUPPORTED_OPERATION", "example.com")),
			wantOutcome: wire.Ambiguous,
			wantCode:    "ServerError",
		},
	})
}

func TestPrecedenceOfHTTPStatusAndJSONRPCError(t *testing.T) {
	runErrorCases(t, withJSONRPC, map[string]errorCase{
		"401 outranks a refusal":       {agent: rpcFailure(401, -32600), wantOutcome: wire.Unauthorized, wantCode: "Unauthorized"},
		"409 outranks a generic error": {agent: rpcFailure(409, -32000), wantOutcome: wire.InProgress, wantCode: "InProgress"},
		"429 outranks a generic error": {agent: rpcFailure(429, -32000), wantOutcome: wire.NotSent, wantCode: "TooManyRequests"},

		"a refusal outranks 404": {agent: rpcFailure(404, -32001), wantOutcome: wire.Refused, wantCode: "TaskNotFound"},
		"a refusal outranks 409": {agent: rpcFailure(409, -32002), wantOutcome: wire.Refused, wantCode: "TaskNotCancelable"},
		"a refusal outranks 500": {agent: rpcFailure(500, -32602), wantOutcome: wire.Refused, wantCode: "InvalidParams"},

		"an internal error outranks 400": {agent: rpcFailure(400, -32603), wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		"an internal error outranks 401": {agent: rpcFailure(401, -32603), wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		"an internal error outranks 403": {agent: rpcFailure(403, -32603), wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		"an internal error outranks 404": {agent: rpcFailure(404, -32603), wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		"an internal error outranks 409": {agent: rpcFailure(409, -32603), wantOutcome: wire.Ambiguous, wantCode: "InternalError"},
		"an internal error outranks 429": {
			agent:          rpcFailure(429, -32603, retryInTwoSeconds),
			wantOutcome:    wire.Ambiguous,
			wantCode:       "InternalError",
			wantRetryAfter: 2 * time.Second,
		},

		"400 makes a platform's code a refusal": {agent: rpcFailure(400, -32052), wantOutcome: wire.Refused, wantCode: "RequestRefused"},
		"404 makes a platform's code a refusal": {agent: rpcFailure(404, -32051), wantOutcome: wire.Refused, wantCode: "RequestRefused"},
		"500 leaves a platform's code unclear":  {agent: rpcFailure(500, -32055), wantOutcome: wire.Ambiguous, wantCode: "ServerError"},
		"404 outranks a web framework's error": {
			agent:       respondWith(404, `{"error":{"code":404,"message":"Not Found"}}`),
			wantOutcome: wire.NotSent,
			wantCode:    "EndpointNotFound",
		},
	})
}

func TestErrorThatAsksForTheMessageAgain(t *testing.T) {
	runErrorCases(t, withJSONRPC, map[string]errorCase{
		"is believed while AgentCore starts the session": {
			agent:       rpcFailure(409, -32054),
			wantOutcome: wire.NotSent,
			wantCode:    "NotAcceptedYet",
		},
		"is believed with kagent's refusal": {
			agent:       respondWith(200, rpcError(`{"code":-32004,"data":[`+kagentNotAccepted+`]}`)),
			wantOutcome: wire.NotSent,
			wantCode:    "NotAcceptedYet",
		},
		"is believed with a refusal that names a delay": {
			agent:          respondWith(200, rpcError(`{"code":-32004,"data":{"retryAfterMs":250}}`)),
			wantOutcome:    wire.NotSent,
			wantCode:       "NotAcceptedYet",
			wantRetryAfter: 250 * time.Millisecond,
		},
		"isn't believed with an unknown code": {
			agent:          respondWith(400, rpcError(`{"code":-32000,"data":{"retryAfterMs":250}}`)),
			wantOutcome:    wire.Refused,
			wantCode:       "RequestRefused",
			wantRetryAfter: 250 * time.Millisecond,
		},
		"isn't believed with an internal error": {
			agent:       respondWith(200, rpcError(`{"code":-32603,"data":[`+kagentNotAccepted+`]}`)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"yields to a deduplicator's reason": {
			agent:          respondWith(409, rpcError(`{"code":-32054,"data":{"reason":"MESSAGE_IN_PROGRESS","retryAfterMs":250}}`)),
			wantOutcome:    wire.InProgress,
			wantCode:       "InProgress",
			wantRetryAfter: 250 * time.Millisecond,
		},
	})
}

func TestRESTErrorIsIdentifiedByItsReason(t *testing.T) {
	runErrorCases(t, withREST, map[string]errorCase{
		"INVALID_PARAMS is a refusal": {
			agent:       restFailure(400, errorInfo("INVALID_PARAMS", protocolDomain)),
			wantOutcome: wire.Refused,
			wantCode:    "InvalidParams",
		},
		"TASK_NOT_FOUND is a refusal": {
			agent:       restFailure(404, errorInfo("TASK_NOT_FOUND", protocolDomain)),
			wantOutcome: wire.Refused,
			wantCode:    "TaskNotFound",
		},
		"METHOD_NOT_FOUND means a wrong endpoint": {
			agent:       restFailure(501, errorInfo("METHOD_NOT_FOUND", protocolDomain)),
			wantOutcome: wire.WrongEndpoint,
			wantCode:    "MethodNotFound",
		},
		"VERSION_NOT_SUPPORTED means a wrong endpoint": {
			agent:       restFailure(400, errorInfo("VERSION_NOT_SUPPORTED", protocolDomain)),
			wantOutcome: wire.WrongEndpoint,
			wantCode:    "VersionNotSupported",
		},
		"UNAUTHENTICATED rejects the caller": {
			agent:       restFailure(401, errorInfo("UNAUTHENTICATED", protocolDomain)),
			wantOutcome: wire.Unauthorized,
			wantCode:    "Unauthenticated",
		},
		"INTERNAL_ERROR outranks 404": {
			agent:       restFailure(404, errorInfo("INTERNAL_ERROR", protocolDomain)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"INTERNAL_ERROR outranks 429": {
			agent:       restFailure(429, errorInfo("INTERNAL_ERROR", protocolDomain)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"an unknown A2A reason with 400 is a refusal": {
			agent:       restFailure(400, errorInfo("OF_LATER", protocolDomain)),
			wantOutcome: wire.Refused,
			wantCode:    "RequestRefused",
		},
		"an unknown A2A reason with 404 proves nothing": {
			agent:       restFailure(404, errorInfo("OF_LATER", protocolDomain)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "ServerError",
		},
		"kagent's refusal asks for the message again": {
			agent:       restFailure(400, kagentNotAccepted),
			wantOutcome: wire.NotSent,
			wantCode:    "NotAcceptedYet",
		},
		"a deduplicator's reason outranks 500": {
			agent:          restFailure(500, errorInfo("MESSAGE_IN_PROGRESS", deduplicatorDomain), retryInTwoSeconds),
			wantOutcome:    wire.InProgress,
			wantCode:       "InProgress",
			wantRetryAfter: 2 * time.Second,
		},
		"the reason may be in a gRPC gateway's error": {
			agent:       respondWith(404, `{"code":5,"message":"no","details":[`+errorInfo("TASK_NOT_FOUND", protocolDomain)+`]}`),
			wantOutcome: wire.Refused,
			wantCode:    "TaskNotFound",
		},
	})
}

func TestHTTPStatusDecidesIfARESTErrorHasNoUsableReason(t *testing.T) {
	runErrorCases(t, withREST, map[string]errorCase{
		"the reason is of another domain": {
			agent:       restFailure(404, errorInfo("TASK_NOT_FOUND", "example.com")),
			wantOutcome: wire.NotSent,
			wantCode:    "EndpointNotFound",
		},
		"the error is a web framework's": {
			agent:       respondWith(405, `{"detail":"Method Not Allowed"}`),
			wantOutcome: wire.NotSent,
			wantCode:    "EndpointNotFound",
		},
		"the error has no details": {
			agent:       restFailure(500),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalServerError",
		},
		"the details have the wrong types": {
			agent:       respondWith(400, `{"error":{"details":["a",7,null,[{}]],"message":7}}`),
			wantOutcome: wire.Refused,
			wantCode:    "BadRequest",
		},
	})
}

// errorCase is an agent's response to a message, and what that response proves.
type errorCase struct {
	agent          agentHandler
	wantOutcome    wire.Outcome
	wantCode       string
	wantRetryAfter time.Duration
}

func runErrorCases(t *testing.T, binding func(*Config), tests map[string]errorCase) {
	t.Helper()

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serve(t, tc.agent), binding))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "RetryAfter", result.RetryAfter, tc.wantRetryAfter)
		})
	}
}

// rpcFailure responds with an HTTP status and a JSON-RPC error.
func rpcFailure(status, code int, details ...string) agentHandler {
	return respondWith(status, rpcError(fmt.Sprintf(`{"code":%d,"message":"no","data":[%s]}`, code, strings.Join(details, ","))))
}

// restFailure responds with an HTTP status and an error of the HTTP+JSON binding.
func restFailure(status int, details ...string) agentHandler {
	body := fmt.Sprintf(`{"error":{"code":%d,"status":"X","message":"no","details":[%s]}}`, status, strings.Join(details, ","))
	return respondWith(status, body)
}

func errorInfo(reason, domain string) string {
	return fmt.Sprintf(`{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":%q,"domain":%q}`, reason, domain)
}

func TestInternalErrorMayStandForALostTask(t *testing.T) {
	tests := map[string]struct {
		err         string
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"the exact text means that the task is absent": {
			err:         recording(t, "adk-js-2.0-lost-task"),
			wantOutcome: wire.Absent,
			wantCode:    "TaskNotFound",
		},
		"another task's id proves nothing": {
			err:         `{"code":-32603,"message":"Task not found: t-10"}`,
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"a longer text proves nothing": {
			err:         `{"code":-32603,"message":"store: Task not found: t-1"}`,
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"another code proves nothing": {
			err:         `{"code":-32000,"message":"Task not found: t-1"}`,
			wantOutcome: wire.Ambiguous,
			wantCode:    "ServerError",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcError(tc.err)), withLegacy)

			checkOutcome(t, client.GetTask(t.Context(), "t-1"), tc.wantOutcome, tc.wantCode)
			checkOutcome(t, client.CancelTask(t.Context(), "t-1"), tc.wantOutcome, tc.wantCode)
		})
	}
}

func TestTextOfALostTaskProvesNothingAboutAMessage(t *testing.T) {
	agent := serveBody(t, 200, rpcError(`{"code":-32603,"message":"Task not found: t-1"}`))

	result := sendRequest(t, connect(t, agent), newMessage("t-1"))

	checkOutcome(t, result, wire.Ambiguous, "InternalError")
}

func TestRefusalOfADrainingProxyIsNoRateLimit(t *testing.T) {
	const details = `[{"reason":"MESSAGE_AGENT_RESTARTING","domain":"` + deduplicatorDomain + `"}]`

	runErrorCases(t, withJSONRPC, map[string]errorCase{
		"JSON-RPC has the reason in the data": {
			agent:       respondWith(429, rpcError(`{"code":-32000,"data":`+details+`}`)),
			wantOutcome: wire.NotSent,
			wantCode:    "AgentRestarting",
		},
	})
	runErrorCases(t, withREST, map[string]errorCase{
		"HTTP+JSON has the reason in the details": {
			agent:       respondWith(429, `{"error":{"code":429,"status":"RESOURCE_EXHAUSTED","details":`+details+`}}`),
			wantOutcome: wire.NotSent,
			wantCode:    "AgentRestarting",
		},
	})
}

func TestRefusalOfADrainingProxyCausesNoGap(t *testing.T) {
	const refusal = `{"code":-32000,"data":[{"reason":"MESSAGE_AGENT_RESTARTING","domain":"` + deduplicatorDomain + `"}]}`
	caller := ratelimit.NewLimiter(12_000).NewCaller("books")
	client := connect(t, serveBody(t, 429, rpcError(refusal))).With(CallOptions{RateLimit: caller})
	caller.RecordPassed() // the ping

	send(t, client)

	assert.Equal(t, "gap", caller.Gap, 0)
}
