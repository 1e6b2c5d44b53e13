// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// Delegations survive an upgrade, a downgrade and an uninstall, and nothing is sent again. The CRDs only move forward.
func TestLifecycleOfARelease(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	previous := previousChart(t)

	// The previous version completes one Delegation, and leaves another unsent.
	cluster.helm("install", release, previous, "--create-namespace", "-f", "testdata/values-previous.yaml")
	manager := s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("before").MessageID("m-before").Build())
	before := s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	if err := createSuspended(t.Context(), s, "held"); err == nil {
		t.Fatal("the CRD of the previous chart knows spec.suspend, so its upgrade shows nothing")
	}
	manager.Stop()
	s.Create(s.Reconciliation("between").MessageID("m-between").Build())

	// The upgrade adds the field, and the new manager continues the work.
	cluster.helm("upgrade", release, chart(t), "-f", "testdata/values-previous.yaml")
	harness.Eventually(t, harness.Patience, "the upgraded CRD to be in force", func(ctx context.Context) (bool, string) {
		err := createSuspended(ctx, s, "held")
		return err == nil, fmt.Sprint(err)
	})
	manager = s.StartDeployment(harness.OperatorNamespace, deployment)
	s.AwaitPhase("between", v1alpha1.PhaseCompleted)
	s.AwaitReason("held", v1alpha1.ReasonSuspended)
	expectSameOutcome(t, before, s.Get("before"))
	agent.Require("m-before", 1, 1)
	agent.Require("m-between", 1, 1)
	manager.Stop()

	// A downgrade keeps the field. The second run reads the version label that the first one wrote.
	for range 2 {
		cluster.helm("upgrade", release, previous, "--reset-then-reuse-values")

		const suspendType = "jsonpath={.spec.versions[0].schema.openAPIV3Schema.properties.spec.properties.suspend.type}"
		assert.Contains(t, "the output", s.Kubectl("get", "crd", "delegations.a2a.delegation.dev", "-o", suspendType), "boolean")
	}

	// An uninstall keeps the CRDs and their objects.
	cluster.uninstall(s, crdsStay)
	if got := s.Get("before").UID; got != before.UID {
		t.Errorf("after helm uninstall the Delegation has the UID %s, want %s", got, before.UID)
	}

	// A new release adopts the CRDs, and can remove them.
	cluster.helm("install", release, chart(t), "-f", "testdata/values-previous.yaml", "--set=crds.keep=false")
	s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Kubectl("delete", "delegationschedules", "--all")
	s.Kubectl("delete", "delegations,remoteagents", "--all")
	cluster.uninstall(s, crdsAreDeleted)
}

// Without a manager, a namespace with Delegations stays Terminating. The notes of the chart have the command that ends it.
func TestNamespaceIsDeletedWithoutManager(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	s := cluster.Space(t)
	notes := cluster.helm("install", release, chart(t), "--create-namespace")

	agent := s.RemoteAgent("https://agent.example.com").Build()
	agent.Finalizers = []string{v1alpha1.InUseFinalizer}
	delegation := s.Reconciliation("sent").Build()
	delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	s.Create(agent, delegation)
	s.Kubectl("patch", "delegation", "sent", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Completed"}}`)

	cluster.helm("uninstall", release, "--wait")
	s.Kubectl("delete", "namespace", s.Namespace, "--wait=false")
	harness.Eventually(t, harness.Patience, "the namespace to wait for finalizers", func(context.Context) (bool, string) {
		status := s.Kubectl("get", "namespace", s.Namespace, "-o", "jsonpath={.status.conditions}")
		return strings.Contains(status, v1alpha1.DeliveryFinalizer), status
	})

	command := regexp.MustCompile(`kubectl delegation remove-finalizers .*`).FindString(notes)
	if !strings.Contains(string(readChartFile(t, "../../docs/install.md")), command) {
		t.Errorf("docs/install.md lacks the command of the notes: %s", command)
	}
	cluster.runAndConfirm(strings.ReplaceAll(command, "NAMESPACE", s.Namespace))

	s.AwaitGone(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}})
}

// runAndConfirm runs a shell command with kubectl and the plugin in its PATH, and answers its prompt with yes.
func (p *controlPlane) runAndConfirm(command string) {
	t := p.t
	t.Helper()

	plugins := filepath.Dir(testenv.Binary(t, "kubectl-delegation"))
	shell := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", command)
	shell.Stdin = strings.NewReader("y\n")
	shell.Env = append(os.Environ(), "PATH="+plugins+":"+testenv.Assets(t)+":"+os.Getenv("PATH"), "KUBECONFIG="+p.kubeconfig)

	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", command, err, out)
	}
}

// createSuspended fails if the CRD lacks spec.suspend.
func createSuspended(ctx context.Context, s *harness.Space, name string) error {
	d := s.Reconciliation(name).Build()
	d.Spec.Suspend = true
	return s.Client.Create(ctx, d, client.FieldValidation(metav1.FieldValidationStrict))
}

func expectSameOutcome(t *testing.T, before, after *v1alpha1.Delegation) {
	t.Helper()

	if after.UID != before.UID {
		t.Errorf("the UID is %s, want %s", after.UID, before.UID)
	}
	if after.Status.TaskID != before.Status.TaskID {
		t.Errorf("the task is %s, want %s", after.Status.TaskID, before.Status.TaskID)
	}
	if after.Status.Phase != before.Status.Phase {
		t.Errorf("the phase is %s, want %s", after.Status.Phase, before.Status.Phase)
	}
}

// previousChart returns a copy of the chart with an earlier version, and with a CRD that lacks spec.suspend.
func previousChart(t *testing.T) string {
	t.Helper()

	dir := filepath.Join(t.TempDir(), "delegation-operator")
	must(t, os.CopyFS(dir, os.DirFS(chart(t))))
	removeSuspendField(t, filepath.Join(dir, "files", "crds", "a2a.delegation.dev_delegations.yaml"))

	metadata := regexp.MustCompile(`(?m)^(version|appVersion): .*`).ReplaceAllString(string(readChartFile(t, "Chart.yaml")), "$1: 0.0.1")
	must(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte(metadata), 0o600))
	return dir
}

func removeSuspendField(t *testing.T, crdFile string) {
	t.Helper()

	text, err := os.ReadFile(crdFile)
	must(t, err)
	crd := &unstructured.Unstructured{}
	must(t, yaml.Unmarshal(text, &crd.Object))

	versions, _, _ := unstructured.NestedSlice(crd.Object, "spec", "versions")
	for _, version := range versions {
		unstructured.RemoveNestedField(version.(map[string]any), "schema", "openAPIV3Schema", "properties", "spec", "properties", "suspend")
	}
	must(t, unstructured.SetNestedSlice(crd.Object, versions, "spec", "versions"))

	text, err = yaml.Marshal(crd.Object)
	must(t, err)
	must(t, os.WriteFile(crdFile, text, 0o600))
}

// What uninstall expects of the CRDs.
const (
	crdsStay       = true
	crdsAreDeleted = false
)

// uninstall removes the release, and requires that nothing of it is left, except the CRDs if they should stay.
func (p *controlPlane) uninstall(s *harness.Space, wantCRDs bool) {
	p.t.Helper()

	objects := decode(p.t, p.helm("get", "manifest", release))
	p.helm("uninstall", release, "--wait")

	for _, object := range objects {
		shouldStay := wantCRDs && object.GetKind() == "CustomResourceDefinition"
		if !shouldStay {
			s.AwaitGone(object)
			continue
		}

		if err := s.Client.Get(p.t.Context(), client.ObjectKeyFromObject(object), object); err != nil {
			p.t.Errorf("reading the CRD %s: %v; want it to stay", object.GetName(), err)
		}
	}

	// The label also finds what isn't in the manifest, such as the dependents of a Deployment, which are deleted later.
	const kinds = "all,serviceaccounts,roles,rolebindings,clusterroles,clusterrolebindings,secrets,configmaps," +
		"networkpolicies,poddisruptionbudgets"
	harness.Eventually(p.t, harness.Patience, "nothing to be left", func(context.Context) (bool, string) {
		left := s.Kubectl("get", kinds, "--all-namespaces", "-l", "app.kubernetes.io/instance="+release, "-o", "name")
		return !strings.Contains(left, "/"), left
	})
}
