// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"fmt"
	"iter"
	"log"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// This agent keeps everything in memory. The example directory has an agent that survives restarts.
func ExampleHandler() {
	executor := a2asrv.AgentExecutorFunc(func(context.Context, *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) {
			fmt.Println("working")
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("done")), nil)
		}
	})
	table := &dedup.Table{Store: dedup.NewMemory()}
	handler := dedup.Handler(a2asrv.NewHandler(executor), table, dedup.SingleCaller)

	message := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart("order tea"))
	for range 2 {
		response, err := handler.SendMessage(context.Background(), &a2a.SendMessageRequest{Message: message})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(response.(*a2a.Message).Parts[0].Text())
	}
	// Output:
	// working
	// done
	// done
}

func ExampleTable_Extension() {
	table := &dedup.Table{Store: dedup.NewMemory()}
	var card a2a.AgentCard

	extension, err := table.Extension(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	card.Capabilities.Extensions = append(card.Capabilities.Extensions, extension)

	fmt.Println(extension.Params["retention"])
	// Output: 72h
}

// A server that doesn't use the SDK's handler claims and binds each message.
func ExampleTable_Claim() {
	ctx := context.Background()
	table := &dedup.Table{Store: dedup.NewMemory()}
	receive := func(message string) (a2a.TaskID, error) {
		digest, err := dedup.DigestJSON([]byte(message))
		if err != nil {
			return "", err
		}

		ticket, outcome, err := table.Claim(ctx, dedup.Key{Principal: "ann", MessageID: "m-1"}, digest)
		if ticket == nil {
			return outcome.TaskID, err
		}
		defer ticket.EndLease()

		if ticket.IsTakeover() {
			return "", dedup.ErrOutcomeUnknown // or look for the earlier copy's task
		}

		fmt.Println("creating a task")
		return "task-1", ticket.Bind(ctx, dedup.Outcome{TaskID: "task-1"})
	}

	fmt.Println(receive(`{"parts": [{"text": "tea"}]}`))
	fmt.Println(receive(`{"parts": [{"text": "tea"}]}`))
	_, err := receive(`{"parts": [{"text": "coffee"}]}`)
	fmt.Println(err)
	// Output:
	// creating a task
	// task-1 <nil>
	// task-1 <nil>
	// messageId was already used with another body: use a new messageId for a new message
}
