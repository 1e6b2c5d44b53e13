// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A namespace moves to another cluster by the steps of docs/operate/backup.md. The new cluster sends the unsent job and
// follows the running task. The agent can't recognize a duplicate, so its ledger shows any message that is sent twice.
func TestMoveToAnotherCluster(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--history=false", "--delay=20s")
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("working").Build())
	working := s.Await("working", "to be bound", hasTask)
	s.Create(s.Reconciliation("unsent").Suspended().Build())
	s.AwaitReason("unsent", "Suspended")
	names := []string{"working", "unsent"}

	// In the old cluster.
	for _, name := range names {
		s.Kubectl("patch", "delegation", name, "--type=merge", `--patch={"spec":{"suspend":true}}`)
	}
	backup := takeBackup(t, s, documented(t, backupSection))
	for _, name := range names {
		s.Kubectl("patch", "delegation", name, "--type=merge", `--patch={"spec":{"deletionPolicy":"Orphan"}}`)
		s.Kubectl("delete", "delegation", name)
	}
	manager.Stop()

	if agent.TaskState(working.Status.TaskID) == string(v1alpha1.TaskStateCanceled) {
		t.Fatal("deleting the Delegation canceled its task; want the task to continue")
	}

	// In the new cluster.
	loseNamespace(s)
	restoreBackup(t, s, backup)
	s.StartManager()
	for _, name := range names {
		s.Kubectl("patch", "delegation", name, "--type=merge", `--patch={"spec":{"suspend":false}}`)
	}
	s.AwaitPhase("unsent", v1alpha1.PhaseUnknown)
	s.Kubectl("delegation", "resolve", "unsent", "--resend")

	moved := s.AwaitPhase("working", v1alpha1.PhaseCompleted)
	sent := s.AwaitPhase("unsent", v1alpha1.PhaseCompleted)
	requireNewObjectWithSameTask(t, working, moved)
	agent.Require(working.Spec.MessageID, 1, 1)
	agent.Require(sent.Spec.MessageID, 1, 1)
	if n := len(agent.Ledger()); n != 2 {
		t.Errorf("the agent saw %d messages; want 2", n)
	}
}
