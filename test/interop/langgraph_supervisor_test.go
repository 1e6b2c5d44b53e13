// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestPythonGraphSupervisor runs the job of TestPythonAdapters in a sub-agent, which the tool "delegate" invokes.
func TestPythonGraphSupervisor(t *testing.T) {
	runAtLangGraph(t, map[string]func(*settlement){
		"a sub-agent asks for approvals, and its calls are evidence": func(s *settlement) {
			s.startSupervisor("MARKED=")

			s.reply("desk", "approve")
			s.reply("sofa", "reject")

			s.awaitSettled(1)
			assert.Equal(s.t, "tools", s.Get("settle").Status.Tools, []v1alpha1.ToolStatus{
				{Name: "ship", Succeeded: 1},
				{Name: "refund", Succeeded: 1},
				{Name: "delegate", Succeeded: 1},
			})
		},
		"a kill in a sub-agent's marked tool repeats only that call": func(s *settlement) {
			s.shop.disrupt(refundDeskPath, 1, neverRespond)
			env := s.startSupervisor("MARKED=delegate,refund")
			s.reply("desk", "approve")

			s.killSupervisorWhen("the refund", func() bool { return s.shop.callsTo(refundDeskPath) > 0 }, env)
			s.reply("sofa", "reject")

			s.awaitSettled(2)
		},
		"a kill after an approval for one call doesn't ask for it again": func(s *settlement) {
			s.shop.disrupt(refundDeskPath, 1, neverRespond)
			env := s.startSupervisor("MARKED=delegate,refund", "INTERRUPT_MODE=per_call")
			s.reply("desk", "approve")

			s.killSupervisorWhen("the refund", func() bool { return s.shop.callsTo(refundDeskPath) > 0 }, env)
			s.reply("sofa", "reject")

			s.awaitSettled(2)
		},
		"a kill in a sub-agent's tool without the mark fails the task": func(s *settlement) {
			s.shop.disrupt(shipLampPath, 1, neverRespond)
			env := s.startSupervisor("MARKED=delegate")

			s.killSupervisorWhen("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 }, env)

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Contains(s.t, "message", harness.Ready(d).Message, "a call of ship, which isn't marked as read-only or idempotent")
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", InDoubt: 1}, {Name: "delegate", InDoubt: 1}})
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
		},
		"a kill fails the task if the tool around the sub-agent has no mark": func(s *settlement) {
			s.shop.disrupt(shipLampPath, 1, neverRespond)
			env := s.startSupervisor("MARKED=ship")

			s.killSupervisorWhen("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 }, env)

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Contains(s.t, "message", harness.Ready(d).Message, "a call of delegate, which isn't marked as read-only or idempotent")
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
		},
		"a kill in a sub-agent's model call repeats none of its tools, and approves nothing": func(s *settlement) {
			s.model.heldCall.Store(3)
			env := s.startSupervisor("MARKED=delegate")
			s.reply("desk", "approve")

			s.killSupervisorWhen("the third model call", func() bool { return s.model.calls.Load() >= 3 }, env)
			s.reply("sofa", "reject")

			s.awaitSettled(1)
		},
	})
}

// startSupervisor returns its environment, which a restart needs again.
func (s *settlement) startSupervisor(env ...string) []string {
	s.t.Helper()

	s.start(s.wrapper("supervisor_langgraph.py"), env...)
	return env
}

func (s *settlement) killSupervisorWhen(moment string, hasCome func() bool, env []string) {
	s.t.Helper()

	s.awaitMoment(moment, hasCome)
	s.agent.Kill()
	s.startAgent(s.agentProgram, env...)
}
