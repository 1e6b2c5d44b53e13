// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command goagent is an agent on the Go SDK for A2A 1.0, over JSON-RPC, HTTP+JSON and gRPC. The first word of a
// message selects what it does; js/behaviour.mjs has the list. The SDK's server does not deduplicate.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"iter"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
	"google.golang.org/grpc"
)

func main() {
	addressFile := flag.String("address-file", "", "file that receives the base URL")
	flag.Parse()

	webListener, url := listen()
	grpcListener, grpcURL := listen()

	a := &agent{records: map[string]*record{}}
	// By default the SDK lists no tasks to anonymous callers, and pushes to no private address.
	anyone := func(context.Context) (string, error) { return "anyone", nil }
	handler := a2asrv.NewHandler(a, a2asrv.WithCallInterceptors(a),
		a2asrv.WithTaskStore(taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: anyone})),
		a2asrv.WithPushNotifications(push.NewInMemoryStore(),
			push.NewHTTPPushSender(&push.HTTPSenderConfig{AllowPrivateNetworks: true})))

	http.Handle("/a2a", a2asrv.NewJSONRPCHandler(handler))
	http.Handle("/rest/", http.StripPrefix("/rest", a2asrv.NewRESTHandler(handler)))
	http.Handle(a2asrv.WellKnownAgentCardPath, a2asrv.NewStaticAgentCardHandler(card(url, grpcURL)))
	http.HandleFunc("GET /admin/ledger", a.serveLedger)
	http.HandleFunc("POST /admin/release/{task}", a.releaseTask)

	grpcServer := grpc.NewServer()
	a2agrpc.NewHandler(handler).RegisterWith(grpcServer)

	if err := os.WriteFile(*addressFile, []byte(url), 0o600); err != nil {
		log.Fatal("--address-file: ", err)
	}
	go func() { log.Fatal(grpcServer.Serve(grpcListener)) }()
	log.Fatal(http.Serve(webListener, nil))
}

func listen() (net.Listener, string) {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	return listener, "http://" + listener.Addr().String()
}

func card(url, grpcURL string) *a2a.AgentCard {
	return &a2a.AgentCard{
		Name:        "Interop agent (Go)",
		Description: "Does what its messages say.",
		Version:     "1.0.0",
		SupportedInterfaces: []*a2a.AgentInterface{
			a2a.NewAgentInterface(url+"/a2a", a2a.TransportProtocolJSONRPC),
			a2a.NewAgentInterface(url+"/rest", a2a.TransportProtocolHTTPJSON),
			a2a.NewAgentInterface(grpcURL, a2a.TransportProtocolGRPC),
		},
		Capabilities:       a2a.AgentCapabilities{Streaming: true, PushNotifications: true},
		DefaultInputModes:  []string{"text/plain"},
		DefaultOutputModes: []string{"text/plain"},
		Skills: []a2a.AgentSkill{
			{ID: "do", Name: "Do", Description: "Does as told.", Tags: []string{"test"}},
		},
	}
}

// agent executes messages, and counts them whatever their transport.
type agent struct {
	a2asrv.PassthroughCallInterceptor
	waiting sync.Map // task id to a channel that releaseTask closes
	mu      sync.Mutex
	records map[string]*record // by message id
}

// record is one entry of the ledger. harness.Record describes the fields.
type record struct {
	MessageID  string
	Received   int
	Bodies     int
	Executed   int
	Subscribed int
	TaskIDs    []a2a.TaskID
	bodies     map[string]bool
}

// Execute implements a2asrv.AgentExecutor.
func (a *agent) Execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		isOpen := true
		publish := func(events ...a2a.Event) {
			for _, event := range events {
				isOpen = isOpen && ctx.Err() == nil && yield(event, nil)
			}
		}

		a.updateRecord(call.Message.ID, func(r *record) { r.Executed++ })

		text := call.Message.Parts[0].Text()
		switch {
		case call.StoredTask != nil:
			publish(artifact(call, "The answer is: "+text, false, true), state(call, a2a.TaskStateCompleted, ""))
		case text == "reply":
			publish(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("pong")))
		case text == "throw":
			yield(nil, errors.New("told to throw"))
		default:
			a.updateRecord(call.Message.ID, func(r *record) { r.TaskIDs = append(r.TaskIDs, call.TaskID) })
			publish(a2a.NewSubmittedTask(call, call.Message))
			a.runTask(ctx, call, text, publish)
		}
	}
}

func (a *agent) runTask(ctx context.Context, call *a2asrv.ExecutorContext, text string, publish func(...a2a.Event)) {
	command, argument, _ := strings.Cut(text, " ")
	number, _ := strconv.Atoi(argument)

	switch command {
	case "complete":
		publish(artifact(call, "42", false, true), state(call, a2a.TaskStateCompleted, ""))
	case "work", "wait":
		released := make(chan struct{})
		if command == "wait" {
			a.waiting.Store(string(call.TaskID), released)
		} else {
			time.AfterFunc(time.Duration(number)*time.Millisecond, func() { close(released) })
		}
		publish(state(call, a2a.TaskStateWorking, ""))

		select {
		case <-released:
			a.runTask(ctx, call, "complete", publish)
		case <-ctx.Done():
		}
	case "stream":
		publish(state(call, a2a.TaskStateWorking, ""))
		for n := 1; n <= number; n++ {
			time.Sleep(100 * time.Millisecond)
			publish(artifact(call, fmt.Sprintf("chunk %d\n", n), n > 1, n == number))
		}
		publish(state(call, a2a.TaskStateCompleted, ""))
	case "ask":
		publish(state(call, a2a.TaskStateInputRequired, "Which month?"))
	case "refuse":
		publish(state(call, a2a.TaskStateRejected, "This is not for me."))
	default:
		publish(state(call, a2a.TaskStateFailed, fmt.Sprintf("unknown command %q", command)))
	}
}

// Cancel implements a2asrv.AgentExecutor. The SDK ends the context of the execution.
func (*agent) Cancel(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) { yield(state(call, a2a.TaskStateCanceled, ""), nil) }
}

func artifact(task a2a.TaskInfoProvider, text string, appended, last bool) *a2a.TaskArtifactUpdateEvent {
	event := a2a.NewArtifactUpdateEvent(task, "answer", a2a.NewTextPart(text))
	event.Artifact.Name = "answer.txt"
	event.Append = appended
	event.LastChunk = last
	return event
}

func state(task a2a.TaskInfoProvider, s a2a.TaskState, text string) *a2a.TaskStatusUpdateEvent {
	if text == "" {
		return a2a.NewStatusUpdateEvent(task, s, nil)
	}
	return a2a.NewStatusUpdateEvent(task, s, a2a.NewMessageForTask(a2a.MessageRoleAgent, task, a2a.NewTextPart(text)))
}

func (a *agent) releaseTask(w http.ResponseWriter, r *http.Request) {
	released, ok := a.waiting.LoadAndDelete(r.PathValue("task"))
	if !ok {
		http.NotFound(w, r)
		return
	}

	close(released.(chan struct{}))
}

// Before implements a2asrv.CallInterceptor: it counts the requests.
func (a *agent) Before(ctx context.Context, _ *a2asrv.CallContext, req *a2asrv.Request) (context.Context, any, error) {
	switch call := req.Payload.(type) {
	case *a2a.SendMessageRequest:
		body, err := json.Marshal(call.Message)
		a.updateRecord(call.Message.ID, func(r *record) {
			r.Received++
			r.bodies[string(body)] = true
			r.Bodies = len(r.bodies)
		})
		return ctx, nil, err
	case *a2a.SubscribeToTaskRequest:
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, r := range a.records {
			if slices.Contains(r.TaskIDs, call.ID) {
				r.Subscribed++
			}
		}
	}
	return ctx, nil, nil
}

func (a *agent) updateRecord(messageID string, update func(*record)) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.records[messageID] == nil {
		a.records[messageID] = &record{MessageID: messageID, bodies: map[string]bool{}}
	}
	update(a.records[messageID])
}

func (a *agent) serveLedger(w http.ResponseWriter, _ *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_ = json.NewEncoder(w).Encode(slices.Collect(maps.Values(a.records))) // the client may be gone
}
