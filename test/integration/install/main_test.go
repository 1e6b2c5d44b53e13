// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package install tests the ways to install the operator: the chart with Helm itself, and the documented commands, on a
// control plane with a kube-controller-manager.
package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	// release is the name that docs/install.md uses. It gives the objects the same names as config/default.
	release = "delegation-operator"
	// deployment is the name of the manager's Deployment and ServiceAccount.
	deployment = "delegation-operator-controller-manager"
	// commandTimeout limits one Helm command.
	commandTimeout = 2 * time.Minute
)

// controlPlane belongs to one test, because the chart has cluster-scoped objects with fixed names.
type controlPlane struct {
	*harness.Cluster
	kubeconfig string
	t          *testing.T
}

// startControlPlane starts a control plane without the CRDs.
func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()

	dir := t.TempDir()
	options := controlplane.Options{
		StateDir:       dir,
		Assets:         testenv.AssetsWithControllers(t),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		ExitWithCaller: true,
		UnsafeNoFsync:  true,
		Out:            t.Output(),
	}
	t.Cleanup(func() { _ = controlplane.Down(context.WithoutCancel(t.Context()), options) })
	must(t, controlplane.Up(t.Context(), options))

	config, err := clientcmd.BuildConfigFromFlags("", options.Kubeconfig)
	must(t, err)
	return &controlPlane{Cluster: harness.NewClusterWith(config, harness.Nothing), kubeconfig: options.Kubeconfig, t: t}
}

// helm runs Helm in the operator's namespace as an administrator.
func (p *controlPlane) helm(args ...string) string {
	p.t.Helper()

	out, err := runHelm(p.t, append(args, "--kubeconfig", p.kubeconfig, "--namespace", harness.OperatorNamespace)...)
	if err != nil {
		p.t.Fatalf("helm %q: %v\n%s", args, err, out)
	}
	return out
}

// runHelm returns Helm's standard output and standard error.
func runHelm(t *testing.T, args ...string) (string, error) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, helmBinary(t), args...)
	cmd.Env = append(os.Environ(), helmHome(t)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// helmHome returns variables that isolate Helm from the user's settings.
func helmHome(t *testing.T) []string {
	t.Helper()

	dir := t.TempDir()
	return []string{"HELM_CACHE_HOME=" + dir, "HELM_CONFIG_HOME=" + dir, "HELM_DATA_HOME=" + dir}
}

func helmBinary(t *testing.T) string {
	t.Helper()
	path := filepath.Join(harness.Root(t), "bin", "tools", "helm")
	if _, err := os.Stat(path); err != nil {
		need.Installed(t, fmt.Errorf("helm is missing: run `make bin/tools/helm` (%w)", err))
	}
	return path
}

// chart is the chart's directory.
func chart(t *testing.T) string {
	t.Helper()
	return filepath.Join(harness.Root(t), "charts", "delegation-operator")
}

// render returns the output of helm template.
func render(t *testing.T, args ...string) string {
	t.Helper()
	return renderAs(t, release, args...)
}

// renderAs is render for a release with another name.
func renderAs(t *testing.T, name string, args ...string) string {
	t.Helper()

	out, err := runHelm(t, append([]string{"template", name, chart(t), "--namespace", harness.OperatorNamespace}, args...)...)
	if err != nil {
		t.Fatalf("helm template %q: %v\n%s", args, err, out)
	}
	return out
}

// decode returns the objects in a stream of YAML documents.
func decode(t *testing.T, text string) []*unstructured.Unstructured {
	t.Helper()

	decoder := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	var objects []*unstructured.Unstructured
	for {
		object := &unstructured.Unstructured{}
		err := decoder.Decode(&object.Object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)

		if len(object.Object) > 0 {
			objects = append(objects, object)
		}
	}
}

// writeFile creates a file in a new temporary directory, and returns its path.
func writeFile(t *testing.T, name, text string) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// readChartFile reads a file whose name is relative to the chart.
func readChartFile(t *testing.T, name string) []byte {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(chart(t), name))
	must(t, err)
	return text
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
