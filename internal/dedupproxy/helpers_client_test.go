// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

// operation is an A2A operation that sends a message, in one protocol binding.
type operation struct {
	name string
	path string
	// method is the JSON-RPC method. It is empty for HTTP+JSON.
	method    string
	streaming bool
}

var (
	rpcSend    = operation{name: "JSON-RPC", path: "/a2a", method: "SendMessage"}
	rpcStream  = operation{name: "JSON-RPC stream", path: "/a2a", method: "SendStreamingMessage", streaming: true}
	restSend   = operation{name: "HTTP+JSON", path: "/rest/message:send"}
	restStream = operation{name: "HTTP+JSON stream", path: "/rest/message:stream", streaming: true}
	operations = []operation{rpcSend, rpcStream, restSend, restStream}

	legacySend       = operation{name: "A2A 0.3", path: "/a2a", method: "message/send"}
	legacyStream     = operation{name: "A2A 0.3 stream", path: "/a2a", method: "message/stream", streaming: true}
	legacyOperations = []operation{legacySend, legacyStream}
)

// forEachOperation runs a subtest for each operation of A2A 1.0.
func forEachOperation(t *testing.T, test func(*testing.T, operation)) {
	t.Helper()
	for _, op := range operations {
		t.Run(op.name, func(t *testing.T) { test(t, op) })
	}
}

func (op operation) isJSONRPC() bool { return op.method != "" }

// body returns the request body for the params. A JSON-RPC request has the id 7.
func (op operation) body(params string) string {
	if !op.isJSONRPC() {
		return params
	}
	return `{"jsonrpc":"2.0","id":7,"method":"` + op.method + `","params":` + params + `}`
}

func (op operation) send(t *testing.T, proxy, params string, headers ...string) response {
	t.Helper()
	return post(t, proxy+op.path, op.body(params), headers...)
}

// sendUntilSettled repeats a message while it is in progress.
func (op operation) sendUntilSettled(t *testing.T, proxy, params string) response {
	t.Helper()

	var resp response
	waitFor(t, "the message to be no longer in progress", func() bool {
		resp = op.send(t, proxy, params)
		return resp.reason() != reasonInProgress
	})
	return resp
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()

	deadline := time.Now().Add(patience)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// The params of a valid first message.
var (
	hello       = message("m-1", "hello")
	legacyHello = legacyMessage("m-1", "hello")
)

// message returns the params of a send. The members are added to its message.
func message(id, text string, members ...string) string {
	members = append(members, `"role":"ROLE_USER"`)
	return fmt.Sprintf(`{"message":{"messageId":%q,"parts":[{"text":%q}],%s}}`, id, text, strings.Join(members, ","))
}

// legacyMessage is like message, in A2A 0.3.
func legacyMessage(id, text string, members ...string) string {
	members = append(members, `"role":"user"`)
	return fmt.Sprintf(`{"message":{"kind":"message","messageId":%q,"parts":[{"kind":"text","text":%q}],%s}}`,
		id, text, strings.Join(members, ","))
}

// inTask returns the member that makes a message a reply.
func inTask(taskID string) string { return `"taskId":"` + taskID + `"` }

// withParam adds a member to params, beside the message.
func withParam(params, member string) string {
	return "{" + member + "," + strings.TrimPrefix(params, "{")
}

// newRequest returns a request with the headers of an A2A client. headers has alternating names and values.
func newRequest(t *testing.T, method, address, body string, headers ...string) *http.Request {
	t.Helper()

	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true

	req.Header.Set("Content-Type", "application/json")
	if isLegacy := strings.Contains(body, `"method":"message/`); !isLegacy {
		req.Header.Set("A2A-Version", "1.0")
	}
	setHeaders(req.Header, headers...)
	return req
}

func get(t *testing.T, address string, headers ...string) response {
	t.Helper()
	return do(t, newRequest(t, http.MethodGet, address, "", headers...))
}

func post(t *testing.T, address, body string, headers ...string) response {
	t.Helper()
	return do(t, newRequest(t, http.MethodPost, address, body, headers...))
}

func do(t *testing.T, req *http.Request) response {
	t.Helper()

	client := &http.Client{Timeout: patience}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{status: resp.StatusCode, header: resp.Header, body: string(body)}
}

// response is an HTTP response that was read to its end.
type response struct {
	status int
	header http.Header
	body   string
}

func (r response) String() string { return fmt.Sprintf("HTTP %d %.1000s", r.status, r.body) }

// field returns the value at a GJSON path in the response or its first event, inside or outside a JSON-RPC result.
func (r response) field(path string) string {
	body := r.body
	if r.header.Get("Content-Type") == "text/event-stream" {
		_, body, _ = strings.Cut(body, "data:")
	}
	return gjson.Get(body, path).String() + gjson.Get(body, "result."+path).String()
}

// reason returns the reason of an error that the proxy made. It is in error.data or error.details, which are lists
// except in A2A 0.3.
func (r response) reason() string {
	if r.field("error.data.domain") == "a2a.delegation.dev" {
		return r.field("error.data.reason")
	}
	return r.field(`error.d*.#(domain=="a2a.delegation.dev").reason`)
}

// taskID stops the test unless the response has a task.
func (r response) taskID(t *testing.T) string {
	t.Helper()

	id := r.field("task.id") + r.field("statusUpdate.taskId")
	if id == "" {
		t.Fatalf("got %v, want a task", r)
	}
	return id
}

// legacyTaskID stops the test unless the response has a task in the form of A2A 0.3.
func (r response) legacyTaskID(t *testing.T) string {
	t.Helper()

	id := r.field("result.id") + r.field("taskId")
	if id == "" {
		t.Fatalf("got %v, want a task of A2A 0.3", r)
	}
	return id
}

func (r response) wantAnyTask(t *testing.T) {
	t.Helper()
	r.taskID(t)
}

func (r response) wantTask(t *testing.T, want string) {
	t.Helper()
	if got := r.taskID(t); got != want {
		t.Errorf("got task %s, want %s", got, want)
	}
}

func (r response) wantLegacyTask(t *testing.T, want string) {
	t.Helper()
	if got := r.legacyTaskID(t); got != want {
		t.Errorf("got task %s, want %s", got, want)
	}
}

func (r response) wantReason(t *testing.T, want string) {
	t.Helper()
	if r.reason() != want {
		t.Errorf("got %v, want the reason %q", r, want)
	}
}

func (r response) wantNoProxyError(t *testing.T) {
	t.Helper()
	if r.reason() != "" {
		t.Errorf("got %v, want no error from the proxy", r)
	}
}

func (r response) wantStatus(t *testing.T, want int) {
	t.Helper()
	if r.status != want {
		t.Errorf("got %v, want HTTP %d", r, want)
	}
}

func (r response) wantField(t *testing.T, path, want string) {
	t.Helper()
	if got := r.field(path); got != want {
		t.Errorf("%s is %q, want %q; the response is %v", path, got, want, r)
	}
}

func (r response) wantAnyValue(t *testing.T, path string) {
	t.Helper()
	if r.field(path) == "" {
		t.Errorf("got %v, want a value for %s", r, path)
	}
}

func (r response) wantHeader(t *testing.T, name, want string) {
	t.Helper()
	if got := r.header.Get(name); got != want {
		t.Errorf("the %s header is %q, want %q", name, got, want)
	}
}

func (r response) wantHeaderSet(t *testing.T, name string, want bool) {
	t.Helper()
	if got := r.header.Get(name) != ""; got != want {
		t.Errorf("the %s header is set: %t, want %t", name, got, want)
	}
}

func (r response) wantBody(t *testing.T, want string) {
	t.Helper()
	if r.body != want {
		t.Errorf("got the body %.200q, want %.200q", r.body, want)
	}
}

func (r response) wantMention(t *testing.T, want string) {
	t.Helper()
	if !strings.Contains(r.body, want) {
		t.Errorf("got %v, want it to mention %s", r, want)
	}
}
