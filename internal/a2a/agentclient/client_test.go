// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNewRefusesAnUnusableInterface(t *testing.T) {
	tests := map[string]v1alpha1.AgentInterface{
		"a relative URL":               {URL: "/relative"},
		"a scheme other than HTTP":     {URL: "ftp://x.example.com"},
		"credentials in the URL":       {URL: "https://me:pw@x.example.com"},
		"a gRPC target without scheme": {URL: "grpc.x.example.com:443", ProtocolBinding: "GRPC"},
		"an unknown binding":           {URL: "https://x.example.com", ProtocolBinding: "SOAP"},
		"an unknown version":           {URL: "https://x.example.com", ProtocolVersion: "2.0"},
		"gRPC with A2A 0.3":            {URL: "https://x.example.com", ProtocolVersion: "0.3", ProtocolBinding: "GRPC"},
		"a tenant with A2A 0.3":        {URL: "https://x.example.com", ProtocolVersion: "0.3", Tenant: "acme"},
	}

	for name, iface := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := New(Config{Interface: iface})

			if err == nil {
				t.Fatal("New succeeded, want an error")
			}
			assert.Omits(t, "error", err.Error(), "pw")
		})
	}
}

// A response with only one sensible meaning is accepted, whatever it is wrapped in.
func TestSendMessage_accepts(t *testing.T) {
	const (
		task       = `{"task":` + workingTask + `}`
		legacyTask = `{"kind":"task","id":"t-1","contextId":"c-1","status":{"state":"working"}}`
	)

	tests := map[string]struct {
		option      func(*Config)
		status      int    // defaults to 200
		contentType string // defaults to application/json
		body        string
	}{
		"a task as A2A 1.0 returns it":                 {body: rpcResult(task)},
		"a task with HTTP 201":                         {status: 201, body: rpcResult(task)},
		"a task with HTTP 202":                         {status: 202, body: rpcResult(task)},
		"a task without its wrapper":                   {body: rpcResult(workingTask)},
		"a task in the wrapper of a gateway":           {body: rpcResult(`{"response":` + task + `}`)},
		"a task without a JSON-RPC response around it": {body: workingTask},
		"a task in two results":                        {body: rpcResult(`{"result":` + task + `}`)},
		"a task of A2A 0.3 although 1.0 is configured": {body: rpcResult(legacyTask)},
		"a task of A2A 1.0 although 0.3 is configured": {option: withLegacy, body: rpcResult(task)},
		"a task of A2A 0.3":                            {option: withLegacy, body: rpcResult(legacyTask)},
		"a task over HTTP+JSON":                        {option: withREST, body: task},
		"a task over HTTP+JSON in a JSON-RPC response": {option: withREST, body: rpcResult(task)},
		"a task over HTTP+JSON without its wrapper":    {option: withREST, contentType: "application/a2a+json", body: workingTask},

		"a response without an id":          {body: `{"jsonrpc":"2.0","result":` + task + `}`},
		"a response whose id is null":       {body: `{"jsonrpc":"2.0","id":null,"result":` + task + `}`},
		"a response with an empty error":    {body: `{"id":$ID,"error":null,"result":` + task + `}`},
		"a response as plain text":          {contentType: "text/plain", body: rpcResult(task)},
		"a response with a byte order mark": {body: "\xEF\xBB\xBF" + rpcResult(task)},
		"a response with NaN": {
			body: rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"working"},"metadata":{"cost":NaN}}`),
		},
		"a response with names in snake case": {
			body: rpcResult(`{"task":{"id":"t-1","context_id":"c-1","status":{"state":"WORKING"}}}`),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, cmp.Or(tc.status, 200), tc.body, "Content-Type", cmp.Or(tc.contentType, "application/json"))

			result := send(t, connect(t, agent, tc.option))

			checkTaskInState(t, result, v1alpha1.TaskStateWorking)
			checkRequestCount(t, agent, 1)
		})
	}
}

// Some agents stream although SendMessage asks for one response.
func TestSendMessage_eventStream(t *testing.T) {
	event := func(result string) string { return "event: message\ndata: " + rpcResult(result) + "\n\n" }
	task := event(`{"task":` + workingTask + `}`)
	update := event(`{"statusUpdate":{"taskId":"t-1","status":{"state":"working"}}}`)
	reply := event(`{"message":{"messageId":"r-1","parts":["Posted."]}}`)
	refusal := "data: " + rpcError(`{"code":-32602}`) + "\n\n"

	tests := map[string]struct {
		stream      string
		cutOff      bool
		wantOutcome wire.Outcome
		wantCode    string
		wantTask    bool
	}{
		"a task is accepted": {
			stream:      task,
			wantOutcome: wire.Accepted,
			wantTask:    true,
		},
		"the events after a task are ignored": {
			stream:      ": ping\n\n" + task + update + reply + refusal,
			wantOutcome: wire.Accepted,
			wantTask:    true,
		},
		"a task may span several lines": {
			stream:      "data: {\"result\":\r\ndata:" + workingTask + "}\r\n\r\n",
			wantOutcome: wire.Accepted,
			wantTask:    true,
		},
		"a task counts although the stream is cut off later": {
			stream:      task + `data: {"jsonrpc":`,
			cutOff:      true,
			wantOutcome: wire.Accepted,
			wantTask:    true,
		},
		"a message is accepted": {
			stream:      update + reply,
			wantOutcome: wire.Accepted,
		},
		"an error in the first event is a refusal": {
			stream:      refusal,
			wantOutcome: wire.Refused,
			wantCode:    "InvalidParams",
		},
		"an error after work began proves nothing": {
			stream:      update + refusal,
			wantOutcome: wire.Ambiguous,
			wantCode:    "InvalidResponse",
		},
		"a stream without events proves nothing": {
			stream:      ": ping\n\n",
			wantOutcome: wire.Ambiguous,
			wantCode:    "InvalidResponse",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			header := []string{"Content-Type", "text/event-stream; charset=utf-8"}
			if tc.cutOff {
				header = append(header, "Content-Length", "100000")
			}

			result := send(t, connect(t, serveBody(t, 200, tc.stream, header...)))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "presence of a task", result.Task != nil, tc.wantTask)
		})
	}
}

func TestSendMessageAcceptsADirectMessage(t *testing.T) {
	tests := map[string]struct {
		result   string
		wantText string
	}{
		"of A2A 1.0": {
			result:   `{"message":{"messageId":"r-1","role":"ROLE_AGENT","parts":[{"text":"Posted."},{"text":"Bye."}]}}`,
			wantText: "Posted.\nBye.",
		},
		"of A2A 0.3": {
			result:   `{"kind":"message","messageId":"r-1","role":"agent","parts":[{"kind":"text","text":"Posted."}]}`,
			wantText: "Posted.",
		},
		"with a data part": {
			result:   `{"message":{"messageId":"r-1","parts":[{"data":{"posted": true}}]}}`,
			wantText: `{"posted":true}`,
		},
		"whose parts are one object": {
			result:   `{"message":{"messageId":"r-1","parts":{"text":"Posted."}}}`,
			wantText: "Posted.",
		},
		"without content": {
			result: `{"message":{"messageId":"r-1","parts":[]}}`,
		},
		"without an id": {
			result:   `{"message":{"parts":[{"text":"Posted."}]}}`,
			wantText: "Posted.",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serveBody(t, 200, rpcResult(tc.result))))

			checkOutcome(t, result, wire.Accepted, "")
			assert.Equal(t, "direct message", result.DirectMessage, &tc.wantText)
		})
	}
}

// A direct message ends a Delegation, so it must be a message, come from the agent, and differ from the one that was sent.
func TestSendMessageDistrustsADirectMessage(t *testing.T) {
	results := map[string]string{
		"that is the message that was sent": `{"message":{"messageId":"m-1","role":"ROLE_AGENT","parts":[{"text":"x"}]}}`,
		"with the user's role":              `{"message":{"messageId":"r-1","role":"user","parts":[{"text":"x"}]}}`,
		"with the user's role as a number":  `{"message":{"messageId":"r-1","role":1,"parts":[{"text":"x"}]}}`,
		"without parts":                     `{"message":{"messageId":"r-1","role":"agent"}}`,
		"that is a string":                  `{"message":"ok"}`,
		"inside a status update":            `{"kind":"status-update","taskId":"t-1","status":{"message":{"parts":[{"text":"x"}]}}}`,
	}

	for name, result := range results {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcResult(result)))

			checkOutcome(t, send(t, client), wire.Ambiguous, "InvalidResponse")
		})
	}
}

// An agent that replies and names a new task still works on it. If it has no such task, the reply is the result.
func TestSendMessage_replyNamesTask(t *testing.T) {
	tests := map[string]struct {
		getTask string
		// wantState is empty if the reply is the result.
		wantState v1alpha1.TaskState
	}{
		"a working task is followed": {
			getTask:   rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"working"}}`),
			wantState: v1alpha1.TaskStateWorking,
		},
		"a task with an artifact is the result": {
			getTask:   rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"completed"},"artifacts":[{"parts":["Posted."]}]}`),
			wantState: v1alpha1.TaskStateCompleted,
		},
		"a task that can't be read now counts as submitted": {
			getTask:   rpcError(`{"code":-32603}`),
			wantState: v1alpha1.TaskStateSubmitted,
		},
		"the reply is the result if the task ended without one": {
			getTask: rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"completed"}}`),
		},
		"the reply is the result if the agent has no such task": {
			getTask: rpcError(`{"code":-32001}`),
		},
		"the reply is the result if the agent has no GetTask": {
			getTask: rpcError(`{"code":-32601}`),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveMethods(t, map[string]string{
				"SendMessage": rpcResult(`{"message":{"messageId":"r-1","taskId":"t-1","contextId":"c-1","parts":["I start."]}}`),
				"GetTask":     tc.getTask,
			})

			result := send(t, connect(t, agent))

			checkOutcome(t, result, wire.Accepted, "")
			assert.Equal(t, "presence of a direct message", result.DirectMessage != nil, tc.wantState == "")
			if tc.wantState == "" {
				assert.Equal(t, "task", result.Task, nil)
			} else {
				checkTaskInState(t, result, tc.wantState)
			}
		})
	}
}

// Several faults share the code InvalidResponse, so the detail has to name the fault.
func TestSendMessageExplainsAnInvalidResponse(t *testing.T) {
	tests := map[string]struct {
		agent      agentHandler
		wantDetail string
	}{
		"a response to another request": {
			agent:      respondWith(200, `{"jsonrpc":"2.0","id":"other","result":`+workingTask+`}`),
			wantDetail: "the id of another request",
		},
		"a web page": {
			agent:      respondWith(200, "<html>", "Content-Type", "text/html"),
			wantDetail: "content type text/html",
		},
		"a task with HTTP 404": {
			agent:      respondWith(404, rpcResult(workingTask)),
			wantDetail: "status isn't a success",
		},
		"a task without an id": {
			agent:      respondWith(200, rpcResult(`{"task":{"status":{"state":"working"}}}`)),
			wantDetail: "without a usable id",
		},
		"HTTP 202 without a body": {
			agent:      respondWith(202, ""),
			wantDetail: "202",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serve(t, tc.agent)))

			checkOutcome(t, result, wire.Ambiguous, wire.CodeInvalidResponse)
			assert.Contains(t, "detail", result.Detail, tc.wantDetail)
		})
	}
}

// The agent may be working on the message.
func TestSendMessageIsAmbiguousWithoutAUsableResult(t *testing.T) {
	bodies := map[string]string{
		"the id is another request's":      `{"jsonrpc":"2.0","id":"other","result":` + workingTask + `}`,
		"the id is a number":               `{"jsonrpc":"2.0","id":1,"result":` + workingTask + `}`,
		"the task has no id":               rpcResult(`{"task":{"status":{"state":"working"}}}`),
		"the task's id is a number":        rpcResult(`{"task":{"id":7,"status":{"state":"working"}}}`),
		"the task's id has a line break":   rpcResult(`{"task":{"id":"t\n1","status":{"state":"working"}}}`),
		"the task has no state":            rpcResult(`{"task":{"id":"t-1","status":{}}}`),
		"the task's state is unspecified":  rpcResult(`{"task":{"id":"t-1","status":{"state":"TASK_STATE_UNSPECIFIED"}}}`),
		"the result is empty":              rpcResult(`{}`),
		"the result is null":               rpcResult(`null`),
		"the body has a task and an error": `{"id":$ID,"result":` + workingTask + `,"error":{"code":-32602,"message":"no"}}`,
		"the body is empty":                ``,
		"the body continues after its end": rpcResult(workingTask) + `{}`,
		"the body is an empty object":      `{}`,
	}

	for name, body := range bodies {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, body))

			checkOutcome(t, send(t, client), wire.Ambiguous, "InvalidResponse")
		})
	}
}

func TestReplyIsAmbiguousIfTheResponseIsAboutAnotherTask(t *testing.T) {
	results := map[string]string{
		"a task in another context":     `{"id":"t-1","contextId":"c-9","status":{"state":"TASK_STATE_WORKING"}}`,
		"a message that has no context": `{"message":{"messageId":"r","taskId":"t-1","parts":[]}}`,
	}

	for name, result := range results {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcResult(result)))

			checkOutcome(t, sendRequest(t, client, newMessage("t-9")), wire.Ambiguous, "ForeignTask")
		})
	}
}

func TestNewTaskOfAReplyIsItsResponse(t *testing.T) {
	results := map[string]string{
		"a task with an artifact": `{"id":"t-2","contextId":"c-1","status":{"state":"completed","message":"Done"},` +
			`"artifacts":[{"parts":[{"text":"Booked on 4711"}]}]}`,
		"a task with a message":       `{"id":"t-2","contextId":"c-1","status":{"state":"completed","message":"Booked on 4711"}}`,
		"a message that names a task": `{"message":{"messageId":"r","taskId":"t-2","contextId":"c-1","parts":[{"text":"Booked on 4711"}]}}`,
	}

	for name, body := range results {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcResult(body)))

			result := sendRequest(t, client, newMessage("t-1"))

			assert.Equal(t, "outcome", result.Outcome, wire.Accepted)
			assert.Equal(t, "task", result.Task, nil)
			assert.Equal(t, "other tasks", result.OtherTaskIDs, []string{"t-2"})
			if len(result.DirectMessageParts) == 0 {
				t.Fatal("the response has no parts, want the new task's result")
			}
			assert.Equal(t, "response", string(result.DirectMessageParts[0].Content), "Booked on 4711")
		})
	}
}

func TestGetTaskAndCancelTaskClassifyAlike(t *testing.T) {
	tests := map[string]struct {
		agent       agentHandler
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"the task is accepted": {
			agent:       respondWith(200, rpcResult(workingTask)),
			wantOutcome: wire.Accepted,
		},
		"the task in a wrapper is accepted": {
			agent:       respondWith(200, rpcResult(`{"task":`+workingTask+`}`)),
			wantOutcome: wire.Accepted,
		},
		"another task proves nothing": {
			agent:       respondWith(200, rpcResult(strings.Replace(workingTask, "t-1", "t-2", 1))),
			wantOutcome: wire.Ambiguous,
			wantCode:    "ForeignTask",
		},
		"a task without a state proves nothing": {
			agent:       respondWith(200, rpcResult(`{"id":"t-1"}`)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "InvalidResponse",
		},
		"TaskNotFound means that the task is absent": {
			agent:       respondWith(200, rpcError(`{"code":-32001,"message":"no"}`)),
			wantOutcome: wire.Absent,
			wantCode:    "TaskNotFound",
		},
		"TaskNotFound with 404 means that the task is absent": {
			agent:       respondWith(404, rpcError(`{"code":-32001,"message":"no"}`)),
			wantOutcome: wire.Absent,
			wantCode:    "TaskNotFound",
		},
		"MethodNotFound is a refusal": {
			agent:       respondWith(200, rpcError(`{"code":-32601,"message":"no"}`)),
			wantOutcome: wire.Refused,
			wantCode:    "MethodNotFound",
		},
		"a platform's own code with 404 proves nothing": {
			agent:       respondWith(404, rpcError(`{"code":-32051,"message":"no"}`)),
			wantOutcome: wire.Ambiguous,
			wantCode:    "ServerError",
		},
		"a bare 404 means that the endpoint is gone": {
			agent:       respondWith(404, ""),
			wantOutcome: wire.NotSent,
			wantCode:    "EndpointNotFound",
		},
		"429 outranks an internal error": {
			agent:       respondWith(429, rpcError(`{"code":-32603}`)),
			wantOutcome: wire.NotSent,
			wantCode:    "TooManyRequests",
		},
		"503 proves nothing": {
			agent:       respondWith(503, ""),
			wantOutcome: wire.Ambiguous,
			wantCode:    "ServiceUnavailable",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serve(t, tc.agent))

			checkOutcome(t, client.GetTask(t.Context(), "t-1"), tc.wantOutcome, tc.wantCode)
			checkOutcome(t, client.CancelTask(t.Context(), "t-1"), tc.wantOutcome, tc.wantCode)
		})
	}
}

// An agent that says "not cancelable" is believed only if the task has ended.
func TestCancelTask_notCancelable(t *testing.T) {
	tests := map[string]struct {
		getTask     string
		wantOutcome wire.Outcome
		wantCode    string
		wantTask    bool
	}{
		"the refusal stands if the task has ended": {
			getTask:     rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_COMPLETED"}}`),
			wantOutcome: wire.Refused,
			wantCode:    "TaskNotCancelable",
			wantTask:    true,
		},
		"the refusal stands if the agent has no GetTask": {
			getTask:     rpcError(`{"code":-32601}`),
			wantOutcome: wire.Refused,
			wantCode:    "TaskNotCancelable",
		},
		"a task that is gone is absent": {
			getTask:     rpcError(`{"code":-32001}`),
			wantOutcome: wire.Absent,
			wantCode:    "TaskNotFound",
		},
		"the refusal is doubted if the task waits for input": {
			getTask:     rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_INPUT_REQUIRED"}}`),
			wantOutcome: wire.Ambiguous,
			wantCode:    "TaskNotCancelable",
		},
		"the refusal is doubted if reading the task fails": {
			getTask:     rpcError(`{"code":-32603}`),
			wantOutcome: wire.Ambiguous,
			wantCode:    "TaskNotCancelable",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveMethods(t, map[string]string{
				"CancelTask": rpcError(`{"code":-32002,"message":"no"}`),
				"GetTask":    tc.getTask,
			})

			result := connect(t, agent).CancelTask(t.Context(), "t-1")

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "presence of a task", result.Task != nil, tc.wantTask)
		})
	}
}

func TestPingTellsAServerErrorFromAnOutage(t *testing.T) {
	const (
		internalError = -32603
		taskNotFound  = -32001
	)

	tests := map[string]struct {
		status          int
		rpcCode         int
		wantResponded   bool
		wantServerError bool
	}{
		"an internal error with 200 is healthy": {status: 200, rpcCode: internalError, wantResponded: true},
		"TaskNotFound with 500 is healthy":      {status: 500, rpcCode: taskNotFound, wantResponded: true},
		"501 is healthy":                        {status: 501, rpcCode: internalError, wantResponded: true},
		"500 is a server error":                 {status: 500, rpcCode: internalError, wantResponded: true, wantServerError: true},
		"530 is a server error":                 {status: 530, rpcCode: internalError, wantResponded: true, wantServerError: true},
		"503 is an outage":                      {status: 503, rpcCode: internalError, wantServerError: true},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			body := fmt.Sprintf(`{"jsonrpc":"2.0","id":null,"error":{"code":%d,"message":"no"}}`, tc.rpcCode)

			result := connect(t, serveBody(t, tc.status, body)).Ping(t.Context())

			assert.Equal(t, "ServerResponded", result.ServerResponded(), tc.wantResponded)
			assert.Equal(t, "IsServerError", result.IsServerError(), tc.wantServerError)
		})
	}
}

func TestPingHasAResponseUnlessTheAgentIsDown(t *testing.T) {
	wantResponded := map[int]bool{
		http.StatusOK:                  true,
		http.StatusUnauthorized:        true,
		http.StatusNotFound:            true,
		http.StatusInternalServerError: true,
		http.StatusTooManyRequests:     false,
		http.StatusBadGateway:          false,
		http.StatusServiceUnavailable:  false,
		http.StatusGatewayTimeout:      false,
	}

	for status, want := range wantResponded {
		t.Run(http.StatusText(status), func(t *testing.T) {
			result := connect(t, serveBody(t, status, "text")).Ping(t.Context())

			assert.Equal(t, "ServerResponded", result.ServerResponded(), want)
		})
	}
}

func TestPageIsAnOutageIfItWouldLeaveAMessageInDoubt(t *testing.T) {
	cases := map[string]struct {
		status     int
		wantCode   wire.Code
		wantOutage bool
	}{
		"200 is an outage":           {status: 200, wantCode: wire.CodeIntercepted, wantOutage: true},
		"301 is an outage":           {status: 301, wantCode: wire.CodeIntercepted, wantOutage: true},
		"302 asks for a login":       {status: 302, wantCode: wire.CodeLoginRedirect, wantOutage: true},
		"303 asks for a login":       {status: 303, wantCode: wire.CodeLoginRedirect, wantOutage: true},
		"307 leaves no doubt":        {status: 307, wantCode: wire.CodeRedirected},
		"402 is an outage":           {status: 402, wantCode: wire.CodeIntercepted, wantOutage: true},
		"404 leaves no doubt":        {status: 404, wantCode: wire.CodeEndpointNotFound},
		"500 is left to the breaker": {status: 500, wantCode: "InternalServerError"},
		"503 keeps its code":         {status: 503, wantCode: wire.CodeServiceUnavailable, wantOutage: true},
		"530 is an outage":           {status: 530, wantCode: wire.CodeIntercepted, wantOutage: true},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, tc.status, "<html>", "Content-Type", "text/html")

			result := connect(t, agent).Ping(t.Context())

			assert.Equal(t, "code", result.Code, tc.wantCode)
			assert.Equal(t, "outage", !result.ServerResponded(), tc.wantOutage)
		})
	}
}

// checkTaskInState checks that the result has the task t-1 in the context c-1.
func checkTaskInState(t *testing.T, result wire.Result, state v1alpha1.TaskState) {
	t.Helper()

	task := requireTask(t, result)
	assert.Equal(t, "task id", task.ID, "t-1")
	assert.Equal(t, "context id", task.ContextID, "c-1")
	assert.Equal(t, "state", task.State, state)
}
