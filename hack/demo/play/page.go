// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package play

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/hack/cluster/controlplane"
)

const pageName = "ui"

var pageAddress = regexp.MustCompile(`(?m)^http://\S+\n`)

// RestartPage starts the page of a running demo again and prints its new address.
func RestartPage(ctx context.Context, o Options) error {
	d, err := prepare(o)
	if err != nil {
		return err
	}
	if err := d.alive(); err != nil {
		return fmt.Errorf("the demo isn't running; run make demo: %w", err)
	}
	return d.startPage(ctx)
}

func (d *demo) plugin() string { return filepath.Join(d.Root, "bin", "kubectl-delegation") }

// leaveQuestion delegates work whose approval is left to the user. It doesn't wait: the page shows the question when
// it comes.
func (d *demo) leaveQuestion(ctx context.Context) error {
	args := []string{"create", "your-turn", "--agent", "finance", "--text", "Reconcile September 2026 again",
		"--from-configmap", "september/ledger.csv", "--from-configmap", "september/bank.csv"}
	d.show(append([]string{"kubectl", "delegation"}, args...)...)
	cmd := exec.CommandContext(ctx, d.plugin(), append(args, "--kubeconfig", d.Cluster.Kubeconfig)...)
	cmd.Stdout, cmd.Stderr = d.Out, d.Out
	return cmd.Run()
}

func (d *demo) startPage(ctx context.Context) error {
	if err := controlplane.StopProgram(d.programs(), pageName); err != nil {
		return err
	}
	log := filepath.Join(d.StateDir, pageName+".log")
	if err := os.RemoveAll(log); err != nil { // it has the previous address
		return err
	}
	page := controlplane.Program{
		Name: pageName, Path: d.plugin(), Args: []string{"ui", "--kubeconfig", d.Cluster.Kubeconfig},
	}
	if err := controlplane.StartProgram(d.programs(), page); err != nil {
		return err
	}
	var address []byte
	err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, startTimeout, true, func(context.Context) (bool, error) {
		output, err := os.ReadFile(log)
		if address = pageAddress.Find(output); err != nil || address != nil {
			return true, err
		}
		return false, controlplane.CheckProgram(d.programs(), pageName)
	})
	if err != nil {
		return fmt.Errorf("waiting for the page's address: %w", err)
	}
	d.printf("\nReply to the agent in your browser. The address works once; make demo-ui prints a new one.\n\n  %s",
		address)
	return nil
}
