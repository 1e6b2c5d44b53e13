// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2aclient"
)

const library = "github.com/delegation-dev/delegation-operator/pkg/idempotency"

// binDir holds the example's binary.
var binDir string

func TestMain(m *testing.M) {
	var err error
	binDir, err = os.MkdirTemp("", "example")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer func() { _ = os.RemoveAll(binDir) }()

	m.Run()
}

// buildExample uses the operator's versions of the dependencies, which are compiled already.
var buildExample = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-buildvcs=false", "-o", filepath.Join(binDir, "agent"), library+"/example").CombinedOutput()
})

// example is a running process of the library's example.
type example struct {
	url string
	cmd *exec.Cmd
}

// startExample runs the example in dir, and appends its output to the file log there.
func startExample(t *testing.T, dir string) *example {
	t.Helper()

	output, err := buildExample()
	if err != nil {
		t.Fatalf("build the example: %v\n%s", err, output)
	}

	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	defer func() { _ = log.Close() }()
	earlierStarts := len(searchLog(t, dir, "listening on"))

	agent := &example{cmd: exec.Command(filepath.Join(binDir, "agent"), "-listen=127.0.0.1:0", "-resume", "-resume-delay=10ms")}
	agent.cmd.Dir = dir
	agent.cmd.Stdout = log
	agent.cmd.Stderr = log
	must(t, agent.cmd.Start())
	t.Cleanup(func() {
		agent.kill()
		if t.Failed() {
			t.Logf("the agent's log:\n%s", readLog(t, dir))
		}
	})

	waitFor(t, "the agent's start", func() bool { return len(searchLog(t, dir, "listening on")) > earlierStarts })
	agent.url = searchLog(t, dir, "listening on")[earlierStarts]
	return agent
}

// kill ignores errors, because the process may have ended already.
func (e *example) kill() {
	_ = e.cmd.Process.Kill()
	_ = e.cmd.Wait()
}

func (e *example) newClient(t *testing.T) *a2aclient.Client {
	t.Helper()
	return newClient(t, fetchCard(t, e.url).SupportedInterfaces[0], "")
}

func readLog(t *testing.T, dir string) string {
	t.Helper()

	log, err := os.ReadFile(filepath.Join(dir, "log"))
	must(t, err)
	return string(log)
}

// searchLog returns the rest of each line that has the prefix.
func searchLog(t *testing.T, dir, prefix string) []string {
	t.Helper()

	var found []string
	for line := range strings.Lines(readLog(t, dir)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			found = append(found, strings.TrimSpace(rest))
		}
	}
	return found
}

func waitFor(t *testing.T, what string, isDone func() bool) {
	t.Helper()

	deadline := time.Now().Add(time.Minute)
	for !isDone() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
