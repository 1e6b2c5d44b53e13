// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package play is the script of make demo. It verifies the claims that it prints.
package play

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

// The programs that the demo runs.
const (
	manager = "manager"
	agent   = "finance-agent"
	webUI   = "ui"
)

// The Delegations in config/samples, and the label that groups the samples.
const (
	firstJob     = "reconcile-2026-09"
	approval     = "approve-2026-09"
	lateQuestion = "late-question-2026-09"
	revision     = "revise-2026-09"

	selectExample = "--selector=example"
)

// falseClaim is the job that the agent only claims to have done.
const falseClaim = "pay-invoice-1042"

// lineWidth is how much of an agent's text the demo shows.
const lineWidth = 110

const lookAround = `  export KUBECONFIG=$PWD/%s PATH=$PWD/bin:$PWD/%s:$PATH
  kubectl delegation describe %s
`

// Options configures the demo.
type Options struct {
	// Root is the root of the repository.
	Root string
	// StateDir holds logs, pid files and the patched samples.
	StateDir string
	// Cluster is the control plane. The demo starts it if necessary.
	Cluster controlplane.Options
	// Out receives the demo's output.
	Out io.Writer
}

// Up runs the demo and leaves everything running. It replaces an earlier demo.
func Up(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 5*time.Minute, errors.New("the demo took longer than 5 minutes"))
	defer cancel()

	d := newDemo(ctx, o)
	d.printf("Starting a control plane, the operator, and a finance agent that will lose its first response.\n")
	d.setUp()
	agentURL := d.startAgent("--lose-responses=1", "--claim-payments", "--delay=3s")
	samples := d.patchSamples(agentURL)

	d.showLostResponse(samples)
	d.showApproval()
	d.showRevision(samples)
	d.showAgentCounts(agentURL)
	d.showFalseClaim()
	d.showNextSteps()

	return d.err()
}

// RestartUI restarts the web UI of a running demo and prints its new address.
func RestartUI(ctx context.Context, o Options) error {
	d := newDemo(ctx, o)
	if d.programs.PID(manager) == 0 || d.programs.PID(agent) == 0 {
		return errors.New("the demo isn't running; run make demo")
	}

	d.check(d.programs.Stop(ctx, webUI))
	d.startUI()

	return d.err()
}

// Down stops what Up started and removes its files.
func Down(ctx context.Context, o Options) error {
	d := newDemo(ctx, o)
	if err := d.programs.Stop(ctx, webUI, manager, agent); err != nil {
		return err
	}

	return errors.Join(os.RemoveAll(d.StateDir), controlplane.Down(ctx, d.Cluster))
}

func (d *demo) showLostResponse(samples string) {
	d.printTitle("1. A job, with the messageId m-71: reconcile September 2026")

	d.kubectl("apply", "-f", samples, selectExample+"=month-end")
	d.waitForPhase(v1alpha1.PhaseInputRequired, firstJob)

	replayed := d.delegation(firstJob).Status.RecoveredBy == v1alpha1.RecoveredByReplay
	d.printVerified(replayed, "The agent's response was lost, so the operator sent the same message again.")
}

func (d *demo) showApproval() {
	d.printTitle("2. The agent asks, and a user replies with the manifest m-72")
	d.printf("%s\n", screen.Line(d.delegation(firstJob).Status.Question, lineWidth))

	d.runSampleCommands("config/samples/" + approval + ".yaml")
	d.waitForPhase(v1alpha1.PhaseCompleted, approval, firstJob)

	d.printf("Approved. The agent finishes: %s\n", screen.Line(d.delegation(firstJob).Status.StateMessage, lineWidth-30))
}

func (d *demo) showRevision(samples string) {
	d.printTitle("3. A late reply, m-90, and a revision")

	d.runSampleCommands("config/samples/mistakes/" + lateQuestion + ".yaml")
	d.waitForPhase(v1alpha1.PhaseRejected, lateQuestion)

	d.kubectl("apply", "-f", samples)
	d.waitForPhase(v1alpha1.PhaseCompleted, revision)

	d.printf("The task has ended, so the operator doesn't send m-90: %s is Rejected.\n", lateQuestion)
	d.printf("The revision is a new task, and completes.\n")
}

// showAgentCounts prints how many tasks the agent created for each message, and compares them with the Delegations.
func (d *demo) showAgentCounts(agentURL string) {
	d.printTitle("4. What the agent counted")

	job := d.delegation(firstJob)
	reply := d.delegation(approval)
	revised := d.delegation(revision)
	labels := map[string]string{
		job.Spec.MessageID:     "job m-71",
		reply.Spec.MessageID:   "reply m-72",
		revised.Spec.MessageID: "revision",
	}

	records := d.agentRecords(agentURL)
	tasks := map[string]string{}
	received := map[string]int{}

	d.printf("%-14s TIMES RECEIVED   NEW TASKS\n", "MESSAGE")
	for _, record := range records {
		d.printf("%-14s %-16d %d\n", labels[record.MessageID], record.Received, len(record.TaskIDs))
		received[record.MessageID] += record.Received
		tasks[record.MessageID] += strings.Join(record.TaskIDs, " ")
	}

	sentTwice := received[job.Spec.MessageID] == 2
	doneOnce := maps.Equal(tasks, map[string]string{
		job.Spec.MessageID:     job.Status.TaskID,
		reply.Spec.MessageID:   "",
		revised.Spec.MessageID: revised.Status.TaskID,
	})
	d.printVerified(sentTwice && doneOnce, "\n    >>> m-71 was SENT TWICE, and the work was DONE ONCE. <<<")
}

// agentRecord is what the agent counted for one messageId.
type agentRecord struct {
	MessageID string
	Received  int
	TaskIDs   []string
}

func (d *demo) agentRecords(agentURL string) []agentRecord {
	output := d.kubectl("get", "--server", agentURL, "--raw", "/admin/ledger")

	var records []agentRecord
	d.check(json.Unmarshal(output, &records))

	return records
}

// showFalseClaim sends the job of README.md, which expects evidence that the agent can't give.
func (d *demo) showFalseClaim() {
	d.printTitle("5. A job that expects evidence: pay invoice 1042, with the tool pay")

	d.kubectl("delegation", "create", falseClaim, "--agent", "finance", "--text", "Pay invoice 1042",
		"--expect-tool", `pay={"invoice": "1042", "state": "paid"}`)
	d.waitForPhase(v1alpha1.PhaseFailed, falseClaim)

	status := d.delegation(falseClaim).Status
	d.printf("The agent reports success: %s\n", screen.Line(status.StateMessage, lineWidth-30))
	d.printVerified(len(status.Tools) == 0, "But it has called no tool, so "+falseClaim+" is Failed.")

	caught := status.Reason() == v1alpha1.ReasonExpectationNotMet
	d.printVerified(caught, "\n    >>> The agent CLAIMED the work, and the job is RED. <<<")
}

// showNextSteps leaves a job for the user to approve in the web UI.
func (d *demo) showNextSteps() {
	d.kubectl("delegation", "create", "your-turn", "--agent", "finance", "--text", "Reconcile September 2026 again",
		"--from-configmap", "september/ledger.csv", "--from-configmap", "september/bank.csv")

	d.printTitle("Everything still runs, until make demo-down. Look around:")
	d.printf(lookAround, d.Cluster.Kubeconfig, d.Cluster.Assets, firstJob)
	d.startUI()
}
