// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	healthy     = "Healthy"
	progressing = "Progressing"
	suspended   = "Suspended"
	degraded    = "Degraded"
)

const (
	// shortAttempt and shortConsistencyDelay bring an unknown outcome about soon. An attempt has to outlast a stall.
	shortAttempt          = 6 * time.Second
	shortConsistencyDelay = time.Millisecond
)

func requireHealth(t *testing.T, kind string, o client.Object, argo string, kstatus status.Status) {
	t.Helper()
	got := argoHealth(t, kind, o)
	if got.Status != argo {
		t.Errorf("Argo CD reads %s (%s); want %s", got.Status, got.Message, argo)
	}
	if got.Message == "" {
		t.Errorf("Argo CD reads %s without a message; want one", got.Status)
	}

	requireKstatus(t, o, kstatus)
}

func requireKstatus(t *testing.T, o client.Object, want status.Status) {
	t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	must(t, err)
	got, err := status.Compute(&unstructured.Unstructured{Object: content})
	must(t, err)

	if got.Status != want {
		t.Errorf("kstatus reads %s (%s); want %s", got.Status, got.Message, want)
	}
}

func requireActions(t *testing.T, d *v1alpha1.Delegation, want string) {
	t.Helper()
	var enabled []string
	for row := range strings.Lines(evaluateScript(t, "list-actions", "Delegation", d)) {
		name, isDisabled, _ := strings.Cut(row, " ")
		if strings.TrimSpace(isDisabled) == "false" {
			enabled = append(enabled, name)
		}
	}
	slices.Sort(enabled)

	if strings.Join(enabled, " ") != want {
		t.Errorf("Argo CD offers the actions %q; want %q", enabled, want)
	}
}

// health is what Argo CD's health script returns.
type health struct {
	Status  string
	Message string
}

func argoHealth(t *testing.T, kind string, o client.Object) health {
	t.Helper()
	state, message, _ := strings.Cut(evaluateScript(t, "health", kind, o), "\nMESSAGE:")
	return health{Status: strings.TrimPrefix(state, "STATUS: "), Message: strings.TrimSpace(message)}
}

// evaluateScript runs a script of examples/gitops for an object with Argo CD's CLI, and returns the output.
func evaluateScript(t *testing.T, command, kind string, o client.Object) string {
	t.Helper()
	typed := o.DeepCopyObject()
	typed.GetObjectKind().SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	text, err := yaml.Marshal(typed)
	must(t, err)

	cmd := exec.CommandContext(t.Context(), findTool(t, "argocd"), "admin", "settings", "resource-overrides", command, "/dev/stdin",
		"--argocd-cm-path", filepath.Join(harness.Root(t), argoSettings))
	cmd.Stdin = bytes.NewReader(text)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	must(t, err)
	return string(out)
}
