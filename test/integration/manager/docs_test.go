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
// The subtests run in order.
func TestDemo(t *testing.T) {
	t.Parallel()
	var output bytes.Buffer
	demo := demoOptions(t, io.MultiWriter(&output, t.Output()))
	t.Cleanup(func() { _ = play.Down(context.WithoutCancel(t.Context()), demo) }) // in case the test fails early

	playDemoAndAddSchedule(t, demo)
	playDemoAndAddSchedule(t, demo)

	t.Run("shows the recovery and the false claim each time", func(t *testing.T) {
		for _, want := range []string{
			"sent the same message again",
			"296 of 299 ledger entries matched",
			"SENT TWICE, and the work was DONE ONCE",
			"reports success: Invoice 1042 is paid.",
			"CLAIMED the work, and the job is RED",
		} {
			if n := strings.Count(output.String(), want); n != 2 {
				t.Errorf("two demos showed %q %d times; want 2", want, n)
			}
		}
	})

	t.Run("supports the commands of the README", func(t *testing.T) {
		dir := t.TempDir()

		out := runInDemoShell(t, demo, dir, readmeCommandsAfterDemo(t)+" >report.md")

		report, err := os.ReadFile(filepath.Join(dir, "report.md"))
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if len(report) == 0 {
			t.Errorf("the last command printed nothing; want the report of the revision:\n%s", out)
		}
	})

	t.Run("offers an approval in the web UI, also after a restart", func(t *testing.T) {
		awaitApprovalForm(t, output.String())

		if err := play.RestartUI(t.Context(), demo); err != nil {
			t.Fatal(err)
		}

		awaitApprovalForm(t, output.String())
	})

	t.Run("leaves no process or directory behind", func(t *testing.T) {
		pids := runningDemoPrograms(t, demo)

		if err := play.Down(t.Context(), demo); err != nil {
			t.Fatal(err)
		}

		for program, pid := range pids {
			if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
				t.Errorf("signaling %s returned %v; want the process to be gone", program, err)
			}
		}
		for _, dir := range []string{demo.StateDir, demo.Cluster.StateDir} {
			if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("stat of %s returned %v; want the directory to be gone", dir, err)
			}
		}
	})
}

func demoOptions(t *testing.T, out io.Writer) play.Options {
	t.Helper()
	// Fail early if the programs aren't built.
	testenv.Binary(t, "manager")
	testenv.Binary(t, "finance-agent")

	dir := t.TempDir()
	return play.Options{
		Root:     harness.Root(t),
		StateDir: filepath.Join(dir, "demo"),
		Out:      out,
		Cluster: controlplane.Options{
			StateDir:       filepath.Join(dir, "cluster"),
			Kubeconfig:     filepath.Join(dir, "cluster", "kubeconfig"),
			Assets:         testenv.Assets(t),
			ExitWithCaller: true,
			UnsafeNoFsync:  true,
		},
	}
}

// playDemoAndAddSchedule plays the demo, and then adds a schedule as a user might. The next demo must delete it, or its
// runs would reach the new agent.
func playDemoAndAddSchedule(t *testing.T, demo play.Options) {
	t.Helper()
	if err := play.Up(t.Context(), demo); err != nil {
		t.Fatalf("playing the demo: %v", err)
	}

	schedules := runInDemoShell(t, demo, t.TempDir(), "kubectl get delegationschedules -o name")
	if strings.Contains(schedules, "/reconcile-monthly\n") {
		t.Errorf("the demo kept an earlier schedule:\n%s", schedules)
	}

	runInDemoShell(t, demo, demo.Root, "kubectl apply -f config/samples/schedule.yaml")
}

// readmeCommandsAfterDemo returns the commands that README.md suggests after the demo.
func readmeCommandsAfterDemo(t *testing.T) string {
	t.Helper()
	const firstCommand = "\nkubectl delegation create mine "
	_, rest, foundStart := strings.Cut(readRepositoryFile(t, "README.md"), firstCommand)
	commands, _, foundEnd := strings.Cut(rest, "\n```\n")
	if !foundStart || !foundEnd {
		t.Fatal("README.md has no commands for after the demo")
	}

	// Without a terminal, create --wait doesn't ask the agent's question. It exits with code 3.
	const waitAndApprove = "--wait || test $? = 3\nkubectl delegation reply mine approve --wait\n"
	return strings.Replace(firstCommand+commands, "--wait\n", waitAndApprove, 1)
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
		address = response.Request.URL.String() // where the redirects led

		page, _ := io.ReadAll(response.Body)
		return bytes.Contains(page, []byte(`value="approve"`)), string(page)
	})
}

// runInDemoShell runs commands with the environment that the demo tells its user to set.
func runInDemoShell(t *testing.T, demo play.Options, dir, commands string) string {
	t.Helper()
	path := strings.Join([]string{filepath.Join(demo.Root, "bin"), demo.Cluster.Assets, os.Getenv("PATH")}, ":")
	shell := exec.CommandContext(t.Context(), "bash", "-exc", commands)
	shell.Dir = dir
	shell.Env = append(os.Environ(), "KUBECONFIG="+demo.Cluster.Kubeconfig, "PATH="+path)

	out, err := shell.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// runningDemoPrograms returns the process id of each program that the demo starts.
func runningDemoPrograms(t *testing.T, demo play.Options) map[string]int {
	t.Helper()
	programs := demo.Cluster
	programs.StateDir = demo.StateDir

	pids := map[string]int{}
	for _, name := range []string{"ui", "manager", "finance-agent"} {
		pids[name] = programs.PID(name)
		if pids[name] == 0 {
			t.Fatalf("%s isn't running", name)
		}
	}
	return pids
}
