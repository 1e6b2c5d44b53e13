// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestProgressIsOneLinePerState(t *testing.T) {
	states := []*builder{
		delegation("x", ""),
		delegation("x", "").phase(v1alpha1.PhasePending, "ObjectNotFound", "no RemoteAgent finance"),
		delegation("x", "").phase(v1alpha1.PhaseSending, "Recovering", "the outcome of attempt 2 isn't known"),
		delegation("x", "").phase(v1alpha1.PhaseSubmitted, "Working", "the task hasn't begun"),
		delegation("x", "").phase(v1alpha1.PhaseWorking, "Working", "the task is running"),
		delegation("x", "").phase(v1alpha1.PhaseWorking, "Canceling", ""),
		delegation("x", "").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Question = "Approve?\nSay so."
		}),
		delegation("x", "").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Question = "Approve?"
			s.Questions = []v1alpha1.Question{{Number: 1, Reply: &v1alpha1.Reply{Name: "a"}}}
		}),
		delegation("x", "").phase(v1alpha1.PhaseCompleted, "Completed", "").with(func(s *v1alpha1.DelegationStatus) {
			s.TaskID = "t-1"
			s.Result.Preview = "The report"
			s.Artifacts = make([]v1alpha1.ArtifactStatus, 2)
		}),
		delegation("x", "").phase(v1alpha1.PhaseCompleted, "Completed", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Result.Preview = "42"
			s.Artifacts = make([]v1alpha1.ArtifactStatus, 1)
		}),
		delegation("x", "").phase(v1alpha1.PhaseFailed, "Failed", "the task has failed").
			with(func(s *v1alpha1.DelegationStatus) { s.StateMessage = "No ledger." }),
		delegation("x", "").phase(v1alpha1.PhaseRejected, "QuestionClosed", "the task is done: use refines"),
		delegation("x", "").phase(v1alpha1.PhaseUnknown, "OutcomeUnknown", "message m-1 may have been accepted"),
	}

	var lines []string
	for _, b := range states {
		const withoutNamespace = false
		lines = append(lines, Progress(&b.d, withoutNamespace))
	}

	golden(t, "progress", strings.Join(lines, "\n")+"\n")
	for _, line := range lines {
		if strings.ContainsAny(line, "\n\x1b") {
			t.Errorf("%q is more than a line", line)
		}
	}
}
