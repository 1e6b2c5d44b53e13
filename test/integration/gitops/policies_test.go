// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A backup has journals and other users' names, so only a trusted account can restore it.
func TestRestoreWithAllPolicies(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	manager := s.StartManager()
	s.EnforceApproverPolicy()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("job", "ask=Pay? now").With(writtenBy("bob")).Build())
	s.Create(s.Reply("reply", "job", "approve").With(writtenBy("anna")).Build())

	names := []string{"job", "reply"}
	var files []string
	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		files = append(files, "--filename="+writeObject(t, backUp(t, s, name)))
	}
	manager.Stop()
	s.Wipe()

	grant(t, s, "tina", "approve", "delegation-operator-edit", "delegation-operator-approver")
	out, _ := s.TryKubectl(append([]string{"create", "--as=tina"}, files...)...)
	if strings.Count(out, "To restore a backup, use a trusted account") != len(files) {
		t.Errorf("a tenant's restore printed %s; want each object refused", out)
	}

	s.Kubectl(append([]string{"create"}, files...)...)
	s.StartManager()
	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}

	ledger := agent.Ledger()
	if len(ledger.Tasks) != 1 {
		t.Errorf("the agent has the tasks %+v; want one", ledger.Tasks)
	}
	if len(ledger.Replies) != 1 {
		t.Errorf("the agent has the replies %+v; want one", ledger.Replies)
	}
}

func writtenBy(author string) func(*v1alpha1.DelegationSpec) {
	return func(spec *v1alpha1.DelegationSpec) { spec.Author = author }
}

// grant gives a user ClusterRoles in the namespace, and waits until the last one allows a verb on Delegations.
func grant(t *testing.T, s *harness.Space, user, verb string, roles ...string) {
	t.Helper()
	for _, role := range roles {
		s.Kubectl("create", "rolebinding", role, "--clusterrole="+role, "--user="+user)
	}

	harness.Eventually(t, harness.Patience, "the roles to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", verb, "delegations", "--as="+user)
		return err == nil, out
	})
}
