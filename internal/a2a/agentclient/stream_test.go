// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const (
	statusEvent = `data: {"jsonrpc":"2.0","id":"x","result":{"statusUpdate":` +
		`{"taskId":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_WORKING"}}}}` + "\n\n"
	artifactEvent = `data: {"jsonrpc":"2.0","id":"x","result":{"artifactUpdate":` +
		`{"taskId":"t-1","contextId":"c-1","artifact":{"artifactId":"a","parts":[]}}}}` + "\n\n"
)

func TestSubscribeNotifiesOfTheOpeningAndOfEachStatus(t *testing.T) {
	tests := map[string]struct {
		events            []string
		wantOutcome       wire.Outcome
		wantCode          string
		wantNotifications int
	}{
		"the opening counts": {
			wantOutcome:       wire.Accepted,
			wantNotifications: 1,
		},
		"each status counts": {
			events:            []string{statusEvent, statusEvent},
			wantOutcome:       wire.Accepted,
			wantNotifications: 3,
		},
		"artifact updates don't count": {
			events:            []string{artifactEvent, statusEvent, artifactEvent},
			wantOutcome:       wire.Accepted,
			wantNotifications: 2,
		},
		"other spellings are understood": {
			events: []string{
				`data: {"result":{"status_update":{"status":{"state":3}}}}` + "\r\n\r\n",
				`data: {"result":{"kind":"artifact-update","artifact":{}}}` + "\n\n",
				`data: {"id":"t-1","status":{"state":"working"}}`,
			},
			wantOutcome:       wire.Accepted,
			wantNotifications: 3,
		},
		"an unreadable event ends the stream": {
			events:            []string{statusEvent, "data: ping\n\n"},
			wantOutcome:       wire.Accepted,
			wantCode:          "ResponseTruncated",
			wantNotifications: 2,
		},
		"an error event ends the stream": {
			events:            []string{`data: {"id":"x","error":{"code":-32001,"message":"no"}}` + "\n\n"},
			wantOutcome:       wire.Absent,
			wantCode:          "TaskNotFound",
			wantNotifications: 1,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result, notifications := subscribe(t, connect(t, serve(t, respondWithEvents(tc.events...))))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "notifications", notifications, tc.wantNotifications)
		})
	}
}

func TestSubscribeReportsALostConnectionAsATruncatedStream(t *testing.T) {
	const cutOff = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n7\r\ndata: x\r\n"

	result, notifications := subscribe(t, connect(t, serveRaw(t, writeRaw(cutOff))))

	checkOutcome(t, result, wire.Accepted, "ResponseTruncated")
	assert.Equal(t, "notifications", notifications, 1)
}

func TestSubscribeDoesNotNotifyIfNoStreamOpens(t *testing.T) {
	tests := map[string]struct {
		agent       *testAgent
		option      func(*Config)
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"the agent doesn't stream": {
			agent:       serve(t, rpcFailure(200, -32004)),
			wantOutcome: wire.Refused,
			wantCode:    "UnsupportedOperation",
		},
		"the agent has no such task": {
			agent:       serve(t, rpcFailure(200, -32001)),
			wantOutcome: wire.Absent,
			wantCode:    "TaskNotFound",
		},
		"the agent has no such method": {
			agent:       serve(t, rpcFailure(200, -32601)),
			wantOutcome: wire.Refused,
			wantCode:    "MethodNotFound",
		},
		"the agent limits the rate": {
			agent:       serveBody(t, 429, ""),
			wantOutcome: wire.NotSent,
			wantCode:    "TooManyRequests",
		},
		"the port is closed": {
			agent:       unreachableAgent(),
			wantOutcome: wire.NotSent,
			wantCode:    "ConnectionFailed",
		},
		"a gRPC agent has no HTTP/2": {
			agent:       serveBody(t, 200, ""),
			option:      withGRPC,
			wantOutcome: wire.NotSent,
			wantCode:    "HTTP2Unavailable",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result, notifications := subscribe(t, connect(t, tc.agent, tc.option))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "notifications", notifications, 0)
		})
	}
}

func TestSubscribeOverRESTWorksWithEitherMethod(t *testing.T) {
	for _, method := range []string{http.MethodPost, http.MethodGet} {
		t.Run(method, func(t *testing.T) {
			agent := serve(t, func(w http.ResponseWriter, r received) {
				if r.Method != method {
					w.WriteHeader(http.StatusMethodNotAllowed)
					return
				}
				writeEvents(w)
			})

			result, notifications := subscribe(t, connect(t, agent, withREST))

			checkOutcome(t, result, wire.Accepted, "")
			assert.Equal(t, "notifications", notifications, 1)
		})
	}
}

func TestSilenceEndsAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := serveInMemory(t, func(w http.ResponseWriter, r received) {
			writeEvents(w, statusEvent)
			neverRespond(w, r)
		})

		result, notifications := subscribe(t, connect(t, agent))

		checkOutcome(t, result, wire.Accepted, "Timeout")
		assert.Equal(t, "notifications", notifications, 2)
	})
}

func TestCommentsKeepAStreamOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := serveInMemory(t, func(w http.ResponseWriter, _ received) {
			for range 10 {
				writeEvents(w, ": still here\n\n")
				time.Sleep(streamIdle / 2)
			}
		})

		result, notifications := subscribe(t, connect(t, agent))

		checkOutcome(t, result, wire.Accepted, "")
		assert.Equal(t, "notifications", notifications, 1)
	})
}

func TestStreamEnds(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, _ received) {
		writeEvents(w)
		<-t.Context().Done()
	})

	t.Run("when its context is canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		result := connect(t, agent).Subscribe(ctx, "t-1", func(wire.Event) { cancel() })

		checkOutcome(t, result, wire.Accepted, "Canceled")
	})

	t.Run("when its client is closed", func(t *testing.T) {
		client := connect(t, agent)

		result := client.Subscribe(t.Context(), "t-1", func(wire.Event) { client.Close() })

		checkOutcome(t, result, wire.Accepted, "Canceled")
	})
}

func TestSubscribeRenewsCredentials(t *testing.T) {
	t.Run("over HTTP", func(t *testing.T) {
		agent := serve(t, requireNewToken(respondWithEvents()))

		result, _ := subscribe(t, connect(t, agent, withExpiredToken))

		checkOutcome(t, result, wire.Accepted, "")
		checkRequestCount(t, agent, 2)
	})

	t.Run("over gRPC", func(t *testing.T) {
		agent := (&grpcAgent{task: grpcTask()}).serve(t, grpc.StreamInterceptor(requireNewGRPCToken))

		result, notifications := subscribe(t, connect(t, agent, withExpiredToken))

		checkOutcome(t, result, wire.Accepted, "")
		assert.Equal(t, "notifications of the opening and the task", notifications, 2)
	})
}

func TestClosedGRPCPortDoesNotMeanThatTheAgentHasNoStreams(t *testing.T) {
	result, _ := subscribe(t, connect(t, unreachableAgent(), withGRPC))

	if result.Outcome == wire.Refused || result.Outcome == wire.Absent {
		t.Errorf("got %s, want neither Refused nor Absent", result.Outcome)
	}
}

func TestGRPCStreamUsesTheConfiguredDialer(t *testing.T) {
	var dialed atomic.Bool
	client := connect(t, unreachableAgent(), withGRPC, func(c *Config) {
		c.DialContext = func(context.Context, string, string) (net.Conn, error) {
			dialed.Store(true)
			return nil, io.EOF
		}
	})

	subscribe(t, client)

	if !dialed.Load() {
		t.Error("the connection bypassed the dialer")
	}
}

// Events are only hints to read the task, so a large one isn't worth its memory.
func TestOversizedEventIsSkipped(t *testing.T) {
	event := func(result string) string { return `data: {"jsonrpc":"2.0","id":"x","result":` + result + "}\n\n" }
	parts := `"parts":[{"text":"` + strings.Repeat("x", 3*maxEventBytes) + `"}]`
	agent := serve(t, func(w http.ResponseWriter, _ received) {
		writeEvents(w,
			event(`{"artifactUpdate":{"artifact":{`+parts+`}}}`),
			event(`{"statusUpdate":{"status":{"state":"TASK_STATE_WORKING","message":{`+parts+`}}}}`),
			event(`{"statusUpdate":{"status":{"state":"TASK_STATE_COMPLETED"}}}`))
	})

	var got []wire.Event
	result := connect(t, agent).Subscribe(t.Context(), "t-1", func(event wire.Event) {
		event.Bytes /= maxEventBytes
		got = append(got, event)
	})

	checkOutcome(t, result, wire.Accepted, "")
	want := []wire.Event{{}, {Bytes: 3, IsArtifact: true, IsOversized: true}, {Bytes: 3, IsOversized: true}, {MaySettle: true}}
	if !slices.Equal(got, want) {
		t.Errorf("the events are %+v, want %+v", got, want)
	}
}

func TestEventThatCannotBeSkippedEndsTheStream(t *testing.T) {
	t.Run("an endless event over HTTP", func(t *testing.T) {
		agent := serve(t, func(w http.ResponseWriter, _ received) {
			writeEvents(w)
			_, _ = io.Copy(w, endlessReader("data: "+strings.Repeat("x", 1000)+"\n"))
		})

		result, _ := subscribe(t, connect(t, agent))

		checkOutcome(t, result, wire.Accepted, "ResponseTruncated")
	})

	t.Run("a large task over gRPC", func(t *testing.T) {
		agent := &grpcAgent{task: grpcTask()}
		agent.task.Metadata = &structpb.Struct{Fields: map[string]*structpb.Value{
			"x": structpb.NewStringValue(strings.Repeat("x", 4*maxFreeBytes)),
		}}

		result, _ := subscribe(t, connect(t, agent.serve(t)))

		checkOutcome(t, result, wire.Accepted, "ResponseTruncated")
	})
}

// subscribe follows the task t-1 until its stream ends.
func subscribe(t *testing.T, client *Client) (result wire.Result, notifications int) {
	t.Helper()

	// The timeout has to exceed the virtual time that any stream takes.
	ctx, cancel := context.WithTimeout(t.Context(), 10*streamIdle)
	defer cancel()

	result = client.Subscribe(ctx, "t-1", func(event wire.Event) {
		if !event.IsArtifact {
			notifications++
		}
	})
	if ctx.Err() != nil {
		t.Fatalf("the stream is still open after %s, want it to end", 10*streamIdle)
	}

	return result, notifications
}

func respondWithEvents(events ...string) agentHandler {
	return func(w http.ResponseWriter, _ received) { writeEvents(w, events...) }
}

// writeEvents opens an event stream, and flushes it after each event.
func writeEvents(w http.ResponseWriter, events ...string) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	w.(http.Flusher).Flush()

	for _, event := range events {
		_, _ = io.WriteString(w, event)
		w.(http.Flusher).Flush()
	}
}

// requireNewGRPCToken is the gRPC equivalent of requireNewToken.
func requireNewGRPCToken(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if !slices.Contains(metadata.ValueFromIncomingContext(stream.Context(), "authorization"), "Bearer new") {
		return status.Error(codes.Unauthenticated, "expired")
	}

	return next(server, stream)
}
