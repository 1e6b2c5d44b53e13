// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/child"
)

// Process is a program that runs for one test, in its own process group. A failed test logs its output.
type Process struct {
	t       testing.TB
	name    string
	cmd     *exec.Cmd
	logFile *os.File
	ended   chan struct{}
}

// StartProcess runs a program until the test ends, or until it is stopped.
func StartProcess(t testing.TB, path string, args ...string) *Process {
	t.Helper()
	return startProcess(t, nil, path, args)
}

func startProcess(t testing.TB, env []string, path string, args []string) *Process {
	t.Helper()
	logFile, err := os.Create(filepath.Join(t.TempDir(), "output"))
	must(t, err)

	cmd := exec.Command(path, args...) //nolint:noctx // t.Context ends before the cleanups, which may need the process
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	// make test raises GOGC, but tests measure the memory that the programs take with the default.
	// If the tests themselves run in a pod, the proxy must not limit itself to that pod's namespace.
	cmd.Env = append(append(os.Environ(), "GOGC=", "KUBERNETES_SERVICE_HOST="), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	child.SignalWhenOrphaned(cmd.SysProcAttr, syscall.SIGKILL)
	must(t, cmd.Start())

	p := &Process{t: t, name: filepath.Base(path), cmd: cmd, logFile: logFile, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // ExitCode has the result
		close(p.ended)
	}()

	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("output of %s %q:\n%s", p.name, args, p.Output())
		}
		must(t, logFile.Close())
	})
	return p
}

// startServer runs a program with --address-file, and waits until it has written its URL there.
func startServer(t testing.TB, path string, args ...string) (p *Process, url string) {
	t.Helper()
	addressFile := filepath.Join(t.TempDir(), "address")
	p = StartProcess(t, path, slices.Concat(args, []string{"--address-file", addressFile})...)

	Eventually(t, Patience, p.name+" to listen", func(context.Context) (bool, string) {
		if !p.Running() {
			t.Fatalf("%s ended before it listened", p.name)
		}
		text, err := os.ReadFile(addressFile)
		url = strings.TrimSpace(string(text))
		return url != "", fmt.Sprint(err)
	})
	return p, url
}

// FreeAddress returns a loopback address for a server that starts later.
func FreeAddress(t testing.TB) string {
	address, err := child.FreeAddress(t.Context())
	must(t, err)
	return address
}

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// ExitCode returns the exit code of a process that has ended.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Output returns what the process has written so far.
func (p *Process) Output() string {
	output, err := os.ReadFile(p.logFile.Name())
	must(p.t, err)
	return string(output)
}

// Kill sends SIGKILL and waits until the process has ended.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	p.AwaitEnd(Patience)
}

// Stop sends SIGTERM, waits until the process has ended, and requires exit code 0.
func (p *Process) Stop() {
	p.t.Helper()
	p.Signal(syscall.SIGTERM)
	p.AwaitEnd(45 * time.Second) // the manager may take 30 s
	if !p.Running() && p.ExitCode() != 0 {
		p.t.Errorf("%s after SIGTERM: %v", p.name, p.cmd.ProcessState)
	}
}

// Signal signals the process group, unless the process has ended: its id may have been reused.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	if !p.Running() {
		return
	}

	if err := syscall.Kill(-p.cmd.Process.Pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		p.t.Errorf("sending %v to %s: %v", s, p.name, err)
	}
}

// AwaitEnd waits until the process has ended.
func (p *Process) AwaitEnd(limit time.Duration) {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(limit):
		p.t.Errorf("%s did not end within %s", p.name, limit)
	}
}

// AwaitOutput waits until the process has written a text.
func (p *Process) AwaitOutput(text string) {
	p.t.Helper()
	Eventually(p.t, Patience, p.name+" to write "+text, func(context.Context) (bool, string) {
		return strings.Contains(p.Output(), text), "other lines"
	})
}

// Pause is PausePID for the process.
func (p *Process) Pause() { PausePID(p.t, p.cmd.Process.Pid) }

// PausePID sends SIGSTOP and waits until every thread has stopped; kill(2) returns earlier. It needs Linux.
func PausePID(t testing.TB, pid int) {
	must(t, syscall.Kill(pid, syscall.SIGSTOP))

	Eventually(t, Patience, fmt.Sprintf("process %d to stop", pid), func(context.Context) (bool, string) {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, thread := range threads {
			if stat, _ := os.ReadFile(thread); !strings.Contains(string(stat), ") T ") {
				return false, string(stat)
			}
		}
		return len(threads) > 0, "no threads in /proc"
	})
}

// Resume continues a paused process.
func (p *Process) Resume() { p.Signal(syscall.SIGCONT) }

// PeakMemory returns the peak resident set size in bytes. It needs Linux.
func (p *Process) PeakMemory() int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	must(p.t, err)

	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, err = fmt.Sscan(value, &kib)
	must(p.t, err)
	return kib << 10
}
