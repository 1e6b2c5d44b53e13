// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func testSidecarRollout(in *installation) {
	in.requireDrain("rollout", func(*corev1.Pod) { in.restartSidecarSample() })
}

// Unlike a rollout, an eviction creates the next pod immediately.
func testSidecarEviction(in *installation) {
	in.requireDrain("eviction", func(pod *corev1.Pod) {
		must(in.t, in.books.Client.SubResource("eviction").Create(in.t.Context(), pod, &policyv1.Eviction{}))
	})
}

func testIdleSidecar(in *installation) {
	// The results of earlier steps may still hold the current pod.
	in.restartSidecarSample()
	in.awaitRollouts(in.books.Namespace)
	pod := &in.listPods(in.books.Namespace)[0]

	in.restartSidecarSample()

	in.requireStopped(pod, 10*time.Second)
	in.awaitRollouts(in.books.Namespace)
}

// testSidecarGuide follows docs/guides/deploy-an-agent.md. It replaces only the image and the namespaces.
func testSidecarGuide(in *installation) {
	term := in.books.OpenTerminal("delegation-operator-system", in.system)
	in.setImageVariables(term)
	term.Paste(fmt.Sprintf("ln -s %q/examples .", harness.Root(in.t)))
	in.createGuideNamespace(term.Namespace)

	term.Follow(harness.ReadGuide(in.t, harness.SidecarGuide)...)
	term.Follow(harness.ReadGuide(in.t, harness.CertificateGuide)...)

	term.Script(`bin/kubectl-delegation create hello -n accounting --agent finance --text Hello
		kubectl wait -n accounting delegation/hello --for=condition=Delivered --timeout=2m`)
}

// requireDrain stops the sample's pod during a send. The task outlasts the send, and exists only in that pod's memory.
func (in *installation) requireDrain(name string, stop func(*corev1.Pod)) {
	books := in.books
	running := name + "-running"
	arriving := name + "-arriving"
	pod := &in.listPods(books.Namespace)[0]
	books.Create(books.Reconciliation(running).Agent("sidecar").Build())
	task := in.awaitTask(books.Namespace, running)

	stop(pod)
	in.awaitTerminating(pod)
	books.Await(running, "the response", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	books.Create(books.Reconciliation(arriving).Agent("sidecar").Build())

	books.AwaitReason(arriving, v1alpha1.ReasonAgentBusy, "agent restarting")
	d := books.AwaitPhase(running, v1alpha1.PhaseCompleted)
	if d.Status.TaskID != task {
		in.t.Errorf("the Delegation has the task %s, want %s, which the old pod started", d.Status.TaskID, task)
	}
	in.requireStopped(pod, 30*time.Second)

	// The ledger is in memory too, so it has only the tasks of the new pod.
	in.awaitRollouts(books.Namespace)
	in.requireOneTask(books.Namespace, arriving)
	if repeated := in.listTasks(books.Namespace, d); len(repeated) > 0 {
		in.t.Errorf("the new pod started the tasks %q, want none", repeated)
	}
}

func (in *installation) restartSidecarSample() {
	in.t.Helper()
	in.kubectl("rollout", "restart", "deployment/finance", "--namespace", in.books.Namespace)
}

func (in *installation) requireStopped(pod *corev1.Pod, limit time.Duration) {
	in.t.Helper()

	start := time.Now()
	in.books.AwaitGoneWithin(limit, pod)
	in.t.Logf("the pod was gone after %s", time.Since(start))
}
