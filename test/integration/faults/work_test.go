// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// paidTask is a task in a state, whose history reports that the tool "pay" has succeeded.
const paidTask = `{"id": "t-1", "contextId": "c-1", "status": {"state": %q}, "history": [
	{"messageId": "m-1", "role": "ROLE_USER", "parts": [{"text": "pay"}]},
	{"messageId": "report", "role": "ROLE_AGENT", "parts": [
		{"metadata": {"adk_type": "function_response"}, "data": {"id": "call-1", "name": "pay", "response": {"state": "paid"}}}]}]}`

// The process that has sent the message never sees the task fail.
func TestFailureAfterTheWorkIsNotRetriedAfterACrash(t *testing.T) {
	t.Parallel()

	var sends atomic.Int32
	var hasFailed atomic.Bool
	endpoint := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		state := v1alpha1.TaskStateWorking
		if hasFailed.Load() {
			state = v1alpha1.TaskStateFailed
		}

		task := json.RawMessage(fmt.Sprintf(paidTask, state))
		if call.Method != harness.SendMessage {
			return harness.RPCResponse{Result: task}
		}

		sends.Add(1)
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})

	s := cluster.Space(t)
	manager := s.StartManager()
	job := s.Message("pay", "pay").MessageID("m-1").Retry(1, time.Second).Build()
	job.Spec.Expect = &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay"}}}
	s.Create(s.RemoteAgent("").Endpoint(endpoint).Build(), job)
	s.AwaitPhase("pay", v1alpha1.PhaseWorking)

	manager.Kill()
	hasFailed.Store(true)
	s.StartManager()

	// A job that waits for a retry is Pending, so this phase is final.
	ended := s.AwaitPhase("pay", v1alpha1.PhaseFailed)
	assert.Equal(t, "reason", ended.Status.Reason(), v1alpha1.ReasonFailedAfterWork)
	assert.Equal(t, "number of messages", sends.Load(), 1)
}
