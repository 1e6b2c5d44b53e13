// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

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

// Each tool creates a job with an input, its reply and a schedule. Then it heals a drift, edits the schedule and prunes.
func TestGitOpsWithAllPolicies(t *testing.T) {
	t.Parallel()
	const tool = "system:serviceaccount:gitops:controller"
	for rights, roles := range map[string][]string{
		"administrator": {"cluster-admin"},
		"tenant":        {"delegation-operator-view", "delegation-operator-edit", "delegation-operator-approver"},
	} {
		t.Run(rights, func(t *testing.T) {
			t.Parallel()
			s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
			s.EnforceApproverPolicy()
			grant(t, s, tool, "approve", roles...)
			s.Create(s.RemoteAgent(agent.URL).Build(), s.ConfigMap("september", map[string]string{"bank.csv": harness.BankTable}))
			s.StartManager()
			for name, sync := range map[string]func(*repository){
				"flux": func(git *repository) { syncAsFlux(t, s, git, "--as="+tool) },
				"argocd-client-side": func(git *repository) {
					s.Kubectl("apply", "--field-manager=argocd-controller", "-f", git.dir, "--as="+tool)
				},
				"argocd-server-side": func(git *repository) {
					s.Kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=argocd-controller", "-f", git.dir, "--as="+tool)
				},
			} {
				git := newRepository(t)
				job := s.Script(name, "ask=Pay? now").FileFrom("september", "bank.csv").With(writtenBy(tool)).Build()
				leapDay := s.Schedule("0 0 29 2 *", job)
				leapDay.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationSchedule"))
				git.commit(job, leapDay)
				sync(git)
				reply := s.Reply(name+"-reply", name, "approve").MessageID(name + "-reply").With(writtenBy(tool)).With(func(spec *v1alpha1.DelegationSpec) {
					spec.DeletionPolicy = v1alpha1.DeletionOrphan
				}).Build()
				git.commit(reply)
				sync(git)
				s.AwaitPhase(name, v1alpha1.PhaseCompleted)

				s.Patch(reply.Name, `{"spec":{"deletionPolicy":"Cancel"}}`)
				leapDay.Spec.Schedule = "0 1 29 2 *"
				git.commit(leapDay)
				sync(git)
				if got := s.Get(reply.Name).Spec; got.DeletionPolicy != v1alpha1.DeletionOrphan || !got.Attempted {
					t.Errorf("%s: after self-healing, the reply has the spec %+v", name, got)
				}

				s.Kubectl("delete", "--wait=false", "-f", git.dir, "--as="+tool)
				s.AwaitGone(job)
				s.AwaitGone(reply)
			}
			if got := agent.Ledger(); len(got.Tasks) != 3 || len(got.Replies) != 3 {
				t.Errorf("the agent has %+v; want one task and one reply for each tool", got)
			}
		})
	}
}

// A backup has journals and other users' names, so only a trusted account can restore it.
func TestRestoreWithAllPolicies(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	manager := s.StartManager()
	s.EnforceApproverPolicy()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("job", "ask=Pay? now").With(writtenBy("bob")).Build())
	s.Create(s.Reply("reply", "job", "approve").With(writtenBy("anna")).Build())
	names := []string{"job", "reply"}
	var files []string
	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		files = append(files, "--filename="+file(t, backup(t, s, "Delegation", name)))
	}
	manager.Stop()
	s.Wipe()

	grant(t, s, "tina", "approve", "delegation-operator-edit", "delegation-operator-approver")
	out, _ := s.TryKubectl(append([]string{"create", "--as=tina"}, files...)...)
	if strings.Count(out, "To restore a backup, use a trusted account") != len(files) {
		t.Errorf("a tenant's restore printed: %s", out)
	}
	s.Kubectl(append([]string{"create"}, files...)...)
	s.StartManager()
	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	if got := agent.Ledger(); len(got.Tasks) != 1 || len(got.Replies) != 1 {
		t.Errorf("the agent has %+v; want one task and one reply", got)
	}
}
