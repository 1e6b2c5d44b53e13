// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"slices"
	"testing"

	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func resultOf(delegation, name string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: delegation, Name: name}}}
}

func requireResult(t *testing.T, s *harness.Space, name, want string) {
	t.Helper()
	results := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.Artifacts
	if !slices.ContainsFunc(results, func(a v1alpha1.ArtifactStatus) bool { return a.Text == want }) {
		t.Errorf("the results of %s are %+v; want %q", name, results, want)
	}
}

// requireInput checks the part that follows the script, in each task of a job.
func requireInput(t *testing.T, agent *harness.ScriptedAgent, job, want string) {
	t.Helper()
	for _, task := range agent.Tasks(job) {
		if got := task.Parts[1]; got != want {
			t.Errorf("message %s has the input %.40q of %d bytes; want %.40q of %d", task.MessageID, got, len(got), want, len(want))
		}
	}
}

func TestChainContinuesAfterARequestedRetryOfItsSource(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	s.Create(
		s.Script("extract", "fail=1").MessageID("e").Build(),
		s.Script("check", "").MessageID("c").Part(resultOf("extract", harness.ScriptedArtifact)).Build(),
		s.Script("report", "").MessageID("r").Part(resultOf("check", harness.ScriptedArtifact)).Build(),
	)
	waiting := s.AwaitReason("check", v1alpha1.ReasonDependencyFailed)
	if waiting.Status.Phase != v1alpha1.PhasePending {
		t.Errorf("%s; want the phase Pending", harness.Describe(waiting))
	}
	requireStatus(t, waiting, status.FailedStatus)

	writeRetryRequest(s, "extract", v1alpha1.RetryRequest{Number: 1, MessageID: "e"})
	s.AwaitPhase("report", v1alpha1.PhaseCompleted)
	agent.RequireTasks("check", "c")
	agent.RequireTasks("report", "r")
	requireInput(t, agent, "check", "result of e-retry-1")
}

func TestUnusableInputRejectsTheMessage(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	s.Create(s.Script("huge", "size=5242880").Build(), s.Script("canceled", "hold").Build())
	s.Patch("canceled", `{"spec":{"cancel":true}}`)
	for name, part := range map[string]v1alpha1.Part{
		"after-cancel": resultOf("canceled", harness.ScriptedArtifact),
		"truncated":    resultOf("huge", harness.ScriptedArtifact),
		"misnamed":     resultOf("huge", "other.txt"),
		"itself":       resultOf("itself", harness.ScriptedArtifact),
	} {
		s.Create(s.Script(name, "").Part(part).Build())
		if d := s.AwaitPhase(name, v1alpha1.PhaseRejected); d.Status.Reason() != v1alpha1.ReasonInvalidReference || d.Spec.Attempted {
			t.Errorf("%s: %s", name, harness.Describe(d))
		}
		agent.RequireTasks(name)
	}
}
