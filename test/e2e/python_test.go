// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// testPythonAgentGuide follows docs/guides/deploy-an-agent.md, except for the first two blocks. Those set up kind,
// and start the model on the user's machine, which the pods of another cluster may not reach.
func testPythonAgentGuide(in *installation) {
	const namespace = "shop"
	in.createGuideNamespace(namespace)
	in.deployScriptedModel(namespace)

	term := in.books.OpenTerminal(
		"examples/python-adk/deploy", "overlay",
		"$MODEL_URL", "http://model",
		"delegation-operator-system", in.system,
	)
	term.Paste(fmt.Sprintf("ln -s %q/examples .", harness.Root(in.t)))
	term.Paste(fmt.Sprintf("mkdir overlay; cp %q overlay/kustomization.yaml", in.render("python-adk.yaml", nil)))
	term.Paste("export KUBECONFIG=$PWD/.local/kubeconfig PATH=$PWD/bin:$PATH")
	term.Paste("kubectl config set-context --current --namespace " + namespace)

	term.Follow(harness.ReadGuide(in.t, harness.PythonAgentGuide)[2:]...)
	term.Follow(harness.ReadGuide(in.t, harness.CertificateGuide)...)

	var events map[string]int
	in.readJSON(in.callService("GET", namespace, "model", "orders/42"), &events)
	if events["refunded"] != 1 {
		in.t.Errorf("the shop counted %v, want one refund", events)
	}
}

func (in *installation) deployScriptedModel(namespace string) {
	in.kubectl("create", "configmap", "model", "--namespace", namespace, "--from-file=agent.py=../../examples/scripted_model.py")
	in.kubectl("apply", "--namespace", namespace, "--filename", in.render("scripted-model.yaml", nil))
	in.kubectl("wait", "pod/model", "--namespace", namespace, "--for=condition=Ready", "--timeout="+patience.String())
}
