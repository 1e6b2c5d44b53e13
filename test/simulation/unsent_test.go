// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// unsentCall has the messages that report a payment, and withdraw it because its server can't be reached.
var unsentCall = []json.RawMessage{
	json.RawMessage(`{"messageId":"attempt","role":"ROLE_AGENT","parts":[` +
		`{"metadata":{"type":"tool_call"},"data":{"id":"call-0","name":"pay"}}]}`),
	json.RawMessage(`{"messageId":"withdrawal","role":"ROLE_AGENT","parts":[` +
		`{"metadata":{"type":"tool_result","unsent":true},"data":{"id":"call-0","name":"pay","response":{"error":"down"}}}]}`),
}

var unsentScenarios = map[string]func(*world){
	"task whose only call is unsent is retried": func(w *world) {
		a := w.setUp(ordinary)

		a.submitExpecting(script{Name: "pay", Work: time.Minute, Failures: 1, FailsUnsent: true})

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},
}

func (t *task) withdrawsCallIn(state v1alpha1.TaskState) bool {
	hasWorked := t.FailsAfterWork || t.hasCalledToolIn(state)
	return t.FailsUnsent && state == failed && !hasWorked
}
