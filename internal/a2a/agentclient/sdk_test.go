// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"iter"
	"log/slog"
	"net/http"
	"slices"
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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// TestSDKAgents makes each call against a server from the Go SDK, over each binding.
func TestSDKAgents(t *testing.T) {
	for binding := range allBindings {
		t.Run(binding, func(t *testing.T) {
			store := taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: a2asrv.NewTaskStoreAuthenticator()})
			client := connect(t, serveSDKAgent(t, binding, a2asrv.WithTaskStore(store), a2asrv.WithCallInterceptors(namedCaller{})))

			t.Run("text, data and bytes make the round trip", func(t *testing.T) {
				request := newMessage("")
				request.Message.Parts = append(request.Message.Parts,
					a2a.NewDataPart(map[string]any{"sum": 1.5}), a2a.NewRawPart([]byte{0, 255}))

				started := requireTask(t, sendRequest(t, client, request))
				completed := waitForState(t, client, started.ID, v1alpha1.TaskStateCompleted)

				assert.Equal(t, "parts", firstArtifactContents(t, completed), []string{content, `{"sum":1.5}`, "\x00\xff"})
			})

			t.Run("an unknown task is absent", func(t *testing.T) {
				checkOutcome(t, client.GetTask(t.Context(), "t-none"), wire.Absent, "TaskNotFound")
				checkOutcome(t, client.CancelTask(t.Context(), "t-none"), wire.Absent, "TaskNotFound")
			})

			t.Run("a task is found by its message, except in A2A 0.3", func(t *testing.T) {
				taskID := startWaitingTask(t, client, "m-2")

				found := client.FindTask(t.Context(), wire.Query{MessageID: "m-2", ContextID: "c-1"})
				missing := client.FindTask(t.Context(), wire.Query{MessageID: "m-none", ContextID: "c-1"})

				if binding == "JSONRPC 0.3" {
					checkOutcome(t, found, wire.Refused, "LookupUnsupported")
					return
				}
				assert.Equal(t, "task", requireTask(t, found).ID, taskID)
				checkOutcome(t, missing, wire.Absent, "MessageNotFound")
			})

			t.Run("a waiting task is canceled", func(t *testing.T) {
				taskID := startWaitingTask(t, client, "m-3")

				// The outcome is ambiguous while the agent is still busy with the task.
				result := repeatUntil(t, "a definite outcome",
					func() wire.Result { return client.CancelTask(t.Context(), taskID) },
					func(result wire.Result) bool { return result.Outcome != wire.Ambiguous })

				assert.Equal(t, "state", requireTask(t, result).State, v1alpha1.TaskStateCanceled)
			})
		})
	}
}

func TestSDKAgentsUnderstandSubscriptions(t *testing.T) {
	for binding := range allBindings {
		t.Run(binding, func(t *testing.T) {
			client := connect(t, serveSDKAgent(t, binding))
			task := requireTask(t, send(t, client))
			waitForState(t, client, task.ID, v1alpha1.TaskStateCompleted)

			result := client.Subscribe(t.Context(), task.ID, func(wire.Event) {})

			// The task has ended, which these agents report with an error or with an empty stream.
			understood := []wire.Outcome{wire.Absent, wire.Refused, wire.Accepted}
			if !slices.Contains(understood, result.Outcome) || result.Code == "MethodNotFound" {
				t.Errorf("got %s %q, want one of %v, and not MethodNotFound", result.Outcome, result.Code, understood)
			}
		})
	}
}

// serveSDKAgent starts an echoExecutor behind the SDK's server for one of allBindings.
func serveSDKAgent(t *testing.T, binding string, options ...a2asrv.RequestHandlerOption) *testAgent {
	t.Helper()

	options = append(options, a2asrv.WithLogger(slog.New(slog.DiscardHandler)))
	handler := a2asrv.NewHandler(echoExecutor{}, options...)

	if binding == "GRPC" {
		server := grpc.NewServer()
		a2agrpc.NewHandler(handler).RegisterWith(server)
		return serveGRPC(t, server)
	}

	httpHandlers := map[string]http.Handler{
		"JSONRPC":     a2asrv.NewJSONRPCHandler(handler),
		"JSONRPC 0.3": a2av0.NewJSONRPCHandler(handler),
		"HTTP+JSON":   a2asrv.NewRESTHandler(handler),
	}
	return &testAgent{url: serveURL(t, httpHandlers[binding].ServeHTTP), configure: allBindings[binding]}
}

// echoExecutor returns a message's parts as an artifact, or asks for input if the message is "wait".
type echoExecutor struct{}

func (echoExecutor) Execute(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if !yield(a2a.NewSubmittedTask(call, call.Message), nil) {
			return
		}

		if call.Message.Parts[0].Text() == "wait" {
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateInputRequired, nil), nil)
			return
		}

		if !yield(a2a.NewArtifactEvent(call, call.Message.Parts...), nil) {
			return
		}
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	}
}

func (echoExecutor) Cancel(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCanceled, nil), nil)
	}
}

// namedCaller authenticates every caller, because the SDK lists no tasks for anonymous ones.
type namedCaller struct {
	a2asrv.PassthroughCallInterceptor
}

func (namedCaller) Before(ctx context.Context, call *a2asrv.CallContext, _ *a2asrv.Request) (context.Context, any, error) {
	call.User = a2asrv.NewAuthenticatedUser("test", nil)
	return ctx, nil, nil
}

// startWaitingTask returns the id of a new task, once that task waits for input.
func startWaitingTask(t *testing.T, client *Client, messageID string) string {
	t.Helper()

	request := newMessage("")
	request.Message.ID = messageID
	request.Message.Parts = a2a.ContentParts{a2a.NewTextPart("wait")}
	task := requireTask(t, sendRequest(t, client, request))

	return waitForState(t, client, task.ID, v1alpha1.TaskStateInputRequired).ID
}

func waitForState(t *testing.T, client *Client, taskID string, state v1alpha1.TaskState) *wire.Task {
	t.Helper()

	result := repeatUntil(t, "a task in the state "+string(state),
		func() wire.Result { return client.GetTask(t.Context(), taskID) },
		func(result wire.Result) bool { return result.Task != nil && result.Task.State == state })

	return result.Task
}

// repeatUntil repeats a call until done accepts its result.
func repeatUntil(t *testing.T, want string, call func() wire.Result, done func(wire.Result) bool) wire.Result {
	t.Helper()

	deadline := time.Now().Add(testTimeout)
	for {
		result := call()
		if done(result) {
			return result
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want %s", result, want)
		}

		time.Sleep(time.Millisecond)
	}
}
