// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// unknown creates an Unknown Delegation: the agent has the message, and the operator can't find out.
func unknown(t *testing.T, s *harness.Space, flags ...string) *harness.Agent {
	t.Helper()
	agent := harness.StartAgent(t, append([]string{"--lose-responses=1", "--dedup=false", "--history=false"}, flags...)...)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortSettle).Build(),
		s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseUnknown)
	return agent
}

// A person resolves Unknown by naming the task.
func TestAdopt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s)
	task := agent.Record("m-1").TaskIDs[0]
	s.RunCommand("d", "Adopt", "TASK", "no-such-task")
	s.AwaitReason("d", v1alpha1.ReasonOutcomeUnknown, "Decide again")
	s.RunCommand("d", "Adopt", "TASK", task)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	res := d.Status.Delivery.Resolution
	if d.Status.TaskID != task || d.Status.RecoveredBy != v1alpha1.RecoveredByResolution || res == nil || res.Author == "" || res.Time.IsZero() {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
	if _, err := s.TryKubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"resolution":{"action":"Resend","taskId":null}}}`); err == nil {
		t.Error("a resolution that was carried out could be changed")
	}
}

// A person resolves Unknown by risking a second task.
func TestResend(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s)
	s.RunCommand("d", "Resend")
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.RecoveredBy != v1alpha1.RecoveredByResolution {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 2, 2)
}

// If the resend ends Unknown too, a person can decide again. The command names the attempt.
func TestResendTwice(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s, "--lose-responses=2")
	s.RunCommand("d", "Resend")
	s.Await("d", "to be Unknown again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.Attempts == 2
	})
	s.RunCommand("d", "Resend")
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 3, 3)
}

// The agent promises to deduplicate and doesn't. The operator cancels the duplicate and reports the broken contract.
func TestDuplicateTaskIsCanceledAndReported(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=10m")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to have a canceled duplicate", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Delivery.Duplicates) == 1 && d.Status.Delivery.Duplicates[0].Cancellation == v1alpha1.CancellationAccepted
	})
	if state := agent.TaskState(d.Status.Delivery.Duplicates[0].TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the duplicate is in state %s", state)
	}
	if state := agent.TaskState(d.Status.TaskID); v1alpha1.TaskState(state).Terminal() {
		t.Errorf("the task that was bound is in state %s", state)
	}
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionContractHonored, v1alpha1.ReasonDuplicateTasks)
	harness.Eventually(t, harness.Patience, "an Event about the duplicate", func(context.Context) (bool, string) {
		events := s.Kubectl("get", "events.events.k8s.io", "--output=jsonpath={.items[*].reason}")
		return strings.Contains(events, "DuplicateTask"), events
	})
}
