// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestUndeployCancelsOpenTasksAndLeavesNothing(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	s := cluster.Space(t)

	cluster.runMake("deploy", "IMG=registry.example.com/delegation-operator:dev")
	s.Kubectl("wait", "crd", "--all", "--for=condition=Established")
	s.StartDeployment(harness.OperatorNamespace, deployment, "--egress-allow=127.0.0.0/8")

	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("open", "hold").Build())
	s.AwaitPhase("open", v1alpha1.PhaseWorking)

	cluster.runMake("undeploy")

	tasks := agent.Tasks("open")
	if len(tasks) != 1 || string(tasks[0].State) != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the agent has the tasks %+v; want one that is canceled", tasks)
	}
	assert.Omits(t, "the output", s.Kubectl("get", "crd,clusterroles,validatingadmissionpolicies,namespaces", "-o", "name"), "delegation")
}

func (p *controlPlane) runMake(args ...string) {
	t := p.t
	t.Helper()

	cmd := exec.CommandContext(t.Context(), "make", append(args, "KUBECTL="+filepath.Join(testenv.Assets(t), "kubectl"))...)
	cmd.Dir = harness.Root(t)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+p.kubeconfig)

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("make %s: %v\n%s", args, err, out)
	}
}
