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
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "address to listen on")
	path := flag.String("db", "agent.db", "SQLite file for messages, tasks and steps")
	resume := flag.Bool("resume", false, "run interrupted tasks again, instead of failing them")
	resumeDelay := flag.Duration("resume-delay", idempotency.DefaultResumeDelay, "time to cancel an interrupted task")
	flag.Parse()

	if err := run(context.Background(), *address, *path, *resume, *resumeDelay); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, address, path string, resume bool, resumeDelay time.Duration) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	url := "http://" + listener.Addr().String()

	db, err := sqlite.Open(ctx, path)
	if err != nil {
		return err
	}

	agent, err := idempotency.New(ctx, idempotency.Config{
		DB:          db,
		Executor:    a2asrv.AgentExecutorFunc(execute),
		Card:        newCard(url),
		Principal:   idempotency.SingleCaller,
		Lease:       3 * time.Second,
		Resume:      resume,
		ResumeDelay: resumeDelay,
		Logger:      slog.Default(),
	})
	if err != nil {
		return err
	}

	fmt.Println("listening on", url)
	return http.Serve(listener, agent)
}

func execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		receipt, err := idempotency.Step(ctx, "order", call.Message.Parts[0].Text(), placeOrder)
		if err != nil {
			yield(nil, err)
			return
		}

		result := a2a.NewMessageForTask(a2a.MessageRoleAgent, call, a2a.NewTextPart(receipt))
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, result), nil)
	}
}

// placeOrder is where a real agent would call an API, with key in the Idempotency-Key header. That key doesn't
// cover a retry in a new task, which needs a business key such as order:cart-17.
func placeOrder(_ context.Context, key, item string) (string, error) {
	fmt.Println("ordering with key", key)
	return "ordered: " + item, nil
}

func newCard(url string) *a2a.AgentCard {
	return &a2a.AgentCard{
		Name:               "Orders",
		Description:        "Places one order per message.",
		Version:            "1.0.0",
		DefaultInputModes:  []string{"text/plain"},
		DefaultOutputModes: []string{"text/plain"},
		Skills:             []a2a.AgentSkill{},
		Capabilities:       a2a.AgentCapabilities{Streaming: true},
		SupportedInterfaces: []*a2a.AgentInterface{
			a2a.NewAgentInterface(url+"/rpc", a2a.TransportProtocolJSONRPC),
			a2a.NewAgentInterface(url, a2a.TransportProtocolHTTPJSON),
		},
	}
}
