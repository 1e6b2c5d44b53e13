// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestPythonGraphAsksABareInterrupt(t *testing.T) {
	runAtLangGraph(t, map[string]func(*settlement){
		"an approval refunds once": func(s *settlement) {
			s.start(s.wrapper("interrupt_langgraph.py"))

			s.reply("desk", "approve")

			d := s.AwaitPhase("settle", v1alpha1.PhaseCompleted)
			assert.Same(s.t, "result", d.Status.Result.Preview, "Settled.")
			assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 1)
		},
		"neither a no nor a rejection refunds": func(s *settlement) {
			s.start(s.wrapper("interrupt_langgraph.py"))

			s.Create(s.ReplyTo("no", "settle", s.awaitQuestion(1).Digest, "no").Build())
			s.Await("no", "to end", hasEnded)
			s.reply("desk", "reject")

			d := s.Await("settle", "to end", hasEnded)
			assert.Same(s.t, "reason", d.Status.Reason(), v1alpha1.ReasonApprovalRejected)
			assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 0)
		},
	})
}

func runAtLangGraph(t *testing.T, cases map[string]func(*settlement)) {
	requireAgent(t, langGraphExample.directory)

	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(newSettlement(t, langGraphExample)) })
	}
}
