// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestPythonADKSupervisor runs the job of TestPythonAdapters in a sub-agent named "shop".
func TestPythonADKSupervisor(t *testing.T) {
	requireAgent(t, adkExample.directory)

	cases := map[string]func(*settlement){
		"a sub-agent's approved call resumes after a kill": func(s *settlement) {
			s.shop.disrupt(refundDeskPath, 1, neverRespond)
			s.startADKSupervisor("single_turn")
			s.reply("desk", "approve")

			s.killWhen("the refund", func() bool { return s.shop.callsTo(refundDeskPath) > 0 })
			s.reply("sofa", "reject")

			s.awaitSettled(2)
		},
		"a sub-agent doesn't repeat a call that has returned": func(s *settlement) {
			s.model.heldCall.Store(2)
			s.startADKSupervisor("single_turn")

			s.killWhen("the second model call", func() bool { return s.model.calls.Load() >= 2 })
			s.reply("desk", "approve")
			s.reply("sofa", "reject")

			s.awaitSettled(1)
		},
		"a kill inside an AgentTool leaves a call without the mark in doubt": func(s *settlement) {
			s.t.Setenv("UNMARKED", "true")
			s.shop.disrupt(shipLampPath, 1, neverRespond)
			s.startADKSupervisor("tool")

			s.killWhen("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 })

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Contains(s.t, "message", harness.Ready(d).Message, "ship, which isn't marked as read-only or idempotent")
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{
				{Name: "ship", InDoubt: 1},
				{Name: "shop", InDoubt: 1},
			})
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
		},
		"an approval inside an AgentTool fails the job, which shows the earlier work": func(s *settlement) {
			s.startADKSupervisor("tool")

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Same(s.t, "reason", d.Status.Reason(), v1alpha1.ReasonFailedAfterWork)
			assert.Contains(s.t, "message", harness.Ready(d).Message, "Move that agent to sub_agents")
			assert.Equal(s.t, "bookings", s.shop.bookings(), map[string]int{shipLampPath: 1})
		},
	}

	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(newSettlement(t, adkExample)) })
	}
}

// startADKSupervisor sets the shape in the test's environment, so that it also holds after a restart.
func (s *settlement) startADKSupervisor(shape string) {
	s.t.Helper()

	s.t.Setenv("SUPERVISOR", shape)
	s.start(s.wrapper("supervisor_adk.py"))
}
