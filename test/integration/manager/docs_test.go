// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/delegation-dev/delegation-operator/hack/demo/play"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// TestDemo plays the demo twice on its own control plane, and stops it. The demo checks its own statements.
func TestDemo(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	// Fail early if the programs aren't built.
	testenv.Binary(t, "manager")
	testenv.Binary(t, "finance-agent")
	dir := t.TempDir()
	var shown bytes.Buffer
	o := play.Options{
		Root: harness.Root(t), StateDir: filepath.Join(dir, "demo"), Out: io.MultiWriter(&shown, t.Output()),
		Cluster: controlplane.Options{
			StateDir: filepath.Join(dir, "cluster"), Kubeconfig: filepath.Join(dir, "cluster", "kubeconfig"),
			Assets: testenv.Assets(t), ExitWithCaller: true, UnsafeNoFsync: true,
		},
	}
	t.Cleanup(func() { _ = play.Down(context.WithoutCancel(t.Context()), o) }) // in case the test fails early
	for _, which := range []string{"first", "second"} {
		if err := play.Up(t.Context(), o); err != nil {
			t.Fatalf("the %s demo: %v", which, err)
		}
		// The next demo must delete a user's schedule, or its runs would reach the new agent.
		sample := filepath.Join(o.Root, "config", "samples", "schedule.yaml")
		out := inShell(t, o, t.TempDir(), "kubectl get delegationschedules -o name; kubectl apply -f "+sample)
		if strings.Contains(out, "/reconcile-monthly\n") {
			t.Errorf("the %s demo kept an earlier schedule:\n%s", which, out)
		}
	}
	for _, want := range []string{
		"sent the same message again",
		"296 of 299 ledger entries matched",
		"SENT TWICE, and the work was DONE ONCE",
	} {
		if n := strings.Count(shown.String(), want); n != 2 {
			t.Errorf("two demos showed %q %d times", want, n)
		}
	}
	runReadmeCommands(t, o)
	awaitApprovalForm(t, shown.String())
	if err := play.RestartUI(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	awaitApprovalForm(t, shown.String())
	pids := []int{pid(t, o, "ui"), pid(t, o, "manager"), pid(t, o, "finance-agent")}
	if err := play.Down(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d is still there: %v", pid, err)
		}
	}
	for _, dir := range []string{o.StateDir, o.Cluster.StateDir} {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", dir, err)
		}
	}
}

// awaitApprovalForm opens the address that the output ends with.
func awaitApprovalForm(t *testing.T, output string) {
	t.Helper()
	words := strings.Fields(output)
	address := words[len(words)-1]
	harness.Eventually(t, harness.Patience, "the web UI to offer the approval", func(context.Context) (bool, string) {
		response, err := http.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = response.Body.Close() }()
		address = response.Request.URL.String()
		page, _ := io.ReadAll(response.Body)
		return bytes.Contains(page, []byte(`value="approve"`)), string(page)
	})
}

// runReadmeCommands runs the commands that README.md has for after the demo.
func runReadmeCommands(t *testing.T, o play.Options) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(o.Root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	const begins, ends = "\nkubectl delegation create mine ", "\n```\n"
	_, rest, found := strings.Cut(string(text), begins)
	commands, _, ended := strings.Cut(rest, ends)
	if !found || !ended {
		t.Fatal("README.md has no commands for after the demo")
	}
	// Without a terminal, create --wait doesn't ask the agent's question. It exits with code 3.
	const approve = "--wait || test $? = 3\nkubectl delegation reply mine approve --wait\n"
	dir := t.TempDir()
	out := inShell(t, o, dir, strings.Replace(begins+commands, "--wait\n", approve, 1)+" >report.md")
	if report, err := os.ReadFile(filepath.Join(dir, "report.md")); err != nil || len(report) == 0 {
		t.Errorf("the report of the revision: %v\n%s", err, out)
	}
}

// inShell runs commands with the environment that the demo tells its user to set.
func inShell(t *testing.T, o play.Options, dir, commands string) string {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash", "-exc", commands)
	shell.Dir = dir
	shell.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(o.Cluster.StateDir, "kubeconfig"),
		"PATH="+strings.Join([]string{filepath.Join(o.Root, "bin"), o.Cluster.Assets, os.Getenv("PATH")}, ":"))
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// pid returns the process id of a running program.
func pid(t *testing.T, o play.Options, name string) int {
	t.Helper()
	programs := o.Cluster
	programs.StateDir = o.StateDir
	pid := programs.PID(name)
	if pid == 0 {
		t.Fatalf("%s isn't running", name)
	}
	return pid
}
