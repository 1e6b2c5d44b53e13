// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Example is a complete A2A agent that is safe to retry, even after kill -9. Copy it into your own module.
package main

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"log"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "address to listen on")
	path := flag.String("db", "agent.db", "SQLite file for messages, tasks and steps")
	flag.Parse()
	ctx := context.Background()

	db := must(sqlite.Open(ctx, *path))
	executor := newExecutor(must(steps.NewSQL(ctx, db)))

	tasks := must(sqltasks.New(ctx, db, dedup.SingleCaller))
	table := &dedup.Table{Store: must(dedup.NewSQL(ctx, db)), Lease: 3 * time.Second}
	sdk := a2asrv.NewHandler(executor, a2asrv.WithTaskStore(table.Track(tasks)), dedup.WithDurableReplies())
	handler := dedup.Handler(sdk, table, dedup.SingleCaller)
	extensions := []a2a.AgentExtension{table.Extension()} // for the card
	go table.Sweep(ctx)

	// Continue the tasks that a crash interrupted. This assumes that only one process uses the file.
	for _, stored := range must(tasks.All(ctx, a2a.TaskStateSubmitted, a2a.TaskStateWorking)) {
		go resumeTask(ctx, sdk, stored.Task)
	}

	listener := must(new(net.ListenConfig).Listen(ctx, "tcp", *address))
	url := "http://" + listener.Addr().String()
	http.Handle("/rpc", a2asrv.NewJSONRPCHandler(handler))
	http.Handle("/", dedup.ConflictStatus(a2asrv.NewRESTHandler(handler)))
	http.Handle(a2asrv.WellKnownAgentCardPath, a2asrv.NewStaticAgentCardHandler(&a2a.AgentCard{
		Name: "Orders", Description: "Places one order per message.", Version: "1.0.0",
		DefaultInputModes: []string{"text/plain"}, DefaultOutputModes: []string{"text/plain"}, Skills: []a2a.AgentSkill{},
		Capabilities: a2a.AgentCapabilities{Streaming: true, Extensions: extensions},
		SupportedInterfaces: []*a2a.AgentInterface{
			a2a.NewAgentInterface(url+"/rpc", a2a.TransportProtocolJSONRPC),
			a2a.NewAgentInterface(url, a2a.TransportProtocolHTTPJSON),
		},
	}))
	fmt.Println("listening on", url)
	log.Fatal(http.Serve(listener, nil))
}

// resumeTask runs the executor again with the caller's last message. It bypasses the table, which knows that message.
func resumeTask(ctx context.Context, sdk a2asrv.RequestHandler, task *a2a.Task) {
	sent := slices.DeleteFunc(task.History, func(m *a2a.Message) bool { return m.Role == a2a.MessageRoleAgent })
	request := &a2a.SendMessageRequest{}
	if len(sent) > 0 {
		request.Message = sent[len(sent)-1]
		request.Message.TaskID = task.ID
	}
	if _, err := sdk.SendMessage(ctx, request); err != nil {
		log.Printf("can't resume task %s: %v", task.ID, err)
	}
}

func newExecutor(store steps.Store) a2asrv.AgentExecutorFunc {
	return func(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) {
			if call.StoredTask == nil && !yield(a2a.NewSubmittedTask(call, call.Message), nil) {
				return
			}
			if err := dedup.WaitForTask(ctx); err != nil {
				yield(nil, err)
				return
			}
			run := steps.NewRun(store, call.TaskID)
			receipt, err := steps.Do(ctx, run, "order", call.Message.Parts[0].Text(), placeOrder)
			if err != nil {
				yield(nil, err)
				return
			}
			result := a2a.NewMessageForTask(a2a.MessageRoleAgent, call, a2a.NewTextPart(receipt))
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, result), nil)
		}
	}
}

// placeOrder is where a real agent calls an API, with key in the header Idempotency-Key.
func placeOrder(_ context.Context, key, item string) (string, error) {
	fmt.Println("ordering with key", key)
	return "ordered: " + item, nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
