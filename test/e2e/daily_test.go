// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// TestDailyWork pastes the commands of docs/daily-work.md into one shell, and looks for the output that the page shows.
// Of the demo the page needs only the control plane and the operator.
func TestDailyWork(t *testing.T) {
	t.Parallel()
	content, err := os.ReadFile("../../docs/daily-work.md")
	if err != nil {
		t.Fatal(err)
	}
	s := ownCluster(t).Space(t)
	s.StartManager("--namespaces", "")
	finance, audit := harness.FreeAddress(t), harness.FreeAddress(t)
	page := strings.NewReplacer("127.0.0.1:8101", finance, "127.0.0.1:8102", audit, "127.0.0.1:8103", harness.FreeAddress(t)).
		Replace(string(content))
	paste := startShell(t)
	paste(fmt.Sprintf("ln -s %q/{bin,config} .; mkdir .local; cp %q .local/kubeconfig", harness.Root(t), s.Kubeconfig()))

	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```(?:\n```text\n(.*?)```)?").FindAllStringSubmatch(page, -1)
	for _, block := range blocks[:len(blocks)-1] {
		output := paste(block[1])
		for line := range strings.Lines(block[2]) {
			pattern := strings.ReplaceAll(strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +"), "…", ".*")
			if !regexp.MustCompile(`(?m)^ *` + pattern).MatchString(output) {
				t.Errorf("the output lacks %q", line)
			}
		}
	}

	// Before the last block stops the agents, ask them what they did.
	listTasks := func(address string) string {
		return paste(`curl -sS --noproxy '*' http://` + address + `/a2a -H 'Authorization: Bearer s3cret' -H 'A2A-Version: 1.0' ` +
			`--json '{"jsonrpc":"2.0","id":1,"method":"ListTasks","params":{"pageSize":100,"historyLength":0}}' | grep -o 'TASK_STATE_[A-Z_]*'`)
	}
	if n := strings.Count(listTasks(audit), "\n"); n != 60 {
		t.Errorf("audit has %d tasks; want 60: 2 probes, the review, the event, 50 jobs, 5 retries and the closing", n)
	}
	if states := listTasks(finance); strings.Contains(states, string(v1alpha1.TaskStateInputRequired)) {
		t.Errorf("the cleanup left open tasks:\n%s", states)
	}
	paste(blocks[len(blocks)-1][1] + "wait")
}

// startShell returns a function that runs commands in one Bash and returns their output. A failed command ends the test.
func startShell(t *testing.T) func(commands string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail")
	shell.Dir = t.TempDir()
	shell.Env = append(os.Environ(), "TMPDIR="+shell.Dir, "KUBECACHEDIR="+filepath.Join(shell.Dir, "cache"))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	stdin, _ := shell.StdinPipe()
	stdout, _ := shell.StdoutPipe()
	shell.Stderr = shell.Stdout
	t.Cleanup(cancel)
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = shell.Cancel(), shell.Wait() })
	lines := bufio.NewScanner(stdout)
	return func(commands string) string {
		t.Helper()
		const end = "end-of-block"
		_, _ = fmt.Fprintf(stdin, "%s\necho %s\n", commands, end)
		output := ""
		for start := time.Now(); lines.Scan(); output += lines.Text() + "\n" {
			if lines.Text() == end {
				t.Logf("%s\nprinted in %s:\n%s", commands, time.Since(start), output)
				return output
			}
		}
		t.Fatalf("%s\nfailed:\n%s", commands, output)
		return ""
	}
}
