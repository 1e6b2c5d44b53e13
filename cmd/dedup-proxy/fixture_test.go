// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
	"github.com/tidwall/gjson"
)

const (
	patience = 30 * time.Second
	cardPath = "/.well-known/agent-card.json"
)

// startStoppableProxy runs the command and returns its URL. stop shuts it down before the test's end.
func startStoppableProxy(t *testing.T, upstream string, flags ...string) (url string, stop func()) {
	t.Helper()
	args := append([]string{"--listen=127.0.0.1:0", "--upstream", upstream, "--store=memory", "--principal=anonymous"}, flags...)
	ctx, stop := context.WithCancel(t.Context())
	output, stderr := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- run(ctx, args, stderr)
		_ = stderr.Close()
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if url, ok := strings.CutPrefix(lines.Text(), "listening on "); ok {
			go func() { _, _ = io.Copy(io.Discard, output) }()
			return url, stop
		}
	}
	t.Fatal("the proxy didn't start")
	return "", stop
}

func startProxy(t *testing.T, upstream string, flags ...string) string {
	t.Helper()
	url, _ := startStoppableProxy(t, upstream, flags...)
	return url
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// testAgent is an agent on the Go SDK that doesn't deduplicate. A new task asks a question, and a reply completes it.
type testAgent struct {
	a2asrv.AgentExecutor
	url        string
	executions atomic.Int32
}

func (a *testAgent) Execute(_ context.Context, c *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	a.executions.Add(1)
	return func(yield func(a2a.Event, error) bool) {
		switch {
		case c.Message.Parts[0].Text() == "no task":
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("hello")), nil)
		case c.StoredTask != nil:
			yield(a2a.NewStatusUpdateEvent(c, a2a.TaskStateCompleted, nil), nil)
		case yield(a2a.NewSubmittedTask(c, c.Message), nil):
			yield(a2a.NewStatusUpdateEvent(c, a2a.TaskStateInputRequired, nil), nil)
		}
	}
}

func (a *testAgent) wantExecutions(t *testing.T, want int32) {
	t.Helper()
	if got := a.executions.Load(); got != want {
		t.Errorf("the agent executed %d messages, want %d", got, want)
	}
}

// intercepted is a request in front of the agent. The agent gets it unless the interceptor responds.
type intercepted struct {
	http.ResponseWriter
	request *http.Request
	// message counts the messages from 1. It is 0 for other requests.
	message    int32
	isAnswered bool
	agent      http.Handler
}

// execute passes the request to the agent and returns the response's body.
func (x *intercepted) execute() string {
	recorder := httptest.NewRecorder()
	x.agent.ServeHTTP(recorder, x.request)
	return recorder.Body.String()
}

func (x *intercepted) respond(status int, body string, header ...string) {
	x.isAnswered = true
	x.Header().Set("Content-Type", "application/json")
	setHeaders(x.Header(), header)
	x.WriteHeader(status)
	_, _ = io.WriteString(x, body)
}

func setHeaders(header http.Header, pairs []string) {
	for i := 0; i < len(pairs); i += 2 {
		header.Set(pairs[i], pairs[i+1])
	}
}

func startAgent(t *testing.T, intercept func(*intercepted)) *testAgent {
	t.Helper()
	a := &testAgent{}
	tasks := taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: func(context.Context) (string, error) { return "all", nil }})
	handler := a2asrv.NewHandler(a, a2asrv.WithTaskStore(tasks), a2asrv.WithLogger(slog.New(slog.DiscardHandler)))
	mux := http.NewServeMux()
	current, legacy := a2asrv.NewJSONRPCHandler(handler), a2av0.NewJSONRPCHandler(handler)
	mux.HandleFunc("/a2a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		if strings.Contains(gjson.GetBytes(body, "method").Str, "/") {
			legacy.ServeHTTP(w, r)
		} else {
			current.ServeHTTP(w, r)
		}
	})
	for _, base := range []string{"/rest", "/rest/acme", "/rest/eu/acme"} {
		mux.Handle(base+"/", http.StripPrefix(base, a2asrv.NewRESTHandler(handler)))
	}
	var messages atomic.Int32
	a.url = serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == cardPath {
			_, _ = io.WriteString(w,
				`{"supportedInterfaces":[{"url":"/rest","protocolBinding":"HTTP+JSON"},{"url":"/a2a","protocolBinding":"JSONRPC"}]}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		x := &intercepted{ResponseWriter: w, request: r, agent: mux}
		if strings.Contains(string(body), `"message"`) {
			x.message = messages.Add(1)
		}
		if intercept != nil {
			intercept(x)
		}
		if !x.isAnswered {
			mux.ServeHTTP(w, r)
		}
	})
	return a
}

// way is one of the four ways to send a message. method is empty for HTTP+JSON.
type way struct{ name, path, method string }

var (
	rpc        = way{"JSONRPC", "/a2a", "SendMessage"}
	rpcStream  = way{"JSONRPC stream", "/a2a", "SendStreamingMessage"}
	rest       = way{"REST", "/rest/message:send", ""}
	restStream = way{"REST stream", "/rest/message:stream", ""}
	ways       = []way{rpc, rpcStream, rest, restStream}
)

func runEachWay(t *testing.T, name string, test func(*testing.T, way)) {
	for _, w := range ways {
		t.Run(strings.TrimPrefix(name+"/"+w.name, "/"), func(t *testing.T) { test(t, w) })
	}
}

// message returns the params of a send. The members are added to its message.
func message(id, text string, members ...string) string {
	return fmt.Sprintf(`{"message":{"messageId":%q,"parts":[{"text":%q}],%s}}`,
		id, text, strings.Join(append(members, `"role":"ROLE_USER"`), ","))
}

var hello = message("m-1", "hello")

func (w way) body(params string) string {
	if w.method == "" {
		return params
	}
	return `{"jsonrpc":"2.0","id":7,"method":"` + w.method + `","params":` + params + `}`
}

func (w way) send(t *testing.T, proxy, params string, header ...string) response {
	t.Helper()
	return call(t, proxy+w.path, w.body(params), header...)
}

// deliver repeats a message while it is in progress.
func (w way) deliver(t *testing.T, proxy, params string) response {
	t.Helper()
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if r := w.send(t, proxy, params); r.reason() != "MESSAGE_IN_PROGRESS" || time.Since(start) > patience {
			return r
		}
	}
}

// newRequest returns a POST, or a GET if the body is empty.
func newRequest(ctx context.Context, url, body string, header ...string) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if body == "" {
		req.Method = http.MethodGet
	}
	setHeaders(req.Header, append([]string{"A2A-Version", "1.0", "Content-Type", "application/json"}, header...))
	if strings.Contains(body, `"method":"message/`) {
		req.Header.Del("A2A-Version")
	}
	req.Close = true
	return req
}

func call(t *testing.T, url, body string, header ...string) response {
	t.Helper()
	return callWith(t, &http.Client{Timeout: patience}, url, body, header...)
}

func callWith(t *testing.T, client *http.Client, url, body string, header ...string) response {
	t.Helper()
	resp, err := client.Do(newRequest(t.Context(), url, body, header...))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{resp.StatusCode, resp.Header, string(data)}
}

type response struct {
	status int
	header http.Header
	body   string
}

// get returns a value of the response or of its first event, in either binding.
func (r response) get(path string) string {
	body := r.body
	if r.header.Get("Content-Type") == "text/event-stream" {
		_, body, _ = strings.Cut(body, "data:")
	}
	return gjson.Get(body, path).String() + gjson.Get(body, "result."+path).String()
}

// reason reads error.data or error.details. In A2A 0.3 the former is one object.
func (r response) reason() string {
	if r.get("error.data.domain") == "a2a.delegation.dev" {
		return r.get("error.data.reason")
	}
	return r.get(`error.d*.#(domain=="a2a.delegation.dev").reason`)
}

func (r response) wantReason(t *testing.T, want string) {
	t.Helper()
	if r.reason() != want {
		t.Errorf("got %v, want the reason %q", r, want)
	}
}

func (r response) task(t *testing.T) string {
	t.Helper()
	id := r.get("task.id") + r.get("statusUpdate.taskId")
	if id == "" {
		t.Fatalf("got %v, want a task", r)
	}
	return id
}

func (r response) wantTask(t *testing.T, want string) {
	t.Helper()
	if got := r.task(t); got != want {
		t.Errorf("got task %s, want %s", got, want)
	}
}
