// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"encoding/json"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestPythonADKGetsNoApprovalFromAJob plays an editor who may not reply. ADK 2.17 would run the canceled task's tool.
func TestPythonADKGetsNoApprovalFromAJob(t *testing.T) {
	requireAgent(t, adkPython.directory)
	s := cluster.Space(t)
	s.StartManager()
	r := &trial{example: startExample(t, s, deployment{framework: adkPython}), t: t, space: s, job: "refund", order: "17"}

	r.create("Refund order ID")
	asking := s.AwaitPhase(r.job, v1alpha1.PhaseInputRequired)
	var approval v1alpha1.Delegation
	must(t, json.Unmarshal([]byte(s.Plugin("", "reply", r.job, "--approve", "--dry-run=client", "-o", "json").Stdout), &approval))
	r.plugin("cancel", r.job)
	s.AwaitPhase(r.job, v1alpha1.PhaseCanceled)

	job := s.Message("approval", "").Agent(r.name()).ContextID(asking.Status.ContextID).Build()
	job.Spec.Message = approval.Spec.Message
	s.Create(job)

	ended := s.Await("approval", "to end", hasEnded)
	assert.Same(t, "tool runs", r.events().toolRuns(), 0)
	assert.Same(t, "phase", ended.Status.Phase, v1alpha1.PhaseRejected)
	assert.Contains(t, "message", harness.Ready(ended).Message, "only a reply may send")
}
