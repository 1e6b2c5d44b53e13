// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestPythonGraphPublishesTheModelsWordsApartFromItsQuestion(t *testing.T) {
	runAtLangGraph(t, map[string]func(*settlement){
		"the words are those of the step that asks": func(s *settlement) {
			s.model.explainedTurns.Store(2)
			s.start(s.program())

			s.requireGroundsOfBothRefunds()
		},
		"with a supervisor, they are those of the sub-agent": func(s *settlement) {
			s.model.explainedTurns.Store(2)
			s.startSupervisor("MARKED=")

			s.requireGroundsOfBothRefunds()
		},
	})
}

// requireGroundsOfBothRefunds expects a model that explains the first refund, but not the second.
func (s *settlement) requireGroundsOfBothRefunds() {
	s.t.Helper()
	shipped := v1alpha1.ToolStatus{Name: "ship", Succeeded: 1}

	s.AwaitQuestion("settle", 1)
	first := s.Get("settle").Status
	assert.Same(s.t, "the first words", first.StateMessage, "This is step 2.")
	assert.Omits(s.t, "the first question", first.Question, "step")
	assert.Equal(s.t, "the first tools", first.Tools, []v1alpha1.ToolStatus{shipped})
	s.reply("desk", "approve")

	s.AwaitQuestion("settle", 2)
	second := s.Get("settle").Status
	assert.Same(s.t, "the second words", second.StateMessage, "")
	assert.Equal(s.t, "the second tools", second.Tools, []v1alpha1.ToolStatus{shipped, {Name: "refund", Succeeded: 1}})
	s.reply("sofa", "reject")

	s.awaitSettled(1)
}
