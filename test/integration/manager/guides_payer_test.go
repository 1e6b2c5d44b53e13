// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// payment is the course of a task of the batch guide's agent.
type payment struct {
	calls   bool
	pays    bool
	returns bool
	state   a2a.TaskState
}

// firstPayments has the invoices whose first task goes wrong. Any other task pays and completes.
var firstPayments = map[string]payment{
	"1": {calls: true, pays: true, returns: true, state: a2a.TaskStateWorking}, // hangs after the tool
	"2": {state: a2a.TaskStateWorking},                                         // hangs before it
	"3": {calls: true, pays: true, returns: true, state: a2a.TaskStateFailed},  // fails after the tool
	"4": {calls: true, pays: true, state: a2a.TaskStateFailed},                 // the bank's response is lost
	"5": {calls: true, state: a2a.TaskStateFailed},                             // the request to the bank is lost
	"6": {state: a2a.TaskStateFailed},                                          // fails before the tool
	"7": {state: a2a.TaskStateFailed},
}

// startPayer runs an agent whose bank ignores idempotency keys. It returns the commands that set PAYER to the agent's
// URL, and PAYMENTS to a file with the invoice of each payment.
func startPayer(t *testing.T) string {
	ledger, err := os.OpenFile(filepath.Join(t.TempDir(), "payments"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ledger.Close() })

	url := harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		invoice := strings.TrimPrefix(call.Message.Parts[0].Text(), "Pay invoice ")
		course, goesWrong := firstPayments[invoice]
		if !goesWrong || strings.Contains(call.Message.ID, "-retry-") {
			course = payment{calls: true, pays: true, returns: true, state: a2a.TaskStateCompleted}
		}

		if course.pays {
			_, _ = fmt.Fprintln(ledger, invoice) // a lost line shows as a missing payment
		}
		return course.task(call)
	})

	return fmt.Sprintf("PAYER=%q PAYMENTS=%q", url, ledger.Name())
}

func (p payment) task(call *a2asrv.ExecutorContext) *a2a.Task {
	task := a2a.NewSubmittedTask(call, call.Message)
	task.Status.State = p.state

	report := func(kind string, data map[string]any) {
		part := a2a.NewDataPart(data)
		part.Metadata = map[string]any{"type": kind}
		task.History = append(task.History, a2a.NewMessage(a2a.MessageRoleAgent, part))
	}
	if p.calls {
		report("tool_call", map[string]any{"id": "1", "name": "pay"})
	}
	if p.returns {
		report("tool_result", map[string]any{"id": "1", "name": "pay", "response": map[string]any{"state": "paid"}})
	}

	return task
}
