// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// plane is a control plane of one test, which may break it.
type plane struct {
	options controlplane.Options
	admin   *rest.Config
}

// startPlane starts a control plane whose etcd syncs each write.
func startPlane(t *testing.T) *plane {
	t.Helper()
	dir := t.TempDir()
	p := &plane{options: controlplane.Options{
		StateDir:       dir,
		Assets:         testenv.Assets(t),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		ExitWithCaller: true,
		Out:            t.Output(),
	}}
	t.Cleanup(func() { _ = controlplane.Down(context.WithoutCancel(t.Context()), p.options) })
	p.start(t)

	admin, err := clientcmd.BuildConfigFromFlags("", p.options.Kubeconfig)
	requireNoError(t, err)
	p.admin = admin

	return p
}

// start starts the programs that aren't running.
func (p *plane) start(t *testing.T) {
	t.Helper()
	if err := controlplane.Up(t.Context(), p.options); err != nil {
		t.Fatal(err)
	}
}

// pid returns the process id of a running program of this control plane.
func (p *plane) pid(t *testing.T, program string) int {
	t.Helper()
	pid := p.options.PID(program)
	if pid == 0 {
		t.Fatalf("%s isn't running", program)
	}
	return pid
}

// commandLine is what a program of this control plane was started with.
func (p *plane) commandLine(t *testing.T, program string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(p.pid(t, program)), "cmdline"))
	if err != nil {
		t.Fatal(err)
	}

	var args []string
	for arg := range bytes.SplitSeq(bytes.TrimSuffix(text, []byte{0}), []byte{0}) {
		args = append(args, string(arg))
	}
	return args
}
