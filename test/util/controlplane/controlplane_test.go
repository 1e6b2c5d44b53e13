// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestStopSparesAProcessThatReusesThePID(t *testing.T) {
	o := testOptions(t)
	must(t, o.Start(etcd, "sleep", "600"))
	must(t, os.WriteFile(o.path("stale.pid"), fmt.Appendln(nil, o.PID(etcd)), 0o600))

	must(t, o.Stop(t.Context(), "stale"))

	if pid := o.PID("stale"); pid != 0 {
		t.Errorf("PID of a stale pid file = %d, want 0", pid)
	}
	if o.PID(etcd) == 0 {
		t.Error("Stop killed the process that reuses the pid")
	}
}

func TestFailedUpExplainsWhyAndLeavesNoProcess(t *testing.T) {
	tests := map[string]struct {
		apiServerScript string
		wantError       string
	}{
		"names the command that installs a missing kube-apiserver": {
			wantError: "make control-plane",
		},
		"shows the end of the log of a kube-apiserver that exits": {
			apiServerScript: "#!/bin/sh\necho 'flag provided but not defined' >&2\nexit 2\n",
			wantError:       "flag provided but not defined",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			o := testOptions(t)
			realEtcd := filepath.Join(o.Assets, etcd)
			o.Assets = t.TempDir()
			must(t, os.Symlink(realEtcd, filepath.Join(o.Assets, etcd)))
			if tc.apiServerScript != "" {
				must(t, os.WriteFile(filepath.Join(o.Assets, apiServer), []byte(tc.apiServerScript), 0o700))
			}

			err := Up(t.Context(), o)

			if err == nil || !strings.Contains(err.Error(), tc.wantError) {
				t.Errorf("Up() = %v, want an error with %q", err, tc.wantError)
			}
			if o.PID(etcd) != 0 {
				t.Error("etcd is still running")
			}
		})
	}
}

// The subtests share a control plane, because it is slow to start. The last one removes it.
func TestRunningControlPlane(t *testing.T) {
	o := testOptions(t)
	o.UnsafeNoFsync = false
	must(t, Up(t.Context(), o))

	t.Run("a second Up leaves the API server running", func(t *testing.T) {
		before := o.PID(apiServer)

		must(t, Up(t.Context(), o))

		if after := o.PID(apiServer); after != before {
			t.Errorf("the API server has the pid %d, want %d", after, before)
		}
	})

	t.Run("Up keeps the data after a crash, even if another process has taken the port", func(t *testing.T) {
		kubectl(t, o, "create", "namespace", "kept")
		must(t, o.Stop(t.Context(), apiServer))
		occupyAPIServerPort(t, o)

		must(t, Up(t.Context(), o))

		kubectl(t, o, "get", "namespace", "kept")
	})

	t.Run("Down ends the API server and removes all files", func(t *testing.T) {
		pid := o.PID(apiServer)

		must(t, Down(t.Context(), o))

		waitForExit(t, pid)
		if left, _ := os.ReadDir(filepath.Dir(o.StateDir)); len(left) > 0 {
			t.Errorf("Down left %v, want no files", left)
		}
	})
}

func waitForExit(t *testing.T, pid int) {
	t.Helper()
	hasEnded := func(context.Context) (bool, error) { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH), nil }
	if err := wait.PollUntilContextTimeout(t.Context(), pollInterval, time.Minute, true, hasEnded); err != nil {
		t.Fatalf("process %d is still running: %v", pid, err)
	}
}

// testOptions returns the options of a control plane that is removed when the test ends.
func testOptions(t *testing.T) Options {
	t.Helper()
	dir := t.TempDir()
	o := Options{
		StateDir:       filepath.Join(dir, "cluster"),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		Assets:         testenv.Assets(t),
		UnsafeNoFsync:  true,
		ExitWithCaller: true,
		Out:            t.Output(),
	}
	t.Cleanup(func() { must(t, Down(context.Background(), o)) })
	return o
}

func occupyAPIServerPort(t *testing.T, o Options) {
	t.Helper()
	ports, err := o.ensurePorts(t.Context())
	must(t, err)

	listener, err := net.Listen("tcp", "127.0.0.1:"+ports[apiServerPortIndex])
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() { _ = http.Serve(listener, http.NotFoundHandler()) }()
}

func kubectl(t *testing.T, o Options, args ...string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(o.Assets, "kubectl"), append(args, "--kubeconfig", o.Kubeconfig)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kubectl %q: %v: %s", args, err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
