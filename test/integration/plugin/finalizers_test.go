// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This test isn't parallel: the command sees every lease, and -A would remove the finalizers of other tests.
func TestRemoveFinalizers(t *testing.T) {
	s, other := cluster.Space(t), cluster.Space(t)
	agent := harness.StartAgent(t)
	manager := s.StartManager("--leader-elect", "--leader-election-namespace", harness.OperatorNamespace)
	done := s.Reconciliation("done").Agent("idle").Build()
	done.Finalizers = []string{"example.com/backup"}
	s.Create(s.RemoteAgent(agent.URL).Named("idle").Build(), done,
		s.RemoteAgent(agent.URL).Named("busy").Build(), s.Question("open").Agent("busy").Build(),
		s.RemoteAgent(agent.URL).Named("shared").OpenTo(nil).Build())
	s.AwaitPhase("done", v1alpha1.PhaseCompleted)
	open := s.AwaitPhase("open", v1alpha1.PhaseInputRequired)
	for _, name := range []string{"idle", "busy", "shared"} {
		s.AwaitAgentReady(name)
	}

	// remove checks the exit code, which objects have one of the operator's finalizers afterwards, and the output.
	remove := func(flags string, code int, held string, texts ...string) {
		t.Helper()
		ran := s.Plugin("", strings.Fields("remove-finalizers "+flags)...)
		if ran.Code != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(ran.Output, text) }) {
			t.Errorf("remove-finalizers %s: exit code %d, want %d and %q\n%s", flags, ran.Code, code, texts, ran.Output)
		}
		var got []string
		for line := range strings.Lines(s.Kubectl("get", "delegations,remoteagents",
			"-o", "custom-columns=:metadata.name,:metadata.finalizers")) {
			if strings.Contains(line, v1alpha1.GroupVersion.Group) {
				got = append(got, strings.Fields(line)[0])
			}
		}
		if strings.Join(got, " ") != held {
			t.Fatalf("remove-finalizers %s: %q have finalizers, want %q", flags, got, held)
		}
	}
	remove("--force", 1, "done open busy idle shared", "holds the lease in namespace "+harness.OperatorNamespace)

	// A killed manager leaves its name in the lease. The shorter duration only saves the test time.
	manager.Kill()
	s.Kubectl("patch", "lease", "-n", harness.OperatorNamespace, v1alpha1.LeaseName, "-p", `{"spec":{"leaseDurationSeconds":1}}`)
	twice, lost := s.Delegation("twice").Agent("busy").Build(), other.Delegation("lost").AgentIn(s.Namespace, "shared").Build()
	twice.Finalizers, lost.Finalizers = []string{v1alpha1.DeliveryFinalizer}, []string{v1alpha1.DeliveryFinalizer}
	put(t, s, twice, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "t-1",
		Delivery: v1alpha1.DeliveryStatus{Duplicates: []v1alpha1.DuplicateTask{{TaskID: "t-2"}}}})
	put(t, other, lost, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown})
	s.Delete(open)

	remove("", 1, "done open twice busy idle shared", "Remove 2 finalizers? [y/N]", "nothing was changed")
	remove("--yes", 1, "open twice busy shared", "done loses its finalizer",
		"idle loses its finalizer", "open keeps its finalizer: task "+open.Status.TaskID,
		"twice keeps its finalizer: duplicate task t-2", "shared keeps its finalizer: Delegation "+other.Namespace+"/lost uses it", "--force")
	remove("--force --yes", 0, "",
		"open loses its finalizer: task "+open.Status.TaskID+" stays at agent "+s.Namespace+"/busy",
		"busy loses its finalizer\n")
	remove("-A --force -y", 0, "", "lost loses its finalizer: message "+lost.Spec.MessageID)
	s.AwaitGone(open)
	s.Kubectl("get", "delegation/twice", "remoteagent/idle", "remoteagent/busy", "remoteagent/shared") // nothing else was deleted
	if d := s.Get("done"); d.DeletionTimestamp != nil || !slices.Equal(d.Finalizers, []string{"example.com/backup"}) {
		t.Errorf("done has the deletion timestamp %v and the finalizers %q", d.DeletionTimestamp, d.Finalizers)
	}
}
