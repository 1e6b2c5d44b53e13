// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/test/util/child"
)

const pollInterval = 50 * time.Millisecond

// Start runs a program in the background, with NAME.log and NAME.pid in the state directory. It must not be running.
//
// The program inherits a lock on its pid file, which the kernel releases when the program ends. So a stale pid file
// is recognized, and a process that reuses the pid never gets a signal.
func (o Options) Start(name, path string, args ...string) error {
	pidFile, err := o.lockFile(name + ".pid")
	if err != nil {
		return err
	}
	defer func() { _ = pidFile.Close() }()

	output, err := os.Create(o.path(name + ".log"))
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }()

	cmd := exec.Command(path, args...) //nolint:noctx // the program outlives its caller
	cmd.Stdin = pidFile
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C in the terminal doesn't reach it
	if o.ExitWithCaller {
		child.SignalWhenOrphaned(cmd.SysProcAttr, syscall.SIGKILL)
	}

	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }()

	return os.WriteFile(pidFile.Name(), fmt.Appendln(nil, cmd.Process.Pid), 0o600)
}

// PID returns the process id of a program, or 0 if it isn't running.
func (o Options) PID(name string) (pid int) {
	pidFile, err := os.Open(o.path(name + ".pid"))
	if err != nil {
		return 0
	}
	defer func() { _ = pidFile.Close() }()

	err = syscall.Flock(int(pidFile.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		_, _ = fmt.Fscan(pidFile, &pid)
	}
	return pid
}

// Await waits up to two minutes until the first of the programs is ready. It fails early if any of them ends.
func (o Options) Await(ctx context.Context, isReady func(context.Context) bool, names ...string) error {
	failed := names[0]
	err := wait.PollUntilContextTimeout(ctx, pollInterval, 2*time.Minute, true, func(ctx context.Context) (bool, error) {
		for _, name := range names {
			if o.PID(name) == 0 {
				failed = name
				return false, errors.New("it has ended")
			}
		}
		return isReady(ctx), nil
	})
	if err != nil {
		path := o.path(failed + ".log")
		output, _ := os.ReadFile(path)
		return fmt.Errorf("waiting for %s: %w\nend of %s:\n%s", failed, err, path, output[max(0, len(output)-4000):])
	}
	return nil
}

// Stop kills the programs that are running, and waits until they have ended. All of them tolerate a crash.
func (o Options) Stop(ctx context.Context, names ...string) error {
	for _, name := range names {
		pid := o.PID(name)
		if pid == 0 {
			continue
		}

		o.printf("stopping %s", name)
		killErr := syscall.Kill(pid, syscall.SIGKILL)

		hasEnded := func(context.Context) (bool, error) { return o.PID(name) == 0, nil }
		if err := wait.PollUntilContextTimeout(ctx, pollInterval, 30*time.Second, true, hasEnded); err != nil {
			return fmt.Errorf("stopping %s (pid %d): %w", name, pid, errors.Join(killErr, err))
		}
	}
	return nil
}

// lockFile opens a file in the state directory and waits for an exclusive lock, which lasts until the file is closed.
func (o Options) lockFile(name string) (*os.File, error) {
	if err := os.MkdirAll(o.StateDir, 0o700); err != nil {
		return nil, err
	}

	file, err := os.OpenFile(o.path(name), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	return file, syscall.Flock(int(file.Fd()), syscall.LOCK_EX)
}
