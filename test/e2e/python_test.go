// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// shopNamespace has the ADK example and its scripted model.
const shopNamespace = "shop"

// testPythonAgentGuide deploys the ADK example, and then tests what its guide promises.
func testPythonAgentGuide(in *installation) {
	in.createGuideNamespace(shopNamespace)
	in.deployScriptedModel()

	in.followPythonAgentGuide()

	in.requireOrderEvent("42", "refunded", 1)
	if containers := in.findClerk().Spec.Containers; len(containers) != 1 {
		in.t.Errorf("the pod has %d containers, want only the agent", len(containers))
	}

	in.t.Run("rollout finishes the open step and repeats none", func(t *testing.T) { testPythonAgentRollout(in.during(t)) })
	in.t.Run("pod that is still starting stops promptly", func(t *testing.T) { testStartingPythonAgent(in.during(t)) })
	in.t.Run("neighbor is refused", func(t *testing.T) { testPythonAgentRefusesNeighbor(in.during(t)) })
}

// followPythonAgentGuide follows docs/guides/deploy-an-agent.md, except for the first two blocks. Those set up kind,
// and start the model on the user's machine, which the pods of another cluster may not reach.
func (in *installation) followPythonAgentGuide() {
	term := in.books.OpenTerminal("examples/python-adk/deploy", "overlay", "$MODEL_URL", "http://model")
	term.Paste(fmt.Sprintf("ln -s %q/examples .", harness.Root(in.t)))
	term.Paste(fmt.Sprintf("mkdir overlay; cp %q overlay/kustomization.yaml", in.render("python-adk.yaml", nil)))
	term.Paste("export KUBECONFIG=$PWD/.local/kubeconfig PATH=$PWD/bin:$PATH")
	term.Paste("kubectl config set-context --current --namespace " + shopNamespace)

	term.Follow(harness.ReadGuide(in.t, harness.PythonAgentGuide)[2:]...)
}

// The model holds its response until the test releases the order, so the old pod has an open step.
func testPythonAgentRollout(in *installation) {
	shop := in.books.In(in.t)
	shop.Namespace = shopNamespace
	pod := in.findClerk()
	shop.Create(shop.Message("running", "Ship order 43 when released").Agent("clerk").Build())
	in.await("the call of the model", func() (bool, string) { return in.readOrder("43")["asked"] > 0, "no call" })

	in.kubectl("rollout", "restart", "deployment/clerk", "--namespace", shopNamespace)
	in.awaitDrain(pod)
	shop.Create(shop.Message("arriving", "Ship order 44").Agent("clerk").Build())
	shop.AwaitReason("arriving", v1alpha1.ReasonAgentBusy)
	must(in.t, in.callService("POST", shopNamespace, "model", "orders/43/released").Do(in.t.Context()).Error())

	in.requireStopped(pod, 30*time.Second)
	in.kubectl("wait", "delegation/running", "delegation/arriving", "--namespace", shopNamespace,
		"--for=condition=Succeeded", "--timeout="+patience.String())
	for _, order := range []string{"43", "44"} {
		in.requireOrderEvent(order, "asked", 1)
		in.requireOrderEvent(order, "shipped", 1)
	}
}

// The agent handles SIGTERM only once it has loaded its framework. A pod that missed the signal would delay the next
// one by the whole grace period.
func testStartingPythonAgent(in *installation) {
	old := in.findClerk()
	in.kubectl("delete", "pod", old.Name, "--namespace", shopNamespace)
	in.await("the next pod to start", func() (bool, string) {
		phase := in.findClerk().Status.Phase
		return phase == corev1.PodRunning, string(phase)
	})
	starting := in.findClerk()

	in.kubectl("delete", "pod", starting.Name, "--namespace", shopNamespace, "--wait=false")

	in.requireStopped(starting, 30*time.Second)
	in.awaitRollouts(shopNamespace)
}

func testPythonAgentRefusesNeighbor(in *installation) {
	neighbor := in.createNamespace()

	for name, agent := range neighborAgents(neighbor, "http://clerk."+shopNamespace+".svc") {
		neighbor.Create(agent.Named(name).Build(), neighbor.Message(name, "Ship order 45").Agent(name).Build())

		neighbor.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, namespaceNotServed)
		neighbor.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed, namespaceNotServed)
	}

	in.requireOrderEvent("45", "asked", 0)
}

func (in *installation) deployScriptedModel() {
	in.kubectl("create", "configmap", "model", "--namespace", shopNamespace, "--from-file=agent.py=../../examples/scripted_model.py")
	in.kubectl("apply", "--namespace", shopNamespace, "--filename", in.render("scripted-model.yaml", nil))
	in.kubectl("wait", "pod/model", "--namespace", shopNamespace, "--for=condition=Ready", "--timeout="+patience.String())
}

// findClerk waits for a pod of the agent that isn't terminating.
func (in *installation) findClerk() (clerk *corev1.Pod) {
	in.t.Helper()
	in.await("a pod of the agent", func() (bool, string) {
		for _, pod := range in.listPods(shopNamespace) {
			if pod.Labels["app.kubernetes.io/name"] == "clerk" && pod.DeletionTimestamp == nil {
				clerk = &pod
			}
		}
		return clerk != nil, "none"
	})
	return clerk
}

// awaitDrain waits until the agent has received SIGTERM, which follows the deletion of its pod with a delay.
func (in *installation) awaitDrain(pod *corev1.Pod) {
	in.t.Helper()
	in.await("the agent to begin its shutdown", func() (bool, string) {
		log := in.kubectl("logs", pod.Name, "--namespace", pod.Namespace, "--tail=50")
		return strings.Contains(log, "Finishing the open steps"), log
	})
}

// readOrder returns how often the model and the shop have counted each event of an order.
func (in *installation) readOrder(order string) (events map[string]int) {
	in.t.Helper()
	in.readJSON(in.callService("GET", shopNamespace, "model", "orders/"+order), &events)
	return events
}

func (in *installation) requireOrderEvent(order, event string, want int) {
	in.t.Helper()
	if events := in.readOrder(order); events[event] != want {
		in.t.Errorf("order %s has the events %v, want %q %d times", order, events, event, want)
	}
}
