// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestAJobAtAnAgentThatPreventsSelfApproval(t *testing.T) {
	runCases(t, map[string]testCase{
		"is stalled without an author": {
			given: func(w *world) {
				w.Agent.PreventsSelfApproval = true
				w.UseGeneratedMessageID()
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonInvalidSpec,
			wantStalled: new(true),
			wantMessage: []string{"apply it again with spec.author"},
		},
		"names the schedule's field if it is a run": {
			given: func(w *world) {
				w.Agent.PreventsSelfApproval = true
				w.UseGeneratedMessageID()
				w.Delegation.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonInvalidSpec,
			wantMessage: []string{"template.spec.author"},
		},
		"still looks for its task, which may exist after a rebuild": {
			given:    func(w *world) { w.Agent.PreventsSelfApproval = true },
			wantCall: wire.ListTasks,
		},
	})
}
