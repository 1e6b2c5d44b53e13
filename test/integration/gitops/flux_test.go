// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	ssautils "github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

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
			"rename with Orphan first": renameWithOrphanFirst,
			"rename": func(tm *team) {
				renameAndFollowAdvice(tm)
				tm.requireOneTask("running", a2a.TaskStateWorking) // Flux creates the new object before it deletes the old one
			},
			"tenant": workAsTenant,
			"ttl":    refuseTimeToLive,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				situation(connectFlux(t, c.Space(t)))
			})
		}
	})
	t.Run("uninstall", func(t *testing.T) {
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
	tm.agents.commit(tm.RemoteAgent(tm.agent.URL).Bearer("token", "token").Build(), tm.RemoteAgent("http://127.0.0.1:9").Named("down").Build())
	asks := tm.Script("asks", "ask=Pay?").MessageID("m-asks").FileFrom("september", "bank.csv").With(writtenBy(account)).Build()
	leapDay := tm.Schedule("0 0 29 2 *", asks)
	leapDay.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationSchedule"))
	tm.jobs.commit(leapDay)
	long := tm.newJob("long", "hold")
	waits := tm.Refinement("waits", "long", "Go on").MessageID("m-waits").Build()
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

func refuseTimeToLive(tm *team) {
	d := tm.newJob("pay", "")
	d.Spec.TTLSecondsAfterFinished = new(int32(1))
	tm.jobs.commit(d)
	if err := tm.sync(); !strings.Contains(fmt.Sprint(err), "spec.output.ttlSecondsAfterFinished") {
		tm.t.Errorf("the sync ended with %v; want a refusal that names the remedy", err)
	}
	d.Spec.TTLSecondsAfterFinished, d.Spec.Output.TTLSecondsAfterFinished = nil, new(int32(1))
	tm.merge(d)
	tm.Await("pay", "to lose its results", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Artifacts) > 0 && d.Status.Artifacts[0].Expired
	})
	tm.merge()
	tm.requireOneTask("pay", a2a.TaskStateCompleted)
}

// connectFlux applies the example for a new team, and waits until its roles are in force.
func connectFlux(t *testing.T, s *harness.Space) *team {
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

// kustomization does what Flux's kustomize-controller does for a Kustomization, with the library and the options of
// that controller.
type kustomization struct {
	t     *testing.T
	space *harness.Space
	name  string
	// source is the checkout of the GitRepository.
	source string

	manager   *ssa.ResourceManager
	inventory []*unstructured.Unstructured
}

type kustomizationSpec struct {
	Path, TargetNamespace, ServiceAccountName string
	CommonMetadata                            struct{ Labels, Annotations map[string]string }
	Prune                                     bool
}

func (k *kustomization) reconcile() error {
	var spec kustomizationSpec
	must(k.t, yaml.Unmarshal([]byte(k.space.Kubectl("get", "kustomization", k.name, "--namespace=flux-system", "-o=jsonpath={.spec}")), &spec))
	k.connect(spec.ServiceAccountName)
	objects := k.build(spec)
	k.manager.SetOwnerLabels(objects, k.name, "flux-system")
	ssautils.SetCommonMetadata(objects, spec.CommonMetadata.Labels, spec.CommonMetadata.Annotations)
	options := ssa.DefaultApplyOptions()
	options.Cleanup = ssa.ApplyCleanupOptions{
		FieldManagers: []ssa.FieldManager{
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
		},
		Exclusions: map[string]string{fluxGroup + "/ssa": "merge"},
	}
	if _, err := k.manager.ApplyAllStaged(k.t.Context(), objects, options); err != nil || !spec.Prune {
		return err
	}
	return k.prune(objects)
}

// prune deletes the objects of the last reconciliation that aren't among the current ones.
func (k *kustomization) prune(current []*unstructured.Unstructured) error {
	stale := slices.DeleteFunc(k.inventory, func(old *unstructured.Unstructured) bool {
		return slices.ContainsFunc(current, func(o *unstructured.Unstructured) bool {
			return ssautils.FmtUnstructured(o) == ssautils.FmtUnstructured(old)
		})
	})
	k.inventory = current
	_, err := k.manager.DeleteAll(k.t.Context(), stale, ssa.DeleteOptions{
		PropagationPolicy: metav1.DeletePropagationBackground,
		Inclusions:        k.manager.GetOwnerLabels(k.name, "flux-system"),
		Exclusions:        map[string]string{fluxGroup + "/prune": "disabled"},
	})
	return err
}

// connect acts as a ServiceAccount, or as an administrator if the name is empty.
func (k *kustomization) connect(serviceAccount string) {
	config, err := clientcmd.BuildConfigFromFlags("", k.space.Kubeconfig())
	must(k.t, err)
	if config.QPS = -1; serviceAccount != "" {
		config.Impersonate.UserName = "system:serviceaccount:flux-system:" + serviceAccount
	}
	c, err := client.New(config, client.Options{})
	must(k.t, err)
	poller := polling.NewStatusPoller(c, c.RESTMapper(), polling.Options{})
	k.manager = ssa.NewResourceManager(c, poller, ssa.Owner{Field: "kustomize-controller", Group: fluxGroup})
}

// build returns the objects of a directory, which may have a kustomization.yaml.
func (k *kustomization) build(spec kustomizationSpec) []*unstructured.Unstructured {
	dir := filepath.Join(k.source, spec.Path)
	if _, err := os.Stat(filepath.Join(dir, "kustomization.yaml")); err == nil {
		return documents(k.t, k.space.Kubectl("kustomize", dir))
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	must(k.t, err)
	var objects []*unstructured.Unstructured
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(k.t, err)
		objects = append(objects, documents(k.t, string(text))...)
	}
	for _, o := range objects {
		o.SetNamespace(spec.TargetNamespace)
	}
	return objects
}
