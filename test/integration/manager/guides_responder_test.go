// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// startResponder runs an agent that reads logs, and then asks to restart a service. It returns the command that sets
// RESPONDER to the agent's URL.
func startResponder(t *testing.T) string {
	url := harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		logs := a2a.NewDataPart(map[string]any{"name": "read_logs", "response": "OutOfMemory"})
		logs.Metadata = map[string]any{"type": "tool_result"}
		words := a2a.NewTextPart("checkout has run out of memory since 02:10. I propose a restart.")

		task := a2a.NewSubmittedTask(call, call.Message)
		task.History = append(task.History, a2a.NewMessage(a2a.MessageRoleAgent, logs), a2a.NewMessage(a2a.MessageRoleAgent, words))
		task.Status.State = a2a.TaskStateInputRequired
		task.Status.Message = a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(`Approve restart {"service":"checkout"}?`))
		return task
	})

	return fmt.Sprintf("RESPONDER=%q", url)
}
