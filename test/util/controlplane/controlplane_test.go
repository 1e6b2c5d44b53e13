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

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testOptions(t *testing.T) Options {
	dir := t.TempDir()
	o := Options{
		StateDir: filepath.Join(dir, "cluster"), Kubeconfig: filepath.Join(dir, "kubeconfig"), Assets: testenv.Assets(t),
		UnsafeNoFsync: true, ExitWithCaller: true, Out: t.Output(),
	}
	t.Cleanup(func() { must(t, Down(context.Background(), o)) })
	return o
}

func TestStopSparesAProcessThatReusesThePID(t *testing.T) {
	o := testOptions(t)
	must(t, o.Start(etcd, "sleep", "600"))
	must(t, os.WriteFile(o.path("stale.pid"), fmt.Appendln(nil, o.PID(etcd)), 0o600))
	must(t, o.Stop(t.Context(), "stale"))
	if o.PID("stale") != 0 || o.PID(etcd) == 0 {
		t.Error("a stale pid file was taken for a running program")
	}
}

func TestFailedUpExplainsWhyAndLeavesNoProcess(t *testing.T) {
	o := testOptions(t)
	realEtcd := filepath.Join(o.Assets, etcd)
	o.Assets = t.TempDir()
	must(t, os.Symlink(realEtcd, filepath.Join(o.Assets, etcd)))
	if err := Up(t.Context(), o); err == nil || !strings.Contains(err.Error(), "make control-plane") {
		t.Errorf("Up without kube-apiserver = %v; want the command that installs it", err)
	}

	const failure = "flag provided but not defined"
	script := "#!/bin/sh\necho '" + failure + "' >&2\nexit 2\n"
	must(t, os.WriteFile(filepath.Join(o.Assets, apiServer), []byte(script), 0o700))
	if err := Up(t.Context(), o); err == nil || !strings.Contains(err.Error(), failure) {
		t.Errorf("Up with a wrong kube-apiserver = %v; want the end of its log", err)
	}
	if o.PID(etcd) != 0 {
		t.Error("etcd is still running")
	}
}

func TestUpKeepsDataAfterACrashAndDownRemovesEverything(t *testing.T) {
	o := testOptions(t)
	o.UnsafeNoFsync = false
	kubectl := func(args ...string) {
		t.Helper()
		cmd := exec.Command(filepath.Join(o.Assets, "kubectl"), append(args, "--kubeconfig", o.Kubeconfig)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("kubectl %q: %v: %s", args, err, out)
		}
	}
	must(t, Up(t.Context(), o))
	kubectl("create", "namespace", "kept")
	before := o.PID(apiServer)
	must(t, Up(t.Context(), o))
	if o.PID(apiServer) != before {
		t.Error("a second Up restarted the API server")
	}

	// Another process takes the API server's port while it is down.
	must(t, o.Stop(t.Context(), apiServer))
	ports, err := o.ensurePorts(t.Context())
	must(t, err)
	taken, err := net.Listen("tcp", "127.0.0.1:"+ports[2])
	must(t, err)
	defer func() { _ = taken.Close() }()
	go func() { _ = http.Serve(taken, http.NotFoundHandler()) }()
	must(t, Up(t.Context(), o))
	kubectl("get", "namespace", "kept")

	pid := o.PID(apiServer)
	must(t, Down(t.Context(), o))
	must(t, wait.PollUntilContextTimeout(t.Context(), pollInterval, time.Minute, true, func(context.Context) (bool, error) {
		return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH), nil
	}))
	if left, _ := os.ReadDir(filepath.Dir(o.StateDir)); len(left) > 0 {
		t.Errorf("Down left %v", left)
	}
}
