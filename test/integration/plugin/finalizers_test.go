// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This test isn't parallel: the command sees every lease, and -A would remove the finalizers of other tests.
func TestRemoveFinalizersSparesOpenWorkUnlessForced(t *testing.T) {
	s := cluster.Space(t)
	other := cluster.Space(t)
	agent := harness.StartAgent(t)
	manager := s.StartManager("--leader-elect", "--leader-election-namespace", harness.OperatorNamespace)
	done := s.Reconciliation("done").Agent("idle").Build()
	done.Finalizers = []string{"example.com/backup"}
	s.Create(
		s.RemoteAgent(agent.URL).Named("idle").Build(),
		done,
		s.RemoteAgent(agent.URL).Named("busy").Build(),
		s.Question("open").Agent("busy").Build(),
		s.RemoteAgent(agent.URL).Named("shared").OpenTo(nil).Build(),
	)
	s.AwaitPhase("done", v1alpha1.PhaseCompleted)
	open := s.AwaitPhase("open", v1alpha1.PhaseInputRequired)
	for _, name := range []string{"idle", "busy", "shared"} {
		s.AwaitAgentReady(name)
	}

	// Nothing is removed while a manager runs.
	requireOutput(t, s, "remove-finalizers --force", exitError, "holds the lease in namespace "+harness.OperatorNamespace)
	expectFinalizersOn(t, s, "done", "open", "busy", "idle", "shared")

	// A killed manager leaves its name in the lease. The shorter duration only saves the test time.
	manager.Kill()
	s.Kubectl("patch", "lease", "-n", harness.OperatorNamespace, v1alpha1.LeaseName, "-p", `{"spec":{"leaseDurationSeconds":1}}`)

	twice := s.Delegation("twice").Agent("busy").Build()
	twice.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	createWithStatus(t, s, twice, v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseCompleted,
		TaskID:   "t-1",
		Delivery: v1alpha1.DeliveryStatus{Duplicates: []v1alpha1.DuplicateTask{{TaskID: "t-2"}}},
	})
	lost := other.Delegation("lost").AgentIn(s.Namespace, "shared").Build()
	lost.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	createWithStatus(t, other, lost, inPhase(v1alpha1.PhaseUnknown))
	s.Delete(open)

	// Nothing is removed without consent.
	requireOutput(t, s, "remove-finalizers", exitError, "Remove 2 finalizers? [y/N]", "nothing was changed")
	expectFinalizersOn(t, s, "done", "open", "twice", "busy", "idle", "shared")

	// Without --force, open work and its agents keep their finalizers.
	requireOutput(t, s, "remove-finalizers --yes", exitError,
		"done loses its finalizer",
		"idle loses its finalizer",
		"open keeps its finalizer: task "+open.Status.TaskID,
		"twice keeps its finalizer: duplicate task t-2",
		"shared keeps its finalizer: Delegation "+other.Namespace+"/lost uses it",
		"--force")
	expectFinalizersOn(t, s, "open", "twice", "busy", "shared")

	// With --force, the command names what stays at the agents.
	requireOutput(t, s, "remove-finalizers --force --yes", exitSuccess,
		"open loses its finalizer: task "+open.Status.TaskID+" stays at agent "+s.Namespace+"/busy",
		"busy loses its finalizer\n")
	expectFinalizersOn(t, s)
	requireOutput(t, s, "remove-finalizers -A --force -y", exitSuccess, "lost loses its finalizer: message "+lost.Spec.MessageID)
	expectFinalizersOn(t, s)

	// Only the job that was being deleted is gone, and the finalizer of another controller stays.
	s.AwaitGone(open)
	s.Kubectl("get", "delegation/twice", "remoteagent/idle", "remoteagent/busy", "remoteagent/shared")
	done = s.Get("done")
	assert.Equal(t, "deletion timestamp", done.DeletionTimestamp, nil)
	assert.Equal(t, "finalizers", done.Finalizers, []string{"example.com/backup"})
}

// expectFinalizersOn checks which Delegations and RemoteAgents have one of the operator's finalizers.
func expectFinalizersOn(t *testing.T, s *harness.Space, want ...string) {
	t.Helper()

	table := s.Kubectl("get", "delegations,remoteagents", "-o", "custom-columns=:metadata.name,:metadata.finalizers")
	var got []string
	for line := range strings.Lines(table) {
		if strings.Contains(line, v1alpha1.GroupVersion.Group) {
			got = append(got, strings.Fields(line)[0])
		}
	}

	assert.Equal(t, "objects with finalizers", got, want)
}
