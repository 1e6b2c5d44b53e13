// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	statusEvent = `data: {"jsonrpc":"2.0","id":"x","result":{"statusUpdate":` +
		`{"taskId":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_WORKING"}}}}` + "\n\n"
	artifactEvent = `data: {"jsonrpc":"2.0","id":"x","result":{"artifactUpdate":` +
		`{"taskId":"t-1","contextId":"c-1","artifact":{"artifactId":"a","parts":[]}}}}` + "\n\n"
)

func writeEvents(w http.ResponseWriter, events ...string) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	w.(http.Flusher).Flush()
	for _, event := range events {
		_, _ = io.WriteString(w, event)
		w.(http.Flusher).Flush()
	}
}

// However a stream ends, it only says that the task should be read.
func TestSubscribe(t *testing.T) {
	events := func(events ...string) *testAgent {
		return serve(t, func(w http.ResponseWriter, _ received) { writeEvents(w, events...) })
	}
	postOnly, getOnly := "POST", "GET"
	byMethod := func(method string) *testAgent {
		return serve(t, func(w http.ResponseWriter, r received) {
			if r.Method != method {
				w.WriteHeader(http.StatusMethodNotAllowed)
				return
			}
			writeEvents(w)
		})
	}
	for _, c := range []struct {
		name    string
		agent   *testAgent
		adapt   func(*Config)
		outcome wire.Outcome
		code    string
		// notified counts the opening too.
		notified int32
	}{
		{"a clean end", events(statusEvent, statusEvent), func(*Config) {}, wire.Accepted, "", 3},
		{"no event", events(), func(*Config) {}, wire.Accepted, "", 1},
		{"pieces of artifacts are no news", events(artifactEvent, statusEvent, artifactEvent), func(*Config) {}, wire.Accepted,
			"", 2},
		{"events in other spellings", events(`data: {"result":{"status_update":{"status":{"state":3}}}}`+"\r\n\r\n",
			`data: {"result":{"kind":"artifact-update","artifact":{}}}`+"\n\n", `data: {"id":"t-1","status":{"state":"working"}}`),
			func(*Config) {}, wire.Accepted, "", 3},
		{"an event that can't be read", events(statusEvent, "data: ping\n\n"), func(*Config) {}, wire.Accepted,
			"ResponseTruncated", 2},
		{"an error on the stream", events(`data: {"id":"x","error":{"code":-32001,"message":"no"}}` + "\n\n"), func(*Config) {},
			wire.Absent, "TaskNotFound", 1},
		{"the connection is lost", serveRaw(t,
			writeRaw("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n7\r\ndata: x\r\n")),
			func(*Config) {}, wire.Accepted, "ResponseTruncated", 1},
		{"an error instead of a stream", serveBody(t, 200, rpcError(`{"code":-32004,"message":"no"}`)), func(*Config) {},
			wire.Refused, "UnsupportedOperation", 0},
		{"no such task", serveBody(t, 200, rpcError(`{"code":-32001,"message":"no"}`)), func(*Config) {}, wire.Absent,
			"TaskNotFound", 0},
		{"no such method", serveBody(t, 200, rpcError(`{"code":-32601,"message":"no"}`)), func(*Config) {}, wire.Refused,
			"MethodNotFound", 0},
		{"too many requests", serveBody(t, 429, ""), func(*Config) {}, wire.NotSent, "TooManyRequests", 0},
		{"the port is closed", unused(), func(*Config) {}, wire.NotSent, "ConnectionFailed", 0},
		{"REST with POST", byMethod(postOnly), withREST, wire.Accepted, "", 1},
		{"REST with GET", byMethod(getOnly), withREST, wire.Accepted, "", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := connect(t, c.agent, c.adapt)
			var notified atomic.Int32
			ex := client.Subscribe(t.Context(), "t-1", func() { notified.Add(1) })
			if ex.Outcome != c.outcome || ex.Code != c.code || notified.Load() != c.notified || strings.Contains(ex.Detail,
				secret) {
				t.Errorf("got %+v and %d notifications, want %s %q and %d", ex, notified.Load(), c.outcome, c.code, c.notified)
			}
		})
	}
}

func TestSubscribe_idle(t *testing.T) {
	want := func(code string, notifications int) func(*testing.T, *testAgent) {
		return func(t *testing.T, a *testAgent) {
			notified := 0
			ex := connect(t, a).Subscribe(t.Context(), "t-1", func() { notified++ })
			if ex.Outcome != wire.Accepted || ex.Code != code || notified != notifications {
				t.Errorf("got %+v and %d notifications, want %q and %d", ex, notified, code, notifications)
			}
		}
	}
	runInBubble(t, "silence ends a stream", func(w http.ResponseWriter, r *http.Request) {
		writeEvents(w, statusEvent)
		neverRespond(w, r)
	}, want("Timeout", 2))
	runInBubble(t, "comments keep it open", func(w http.ResponseWriter, _ *http.Request) {
		for range 10 {
			writeEvents(w, ": still here\n\n")
			time.Sleep(streamIdle / 2)
		}
	}, want("", 1))
}

func TestSubscribe_ends(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	a := serve(t, func(w http.ResponseWriter, _ received) {
		writeEvents(w)
		<-release
	})
	for name, end := range map[string]func(c *Client, cancel func()){
		"with its context": func(_ *Client, cancel func()) { cancel() },
		"with the client":  func(c *Client, _ func()) { c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c := connect(t, a)
			ex := c.Subscribe(ctx, "t-1", func() { end(c, cancel) })
			if ex.Outcome != wire.Accepted || ex.Code != "Canceled" {
				t.Errorf("got %+v", ex)
			}
		})
	}
}

func TestSubscribe_renewsCredentials(t *testing.T) {
	a := serve(t, func(w http.ResponseWriter, r received) {
		if r.Header.Get("Authorization") != "Bearer new" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		writeEvents(w)
	})
	token := "old"
	ex := connect(t, a, func(c *Config) {
		c.Authorize = func(r *http.Request) error { r.Header.Set("Authorization", "Bearer "+token); return nil }
		c.Renew = func(http.Header) bool { token = "new"; return true }
	}).Subscribe(t.Context(), "t-1", func() {})
	if ex.Outcome != wire.Accepted || a.count() != 2 {
		t.Errorf("got %+v after %d requests", ex, a.count())
	}
}

// A stream over gRPC is classified like any other call.
func TestSubscribe_GRPC(t *testing.T) {
	requireNew := grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
		if metadata.ValueFromIncomingContext(s.Context(), "authorization")[0] != "Bearer new" {
			return status.Error(codes.Unauthenticated, "expired")
		}
		return h(srv, s)
	})
	t.Run("renews credentials", func(t *testing.T) {
		token, notified := "old", 0
		ex := connect(t, (&grpcAgent{task: grpcTask()}).serve(t, requireNew), func(c *Config) {
			c.Authorize = func(r *http.Request) error { r.Header.Set("Authorization", "Bearer "+token); return nil }
			c.Renew = func(http.Header) bool { token = "new"; return true }
		}).Subscribe(t.Context(), "t-1", func() { notified++ })
		expect(t, ex, wire.Accepted, "")
		if notified != 2 {
			t.Errorf("got %d notifications, want the opening and the task", notified)
		}
	})
	t.Run("a server without HTTP/2 opened no stream", func(t *testing.T) {
		ex := connect(t, serveBody(t, 200, ""), withGRPC).Subscribe(t.Context(), "t-1", func() {})
		expect(t, ex, wire.NotSent, "HTTP2Unavailable")
	})
}

// Agents on the Go SDK understand subscriptions, over each binding.
func TestSubscribe_SDKAgents(t *testing.T) {
	for name, open := range sdkAgents {
		t.Run(name, func(t *testing.T) {
			c := connect(t, open(t, a2asrv.NewHandler(sdkExecutor{}, a2asrv.WithLogger(slog.New(slog.DiscardHandler)))))
			ex := send(t, c)
			expect(t, ex, wire.Accepted, "")
			awaitState(t, c, ex.Task.ID, v1alpha1.TaskStateCompleted)
			// It has ended, which these agents say with an error or with an empty stream: they understand the request.
			ex = c.Subscribe(t.Context(), ex.Task.ID, func() {})
			if ex.Outcome != wire.Absent && ex.Outcome != wire.Refused && ex.Outcome != wire.Accepted ||
				ex.Code == "MethodNotFound" {
				t.Errorf("got %+v", ex)
			}
		})
	}
	t.Run("GRPC, the port is closed", func(t *testing.T) {
		ex := connect(t, unused(), withGRPC).Subscribe(t.Context(), "t-1", func() {})
		if ex.Outcome == wire.Refused || ex.Outcome == wire.Absent {
			t.Errorf("got %+v, which says that the agent has no streams", ex)
		}
	})
	t.Run("a dialer is used", func(t *testing.T) {
		var dialed atomic.Int32
		connect(t, unused(), withGRPC, func(c *Config) {
			c.DialContext = func(context.Context, string, string) (net.Conn, error) { dialed.Add(1); return nil, io.EOF }
		}).Subscribe(t.Context(), "t-1", func() {})
		if dialed.Load() == 0 {
			t.Error("the connection bypassed the dialer")
		}
	})
}

// Streams are hints. So an event that is large, or that never ends, isn't kept in memory: the stream is.
func TestSubscribe_largeEvents(t *testing.T) {
	task := grpcTask()
	task.Metadata = &structpb.Struct{Fields: map[string]*structpb.Value{
		"x": structpb.NewStringValue(strings.Repeat("x", 4*maxFreeBytes)),
	}}
	for name, a := range map[string]*testAgent{
		"an event without an end": serve(t, func(w http.ResponseWriter, _ received) {
			writeEvents(w)
			_, _ = io.Copy(w, endlessReader("data: "+strings.Repeat("x", 1000)+"\n"))
		}),
		"a large event over gRPC": (&grpcAgent{task: task}).serve(t),
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			ex := connect(t, a).Subscribe(ctx, "t-1", func() {})
			if ex.Outcome != wire.Accepted || ex.Code != "ResponseTruncated" {
				t.Errorf("got %+v", ex)
			}
		})
	}
}
