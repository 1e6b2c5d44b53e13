// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package play

import (
	"bytes"
	"os"
	"path/filepath"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

// setUp starts the control plane and the operator, and removes what an earlier demo left behind.
func (d *demo) setUp() {
	d.check(controlplane.Up(d.ctx, d.Cluster))

	d.kubectl("apply", "--server-side", "-k", filepath.Join(d.Root, "hack/demo/install"))
	d.kubectl("wait", "crd", "--for=condition=Established", "--timeout=30s",
		"delegations.a2a.delegation.dev", "remoteagents.a2a.delegation.dev", "delegationschedules.a2a.delegation.dev",
		"delegationreceipts.a2a.delegation.dev")

	d.check(d.programs.Stop(d.ctx, webUI, manager, agent))
	d.startManager()
	d.deleteEarlierDemo()
}

// startManager runs the manager as its ServiceAccount. It impersonates that account, since a token would expire.
func (d *demo) startManager() {
	config, err := clientcmd.Load(d.kubectl("config", "view", "--raw", "--flatten"))
	d.check(err)
	if d.err() != nil {
		return
	}

	for _, user := range config.AuthInfos {
		user.Impersonate = "system:serviceaccount:delegation-operator-system:delegation-operator-controller-manager"
	}
	kubeconfig := filepath.Join(d.StateDir, manager+".kubeconfig")
	d.check(clientcmd.WriteToFile(*config, kubeconfig))

	d.start(manager, "--kubeconfig="+kubeconfig, "--health-probe-bind-address=0", "--egress-allow=127.0.0.0/8")
}

// startAgent starts the agent on a free port and returns its URL.
func (d *demo) startAgent(flags ...string) string {
	addressFile := filepath.Join(d.StateDir, agent+".url")
	d.check(os.RemoveAll(addressFile))

	d.start(agent, append(flags, "--address-file="+addressFile)...)

	return d.waitForURL(agent, addressFile)
}

func (d *demo) startUI() {
	if d.err() != nil {
		return
	}

	plugin := filepath.Join(d.Root, "bin/kubectl-delegation")
	d.check(d.programs.Start(webUI, plugin, "ui", "--kubeconfig", d.Cluster.Kubeconfig))
	url := d.waitForURL(webUI, filepath.Join(d.StateDir, webUI+".log"))

	d.printf("Another job waits for your approval. This address works once; make demo-ui prints a new one:\n  %s\n", url)
}

// deleteEarlierDemo deletes what an earlier demo and its user delegated. The operator has to cancel the tasks
// first, but their agent has exited, so a temporary agent takes its place.
func (d *demo) deleteEarlierDemo() {
	if len(d.kubectl("get", "delegations", selectExample, "--output=name")) == 0 {
		return
	}
	d.printf("cleaning up after an earlier demo; if that fails, run make demo-down\n")

	agentURL := d.startAgent()
	d.kubectl("patch", "remoteagent", "finance", "--type=merge", "--patch", `{"spec":{"cardURL":"`+agentURL+`"}}`)

	// Order matters: a schedule would create more Delegations, and deleting a Delegation needs its RemoteAgent.
	d.kubectl("delete", "delegationschedules", "--all", "--timeout=60s")
	d.kubectl("delete", "delegations", "--all", "--timeout=60s")
	d.kubectl("delete", "remoteagents", selectExample, "--timeout=60s")

	// The samples have fixed messageIds, which the receipts would keep from being sent again.
	d.kubectl("delete", "delegationreceipts", "--all", "--timeout=60s")

	d.check(d.programs.Stop(d.ctx, agent))
}

// patchSamples writes the samples with the agent's URL into one file, and returns its path.
func (d *demo) patchSamples(agentURL string) string {
	samples := d.kubectl("kustomize", filepath.Join(d.Root, "config/samples"))
	samples = bytes.ReplaceAll(samples, []byte("http://finance-agent.default.svc"), []byte(agentURL))

	path := filepath.Join(d.StateDir, "samples.yaml")
	d.check(os.WriteFile(path, samples, 0o600))

	return path
}
