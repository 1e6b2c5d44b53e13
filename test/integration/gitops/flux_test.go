// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const fluxGroup = "kustomize.toolkit.fluxcd.io"

// While Flux waits for the health of an object, it applies no further commit.
func TestFluxExampleWaitsForNothing(t *testing.T) {
	for _, o := range documents(t, readFile(t, "examples/gitops/flux/kustomizations.yaml")) {
		for _, field := range []string{"dependsOn", "wait", "healthChecks"} {
			if _, isSet, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", field); isSet {
				t.Errorf("%s %s has spec.%s", o.GetKind(), o.GetName(), field)
			}
		}
	}
}

// TestFlux needs a cluster of its own: the role admin is aggregated by a controller, and the last step removes the operator.
func TestFlux(t *testing.T) {
	t.Parallel()
	c := newOwnedCluster(t)
	defineKinds(c.Space(t), "flux-system", fluxGroup+"/v1/Kustomization/kustomizations",
		"source.toolkit.fluxcd.io/v1/GitRepository/gitrepositories")

	t.Run("situations", func(t *testing.T) {
		for name, situation := range map[string]func(*team){
			"a rename with Orphan first keeps the tasks": renameWithOrphanFirst,
			"a rename repeats no work": func(tm *team) {
				renameAndFollowAdvice(tm)
				tm.requireOneTask("running", a2a.TaskStateWorking) // Flux creates the new object before it deletes the old one
			},
			"a tenant's roles suffice":                          workAsTenant,
			"a TTL is refused for jobs and allowed for results": refuseTimeToLive,
			"a job without notAfter is refused":                 refuseJobWithoutNotAfter,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				situation(connectFlux(t, c.Space(t)))
			})
		}
	})

	t.Run("jobs outlive the operator", func(t *testing.T) {
		tm := connectFlux(t, c.Space(t))
		applyExample(t, tm.Space, "flux/operator.yaml")
		operator := &kustomization{t: t, space: tm.Space, name: "delegation-operator", source: harness.Root(t)}
		must(t, operator.reconcile())

		tm.requireJobsOutlive(func() { must(t, operator.prune(nil)) })
	})
}

// workAsTenant syncs with the example's roles, under the approver policy, while users make decisions beside Git.
func workAsTenant(tm *team) {
	account := "system:serviceaccount:flux-system:" + tm.Namespace
	tm.EnforceApproverPolicy()
	tm.Create(
		tm.Secret("token", map[string]string{"token": "secret"}),
		tm.ConfigMap("september", map[string]string{"bank.csv": harness.BankTable}),
	)
	tm.agents.commit(
		tm.RemoteAgent(tm.agent.URL).Bearer("token", "token").Build(),
		tm.RemoteAgent("http://127.0.0.1:9").Named("down").Build(),
	)

	asks := tm.Script("asks", "ask=Pay?").MessageID("m-asks").FileFrom("september", "bank.csv").
		With(dated).With(writtenBy(account)).Build()
	leapDay := tm.Schedule("0 0 29 2 *", asks)
	leapDay.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationSchedule"))
	tm.jobs.commit(leapDay)
	long := tm.newJob("long", "hold")
	waits := tm.Refinement("waits", "long", "Go on").MessageID("m-waits").With(dated).Build()

	tm.merge(asks, long, tm.newJob("patched", "hold"), tm.newJob("fails", "fail=1"), waits)
	tm.mergeReply("asks", "--author="+account)

	tm.AwaitPhase("patched", v1alpha1.PhaseWorking)
	tm.Kubectl("patch", "delegation", "patched", "--type=merge", `--patch={"spec":{"cancel":true}}`)
	tm.AwaitPhase("fails", v1alpha1.PhaseFailed)
	tm.Kubectl("delegation", "retry", "fails")
	tm.AwaitPhase("long", v1alpha1.PhaseWorking)
	long.Spec.Cancel = true
	tm.merge(long, tm.newJob("new", ""))

	tm.AwaitPhase("long", v1alpha1.PhaseCanceled)
	tm.AwaitPhase("patched", v1alpha1.PhaseCanceled)
	tm.AwaitReason("fails", v1alpha1.ReasonCompleted)
	tm.AwaitPhase("new", v1alpha1.PhaseCompleted)
	tm.requireOneTask("long", a2a.TaskStateCanceled)
	tm.requireOneTask("patched", a2a.TaskStateCanceled)
	tm.agent.RequireTasks("fails", "m-fails", "m-fails-retry-1")
	tm.agent.RequireReplies("Pay? yes")
}

// connectFlux applies the example for a new team, and waits until its roles are in force.
func connectFlux(t *testing.T, s *harness.Space) *team {
	t.Helper()
	tm := newTeam(t, s, "agents")
	applyExample(t, s, "flux/kustomizations.yaml", "finance", s.Namespace)
	for _, verb := range []string{"create remoteagents", "update delegations", "approve delegations"} {
		harness.Eventually(t, harness.Patience, "the right to "+verb, func(context.Context) (bool, string) {
			out, err := s.TryKubectl(strings.Fields("auth can-i " + verb + " --as=system:serviceaccount:flux-system:" + s.Namespace)...)
			return err == nil, out
		})
	}

	agents := &kustomization{t: t, space: s, name: s.Namespace + "-agents", source: tm.root}
	jobs := &kustomization{t: t, space: s, name: s.Namespace + "-delegations", source: tm.root}
	tm.sync = func() error { return errors.Join(jobs.reconcile(), agents.reconcile()) }
	return tm
}
