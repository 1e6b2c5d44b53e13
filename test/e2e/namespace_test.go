// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/hack/cluster/controlplane"
	"github.com/delegation-dev/delegation-operator/test/harness"
	"github.com/delegation-dev/delegation-operator/test/testenv"
)

// ownCluster starts a control plane for one test. Unlike the shared one, it has a kube-controller-manager.
func ownCluster(t *testing.T) *harness.Cluster {
	t.Helper()
	dir := t.TempDir()
	o := controlplane.Options{StateDir: dir, Assets: testenv.AssetsWithControllers(t), Kubeconfig: filepath.Join(dir, "kubeconfig"), ExitWithCaller: true, UnsafeNoFsync: true, Out: t.Output()}
	t.Cleanup(func() { _ = controlplane.Down(context.WithoutCancel(t.Context()), o) })
	if err := controlplane.Up(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.BuildConfigFromFlags("", o.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return harness.NewCluster(config)
}

// A cluster-wide manager notices when a namespace's labels begin or cease to match allowedNamespaces.
func TestNamespaceLabelsGrantAndRevokeAccess(t *testing.T) {
	t.Parallel()
	c := ownCluster(t)
	owner, tenant := c.Space(t), c.Space(t)
	agent := harness.StartAgent(t)
	owner.StartManager("--namespaces", "")
	owner.Create(owner.RemoteAgent(agent.URL).OpenTo(map[string]string{"team": "books"}).Build())
	tenant.Create(tenant.Reconciliation("d").AgentIn(owner.Namespace, harness.AgentName).Build())
	tenant.AwaitReason("d", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
	tenant.Kubectl("label", "namespace", tenant.Namespace, "team=books")
	tenant.AwaitPhase("d", v1alpha1.PhaseCompleted)
	tenant.Create(tenant.Reconciliation("held").AgentIn(owner.Namespace, harness.AgentName).With(func(spec *v1alpha1.DelegationSpec) { spec.Suspend = true }).Build())
	tenant.AwaitReason("held", v1alpha1.ReasonSuspended)
	tenant.Kubectl("label", "namespace", tenant.Namespace, "team-")
	tenant.AwaitReason("held", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
}

// Deleting a namespace cancels its tasks, although the RemoteAgent and its Secret are deleted too.
func TestNamespaceDeletion(t *testing.T) {
	t.Parallel()
	s := ownCluster(t).Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	s.StartManager()
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}}
	s.Delete(ns)
	// The namespace controller retries with its own backoff.
	s.AwaitGoneWithin(time.Minute, ns)
	agent.Token = "right"
	if state := agent.TaskState(d.Status.TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s; want it canceled", state)
	}
}
