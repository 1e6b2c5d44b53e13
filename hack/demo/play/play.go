// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package play is the script of make demo. It checks what it tells the viewer.
package play

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

// The programs of the demo.
const (
	manager = "manager"
	agent   = "finance-agent"
	page    = "ui"
)

// The Delegations in config/samples, and the label that groups the samples.
const (
	first        = "reconcile-2026-09"
	approval     = "approve-2026-09"
	lateQuestion = "late-question-2026-09"
	revision     = "revise-2026-09"

	selectExample = "--selector=example"
)

// Options say where the demo plays.
type Options struct {
	// Root is the root of the repository.
	Root string
	// StateDir holds logs, pid files and the patched samples.
	StateDir string
	// Cluster is the control plane. The demo starts it if necessary.
	Cluster controlplane.Options
	// Out receives what the viewer sees.
	Out io.Writer
}

// Up plays the demo and leaves everything running. It replaces an earlier demo.
func Up(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 5*time.Minute, errors.New("the demo took longer than 5 minutes"))
	defer cancel()
	d := newDemo(ctx, o)

	d.printf("Starting a control plane, the operator, and a finance agent that will lose its first response.\n")
	d.check(controlplane.Up(ctx, d.Cluster))
	d.query("apply", "--server-side", "-k", filepath.Join(d.Root, "hack/demo/install"))
	d.query("wait", "crd", "--for=condition=Established", "--timeout=30s",
		"delegations.a2a.delegation.dev", "remoteagents.a2a.delegation.dev", "delegationschedules.a2a.delegation.dev")
	d.check(d.programs.Stop(ctx, page, manager, agent))
	d.startManager()
	d.deleteEarlierDemo()
	agentURL := d.startAgent("--lose-responses=1", "--delay=3s")
	samples := d.patchSamples(agentURL)

	d.printTitle("1. A job, with the messageId m-71: reconcile September 2026")
	d.query("apply", "-f", samples, selectExample+"=month-end")
	d.awaitPhase(v1alpha1.PhaseInputRequired, first)
	d.conclude(d.get(first).Status.RecoveredBy == v1alpha1.RecoveredByReplay,
		"The agent's response was lost, so the operator sent the same message again.")

	d.printTitle("2. The agent asks, and a person replies with the manifest m-72")
	d.printf("%s\n", screen.Line(d.get(first).Status.Question, lineWidth))
	d.applyTemplate("config/samples/" + approval + ".yaml")
	d.awaitPhase(v1alpha1.PhaseCompleted, approval, first)
	d.printf("Approved. The agent finishes: %s\n", screen.Line(d.get(first).Status.StateMessage, lineWidth-30))

	d.printTitle("3. A late reply, m-90, and a revision")
	d.applyTemplate("config/samples/mistakes/" + lateQuestion + ".yaml")
	d.awaitPhase(v1alpha1.PhaseRejected, lateQuestion)
	d.query("apply", "-f", samples)
	d.awaitPhase(v1alpha1.PhaseCompleted, revision)
	d.printf("The operator refuses m-90, because the task has ended. The revision is a new task.\n")

	d.printTitle("4. What the agent counted")
	d.showLedger(agentURL)

	d.query("delegation", "create", "your-turn", "--agent", "finance", "--text", "Reconcile September 2026 again",
		"--from-configmap", "september/ledger.csv", "--from-configmap", "september/bank.csv")
	d.printTitle("Everything still runs, until make demo-down. Look around:")
	d.printf(lookAround, d.Cluster.Kubeconfig, d.Cluster.Assets, first)
	d.startPage()
	return d.err()
}

// lineWidth is how much of an agent's text the demo shows.
const lineWidth = 110

const lookAround = `  export KUBECONFIG=$PWD/%s PATH=$PWD/bin:$PWD/%s:$PATH
  kubectl delegation tree %s
`

// RestartUI restarts the web page of a running demo and prints its new address.
func RestartUI(ctx context.Context, o Options) error {
	d := newDemo(ctx, o)
	if d.programs.PID(manager) == 0 || d.programs.PID(agent) == 0 {
		return errors.New("the demo isn't running; run make demo")
	}
	d.check(d.programs.Stop(ctx, page))
	d.startPage()
	return d.err()
}

// Down stops what Up started and removes its files.
func Down(ctx context.Context, o Options) error {
	d := newDemo(ctx, o)
	if err := d.programs.Stop(ctx, page, manager, agent); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(d.StateDir), controlplane.Down(ctx, d.Cluster))
}

// startManager runs the manager as its ServiceAccount. It impersonates that account, since a token would expire.
func (d *demo) startManager() {
	config, err := clientcmd.Load(d.query("config", "view", "--raw", "--flatten"))
	if d.check(err); d.err() != nil {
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
	return d.awaitURL(agent, addressFile)
}

func (d *demo) startPage() {
	if d.err() != nil {
		return
	}
	plugin := filepath.Join(d.Root, "bin/kubectl-delegation")
	d.check(d.programs.Start(page, plugin, "ui", "--kubeconfig", d.Cluster.Kubeconfig))
	d.printf("Another job waits for your approval. This address works once; make demo-ui prints a new one:\n  %s\n",
		d.awaitURL(page, filepath.Join(d.StateDir, page+".log")))
}

// deleteEarlierDemo deletes what an earlier demo and its user delegated. The operator wants to cancel the tasks
// first, but their agent has ended, so a temporary agent takes its place.
func (d *demo) deleteEarlierDemo() {
	if len(d.query("get", "delegations", selectExample, "--output=name")) == 0 {
		return
	}
	d.printf("cleaning up after an earlier demo; if that fails, run make demo-down\n")
	d.query("patch", "remoteagent", "finance", "--type=merge", "--patch", `{"spec":{"cardURL":"`+d.startAgent()+`"}}`)
	// In this order: a schedule would create more Delegations, and deleting a Delegation needs its RemoteAgent.
	d.query("delete", "delegationschedules", "--all", "--timeout=60s")
	d.query("delete", "delegations", "--all", "--timeout=60s")
	d.query("delete", "remoteagents", selectExample, "--timeout=60s")
	d.check(d.programs.Stop(d.ctx, agent))
}

// patchSamples writes the samples with the agent's URL into one file, and returns its path.
func (d *demo) patchSamples(agentURL string) string {
	samples := d.query("kustomize", filepath.Join(d.Root, "config/samples"))
	samples = bytes.ReplaceAll(samples, []byte("http://finance-agent.default.svc"), []byte(agentURL))
	path := filepath.Join(d.StateDir, "samples.yaml")
	d.check(os.WriteFile(path, samples, 0o600))
	return path
}

// showLedger prints how many tasks the agent created for each message, and compares them with the Delegations.
func (d *demo) showLedger(agentURL string) {
	var records []struct {
		MessageID string
		Received  int
		TaskIDs   []string
	}
	d.check(json.Unmarshal(d.query("get", "--server", agentURL, "--raw", "/admin/ledger"), &records))
	job, reply, revised := d.get(first), d.get(approval), d.get(revision)
	names := map[string]string{
		job.Spec.MessageID: "job m-71", reply.Spec.MessageID: "reply m-72", revised.Spec.MessageID: "revision",
	}
	d.printf("%-14s TIMES RECEIVED   NEW TASKS\n", "MESSAGE")
	tasks, copies := map[string]string{}, map[string]int{}
	for _, record := range records {
		d.printf("%-14s %-16d %d\n", names[record.MessageID], record.Received, len(record.TaskIDs))
		copies[record.MessageID] += record.Received
		tasks[record.MessageID] += strings.Join(record.TaskIDs, " ")
	}
	want := map[string]string{
		job.Spec.MessageID: job.Status.TaskID, reply.Spec.MessageID: "", revised.Spec.MessageID: revised.Status.TaskID,
	}
	d.conclude(maps.Equal(tasks, want) && copies[job.Spec.MessageID] == 2,
		"\n    >>> m-71 was SENT TWICE, and the work was DONE ONCE. <<<")
}
