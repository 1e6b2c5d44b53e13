// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
	"github.com/tidwall/gjson"
)

// noTask is the text to which a testAgent responds with a message instead of a task.
const noTask = "no task"

// testAgent is an agent on the Go SDK that doesn't deduplicate. A new task asks a question, and a reply completes it.
type testAgent struct {
	url        string
	executions atomic.Int32
}

// startAgent runs an agent until the test ends. Unless intercept is nil, it sees every request except those for the card.
func startAgent(t *testing.T, intercept func(*exchange)) *testAgent {
	t.Helper()

	agent := &testAgent{}
	routes := agent.routes()
	var messages atomic.Int32

	agent.url = serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == cardPath {
			_, _ = io.WriteString(w,
				`{"supportedInterfaces":[{"url":"/rest","protocolBinding":"HTTP+JSON"},{"url":"/a2a","protocolBinding":"JSONRPC"}]}`)
			return
		}

		e := &exchange{writer: w, request: r, agent: routes}
		if strings.Contains(peekBody(r), `"message"`) {
			e.messageNumber = messages.Add(1)
		}

		if intercept != nil {
			intercept(e)
		}
		if !e.responded {
			routes.ServeHTTP(w, r)
		}
	})
	return agent
}

// routes serves JSON-RPC in A2A 1.0 and 0.3, and HTTP+JSON with and without a tenant.
func (a *testAgent) routes() http.Handler {
	tasks := taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{
		Authenticator: func(context.Context) (string, error) { return "everyone", nil },
	})
	handler := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(a.execute), a2asrv.WithTaskStore(tasks), a2asrv.WithLogger(slog.Default()))
	current := a2asrv.NewJSONRPCHandler(handler)
	legacy := a2av0.NewJSONRPCHandler(handler)

	mux := http.NewServeMux()
	mux.HandleFunc("/a2a", func(w http.ResponseWriter, r *http.Request) {
		if method := gjson.Get(peekBody(r), "method").Str; strings.Contains(method, "/") {
			legacy.ServeHTTP(w, r)
			return
		}
		current.ServeHTTP(w, r)
	})
	for _, base := range []string{"/rest", "/rest/acme", "/rest/eu/acme"} {
		mux.Handle(base+"/", http.StripPrefix(base, a2asrv.NewRESTHandler(handler)))
	}
	return mux
}

func (a *testAgent) execute(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	a.executions.Add(1)

	return func(yield func(a2a.Event, error) bool) {
		switch {
		case call.Message.Parts[0].Text() == noTask:
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("hello")), nil)
		case call.StoredTask != nil:
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
		default:
			if yield(a2a.NewSubmittedTask(call, call.Message), nil) {
				yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateInputRequired, nil), nil)
			}
		}
	}
}

func (a *testAgent) wantExecutions(t *testing.T, want int32) {
	t.Helper()
	if got := a.executions.Load(); got != want {
		t.Errorf("the agent executed %d messages, want %d", got, want)
	}
}

// exchange is a request that was intercepted in front of a testAgent. The agent gets it unless the interceptor responds.
type exchange struct {
	writer  http.ResponseWriter
	request *http.Request
	// messageNumber counts the messages from 1. It is 0 for other requests.
	messageNumber int32

	agent     http.Handler
	responded bool
}

func (e *exchange) isMessage() bool { return e.messageNumber > 0 }

// execute passes the request to the agent, and returns the response's body instead of sending it.
func (e *exchange) execute() string {
	recorder := httptest.NewRecorder()
	e.agent.ServeHTTP(recorder, e.request)
	return recorder.Body.String()
}

func (e *exchange) respond(status int, body string, headers ...string) {
	e.responded = true

	e.writer.Header().Set("Content-Type", "application/json")
	setHeaders(e.writer.Header(), headers...)
	e.writer.WriteHeader(status)
	_, _ = io.WriteString(e.writer, body)
}

// disconnect closes the connection without a response. It doesn't return.
func (e *exchange) disconnect() { panic(http.ErrAbortHandler) }

// loseResponseTo returns an interceptor that executes the message with the given number and then disconnects.
func loseResponseTo(messageNumber int32) func(*exchange) {
	return func(e *exchange) {
		if e.messageNumber == messageNumber {
			e.execute()
			e.disconnect()
		}
	}
}

// peekBody returns a request's body and leaves it readable.
func peekBody(r *http.Request) string {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}

// startEchoAgent returns the URL of a server that responds with the URI, headers and body of each request.
func startEchoAgent(t *testing.T) string {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"uri": r.RequestURI, "header": r.Header, "body": peekBody(r)})
	})
}

// startForbiddenAgent returns the URL of a server that fails the test if it gets a request.
func startForbiddenAgent(t *testing.T) string {
	t.Helper()
	return serve(t, func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the agent got %s %s, want no request", r.Method, r.RequestURI)
	})
}
