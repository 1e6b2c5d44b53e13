// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"io"
	"iter"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
	"google.golang.org/grpc"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// sdkExecutor finishes a task immediately, or waits for input if the message says so.
type sdkExecutor struct{}

func (sdkExecutor) Execute(_ context.Context, x *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if !yield(a2a.NewSubmittedTask(x, x.Message), nil) {
			return
		}
		if x.Message.Parts[0].Text() == "wait" {
			yield(a2a.NewStatusUpdateEvent(x, a2a.TaskStateInputRequired, nil), nil)
		} else if yield(a2a.NewArtifactEvent(x, x.Message.Parts...), nil) {
			yield(a2a.NewStatusUpdateEvent(x, a2a.TaskStateCompleted, nil), nil)
		}
	}
}

func (sdkExecutor) Cancel(_ context.Context, x *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		yield(a2a.NewStatusUpdateEvent(x, a2a.TaskStateCanceled, nil), nil)
	}
}

// namedCaller gives every caller a name. The SDK lists no tasks to others.
type namedCaller struct {
	a2asrv.PassthroughCallInterceptor
}

func (namedCaller) Before(ctx context.Context, c *a2asrv.CallContext, _ *a2asrv.Request) (context.Context, any, error) {
	c.User = a2asrv.NewAuthenticatedUser("test", nil)
	return ctx, nil, nil
}

// sdkAgents are agents on the Go SDK, by binding and version.
var sdkAgents = map[string]func(t *testing.T, h a2asrv.RequestHandler) *testAgent{
	"JSONRPC 1.0": func(t *testing.T, h a2asrv.RequestHandler) *testAgent {
		return serveHandler(t, a2asrv.NewJSONRPCHandler(h), func(*Config) {})
	},
	"JSONRPC 0.3": func(t *testing.T, h a2asrv.RequestHandler) *testAgent {
		return serveHandler(t, a2av0.NewJSONRPCHandler(h), withLegacy)
	},
	"HTTP+JSON 1.0": func(t *testing.T, h a2asrv.RequestHandler) *testAgent {
		return serveHandler(t, a2asrv.NewRESTHandler(h), withREST)
	},
	"GRPC 1.0": func(t *testing.T, h a2asrv.RequestHandler) *testAgent {
		t.Helper()
		s := grpc.NewServer()
		a2agrpc.NewHandler(h).RegisterWith(s)
		listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = s.Serve(listener) }()
		t.Cleanup(s.Stop)
		return &testAgent{url: "http://" + listener.Addr().String(), configure: withGRPC}
	},
}

func serveHandler(t *testing.T, h http.Handler, configure func(*Config)) *testAgent {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return &testAgent{url: s.URL, configure: configure}
}

// serveHTTP2 returns a server that speaks HTTP/2 without TLS, as gRPC needs it.
func serveHTTP2(t *testing.T, handle http.HandlerFunc) *testAgent {
	t.Helper()
	s := httptest.NewUnstartedServer(handle)
	s.Config.ErrorLog, s.Config.Protocols = log.New(io.Discard, "", 0), new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return &testAgent{url: s.URL, configure: withGRPC}
}

// All calls work against agents on the Go SDK, over each binding.
func TestSDKAgents(t *testing.T) {
	for name, open := range sdkAgents {
		t.Run(name, func(t *testing.T) {
			store := taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: a2asrv.NewTaskStoreAuthenticator()})
			c := connect(t, open(t, a2asrv.NewHandler(sdkExecutor{}, a2asrv.WithLogger(slog.New(slog.DiscardHandler)),
				a2asrv.WithTaskStore(store), a2asrv.WithCallInterceptors(namedCaller{}))))
			first := newMessage("")
			first.Message.Parts = append(first.Message.Parts, a2a.NewDataPart(map[string]any{"sum": 1.5}),
				a2a.NewRawPart([]byte{0, 255}))
			finished := c.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), first, SendOptions{})
			expect(t, finished, wire.Accepted, "")
			done := awaitState(t, c, finished.Task.ID, v1alpha1.TaskStateCompleted)
			if parts := done.Artifacts[0].Parts; string(parts[0].Content) != content ||
				string(parts[1].Content) != `{"sum":1.5}` || string(parts[2].Content) != "\x00\xff" {
				t.Errorf("got artifact %+v", parts)
			}

			second := newMessage("")
			second.Message.ID, second.Message.Parts = "m-2", a2a.ContentParts{a2a.NewTextPart("wait")}
			waiting := c.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), second, SendOptions{})
			expect(t, waiting, wire.Accepted, "")
			awaitState(t, c, waiting.Task.ID, v1alpha1.TaskStateInputRequired)
			expect(t, c.GetTask(t.Context(), "t-none"), wire.Absent, "TaskNotFound")
			expect(t, c.CancelTask(t.Context(), "t-none"), wire.Absent, "TaskNotFound")

			if name == "JSONRPC 0.3" {
				expect(t, c.FindTask(t.Context(), query), wire.Refused, "LookupUnsupported")
			} else {
				if found := c.FindTask(t.Context(), wire.Query{MessageID: "m-2", ContextID: "c-1"}); found.Task == nil ||
					found.Task.ID != waiting.Task.ID {
					t.Errorf("found %+v, want %s", found, waiting.Task.ID)
				}
				expect(t, c.FindTask(t.Context(), wire.Query{MessageID: "m-3", ContextID: "c-1"}), wire.Absent,
					"MessageNotFound")
			}
			if canceled := awaitCancel(t, c, waiting.Task.ID); canceled.Task == nil ||
				canceled.Task.State != v1alpha1.TaskStateCanceled {
				t.Errorf("got %+v", canceled)
			}
		})
	}
}

func awaitState(t *testing.T, c *Client, id string, state v1alpha1.TaskState) *wire.Task {
	t.Helper()
	var last wire.Result
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if last = c.GetTask(t.Context(), id); last.Task != nil && last.Task.State == state {
			return last.Task
		}
	}
	t.Fatalf("task %s isn't %s: %+v", id, state, last)
	return nil
}

// awaitCancel repeats a cancellation until the agent is no longer busy with the task.
func awaitCancel(t *testing.T, c *Client, id string) wire.Result {
	t.Helper()
	var last wire.Result
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if last = c.CancelTask(t.Context(), id); last.Outcome != wire.Ambiguous {
			return last
		}
	}
	t.Fatalf("task %s isn't canceled: %+v", id, last)
	return last
}

// What each call sends. Ids of the agent are escaped in paths, and the tenant is in the path of HTTP+JSON only.
func TestRequests(t *testing.T) {
	get := func(id string) func(*Client) { return func(c *Client) { c.GetTask(t.Context(), id) } }
	find := func(c *Client) { c.FindTask(t.Context(), query) }
	withTenant := func(tenant string, adapt func(*Config)) func(*Config) {
		return func(c *Config) { adapt(c); c.Interface.Tenant = tenant }
	}
	for _, c := range []struct {
		name, path string
		adapt      func(*Config)
		call       func(*Client)
		line, body string
	}{
		{"JSON-RPC", "/a2a?v=7", withTenant("acme", func(*Config) {}), get("a/b?c"), "POST /a2a?v=7",
			`"params":{"tenant":"acme","id":"a/b?c","historyLength":1000}`},
		{"0.3", "/a2a", withLegacy, get("t-1"), "POST /a2a", `"method":"tasks/get"`},
		{"0.3, a message", "/a2a", withLegacy, func(c *Client) { send(t, c) }, "POST /a2a", `"blocking":false`},
		{"a message", "/a2a", func(*Config) {}, func(c *Client) { send(t, c) }, "POST /a2a", `"returnImmediately":true`},
		{"REST, a message", "/a2a/", withTenant("acme", withREST), func(c *Client) { send(t, c) }, "POST /a2a/acme/message:send",
			`"messageId":"m-1"`},
		{"REST, an id with special characters", "/v%201%2Fx", withREST, get("a/b?c:d e"),
			"GET /v%201%2Fx/tasks/a%2Fb%3Fc%3Ad%20e?historyLength=1000", ""},
		{"REST, an id that would leave the path", "", withREST, get(".."), "GET /tasks/%2E%2E?historyLength=1000", ""},
		{"REST, a URL with a query", "/a2a?version=7", withREST, get("t-1"), "GET /a2a/tasks/t-1?historyLength=1000&version=7",
			""},
		{"REST, a tenant of several segments", "", withTenant("locations/e u/7", withREST), get("t-1"),
			"GET /locations/e%20u/7/tasks/t-1?historyLength=1000", ""},
		{"REST, such a tenant and an id that would leave the path", "", withTenant("e u", withREST), get("../x"),
			"GET /e%20u/tasks/..%2Fx?historyLength=1000", ""},
		{"REST, a push configuration has the task's id unescaped in its body", "", withREST, func(c *Client) {
			c.CreatePushConfig(t.Context(), "a/b", &a2a.PushConfig{ID: "p", URL: "https://x"})
		}, "POST /tasks/a%2Fb/pushNotificationConfigs", `"taskId":"a/b"`},
		{"a subscription", "", withTenant("acme", func(*Config) {}), func(c *Client) { c.Subscribe(t.Context(), "t-1", nil) },
			"POST /", `"method":"SubscribeToTask","params":{"tenant":"acme","id":"t-1"}`},
		{"REST, a cancellation", "/a2a", withREST, func(c *Client) { c.CancelTask(t.Context(), "a/b") },
			"POST /a2a/tasks/a%2Fb:cancel", "{}"},
		{"REST, a lookup", "", withREST, find, "GET /tasks?contextId=c-1&historyLength=1000&pageSize=100", ""},
		{"REST, a push configuration", "", withREST, func(c *Client) { c.DeletePushConfig(t.Context(), "t-1", "p/1") },
			"DELETE /tasks/t-1/pushNotificationConfigs/p%2F1", ""},
		{"a push configuration", "", func(*Config) {}, func(c *Client) {
			c.CreatePushConfig(t.Context(), "t-1",
				&a2a.PushConfig{ID: "p", URL: "https://x"})
		},
			"POST /", `"method":"CreateTaskPushNotificationConfig","params":{"taskId":"t-1","id":"p","url":"https://x"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serveBody(t, 500, "")
			a.url, a.configure = strings.TrimSuffix(a.url, "/a2a")+c.path, c.adapt
			c.call(connect(t, a))
			got := a.requests[0]
			if line := got.Method + " " + got.RequestURI; line != c.line || !strings.Contains(got.body, c.body) ||
				strings.Contains(c.line, "tenant") {
				t.Errorf("got %s %s, want %s %s", line, got.body, c.line, c.body)
			}
		})
	}
}

func TestHeaders(t *testing.T) {
	a := serveBody(t, 200, rpcResult(working))
	req := newMessage("")
	req.Message.Extensions = []string{"https://x.example.com/a", "https://x.example.com/b"}
	for _, c := range []struct {
		name  string
		adapt func(*Config)
		want  map[string]string
	}{
		{"1.0", func(*Config) {}, map[string]string{"A2a-Version": "1.0",
			"A2a-Extensions": "https://x.example.com/a,https://x.example.com/b", "Idempotency-Key": ""}},
		{"0.3", withLegacy, map[string]string{"A2a-Version": "",
			"X-A2a-Extensions": "https://x.example.com/a,https://x.example.com/b"}},
		{"a deduplicating agent", func(c *Config) { c.Deduplicates = true }, map[string]string{"Idempotency-Key": "m-1",
			"Authorization": "Bearer " + secret}},
	} {
		t.Run(c.name, func(t *testing.T) {
			expect(t, connect(t, a, c.adapt).SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), req, SendOptions{}),
				wire.Accepted, "")
			for name, want := range c.want {
				if got := a.requests[len(a.requests)-1].Header[name]; strings.Join(got, "|") != want {
					t.Errorf("%s: got %q, want %q", name, got, want)
				}
			}
		})
	}
}

func TestConfiguredHeadersAreSentOverEachBinding(t *testing.T) {
	for name, adapt := range map[string]func(*Config){"JSONRPC": func(*Config) {}, "HTTP+JSON": withREST, "GRPC": withGRPC} {
		t.Run(name, func(t *testing.T) {
			got := make(chan http.Header, 1)
			record := func(w http.ResponseWriter, r *http.Request) { got <- r.Header; w.WriteHeader(http.StatusForbidden) }
			a := serveHandler(t, http.HandlerFunc(record), adapt)
			if name == "GRPC" {
				a = serveHTTP2(t, record)
			}
			send(t, connect(t, a, func(c *Config) { c.Header = http.Header{"Accept-Language": {"de"}} }))
			if h := <-got; h.Get("Accept-Language") != "de" || h.Get("Authorization") != "Bearer "+secret {
				t.Errorf("got %v", h)
			}
		})
	}
}

func TestNew_refusesUnusableEndpoints(t *testing.T) {
	for _, i := range []v1alpha1.AgentInterface{
		{URL: "/relative"}, {URL: "ftp://x.example.com"}, {URL: "https://me:pw@x.example.com"}, {URL: "grpc.x.example.com:443",
			ProtocolBinding: "GRPC"},
		{URL: "https://x.example.com", ProtocolBinding: "SOAP"}, {URL: "https://x.example.com", ProtocolVersion: "2.0"},
		{URL: "https://x.example.com", ProtocolVersion: "0.3", ProtocolBinding: "GRPC"}, {URL: "https://x.example.com",
			ProtocolVersion: "0.3", Tenant: "acme"},
	} {
		if _, err := New(Config{Interface: i}); err == nil || strings.Contains(err.Error(), "pw") {
			t.Errorf("%+v: got %v", i, err)
		}
	}
}
