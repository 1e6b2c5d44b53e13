// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestUndeployCancelsOpenTasksAndLeavesNothing(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	runMake := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "make", append(args, "KUBECTL="+filepath.Join(testenv.Assets(t), "kubectl"))...)
		cmd.Dir, cmd.Env = harness.Root(t), append(os.Environ(), "KUBECONFIG="+p.kubeconfig)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("make %s: %v\n%s", args, err, out)
		}
	}
	runMake("deploy", "IMG=registry.example.com/delegation-operator:dev")
	s.Kubectl("wait", "crd", "--all", "--for=condition=Established")
	s.StartDeployment(harness.OperatorNamespace, deployment, "--egress-allow=127.0.0.0/8")
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("open", "hold").Build())
	s.AwaitPhase("open", v1alpha1.PhaseWorking)

	runMake("undeploy")
	if tasks := agent.Tasks("open"); len(tasks) != 1 || string(tasks[0].State) != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the agent has the tasks %+v; want one that is canceled", tasks)
	}
	left := s.Kubectl("get", "crd,clusterroles,validatingadmissionpolicies,namespaces", "-o", "name")
	if strings.Contains(left, "delegation") {
		t.Errorf("something is left:\n%s", left)
	}
}
