// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// kubectl logs shows the first container, unless an annotation names another.
func TestSidecarLeavesTheAgentAsTheDefaultContainer(t *testing.T) {
	t.Parallel()

	out, err := renderSidecarSample(t)
	must(t, err)

	var agent appsv1.Deployment
	must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(findObject(t, decode(t, out), "Deployment", "finance").Object, &agent))
	if first := agent.Spec.Template.Spec.Containers[0].Name; first != "agent" {
		t.Errorf("the first container is %s, want agent", first)
	}
	assert.Omits(t, "the output", out, "default-container")
}

func TestSidecarKeepsADrainingPodInTheService(t *testing.T) {
	t.Parallel()

	out, err := renderSidecarSample(t)
	must(t, err)

	assert.Contains(t, "the output", out, "publishNotReadyAddresses: true")
}

func TestSidecarRefusesManifestsThatItDoesNotFit(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		replace   string
		with      string
		wantError string
	}{
		"the agent has its own hook": {
			replace:   "command: [/finance-agent]",
			with:      "lifecycle: {preStop: {sleep: {seconds: 5}}}",
			wantError: "containers/0/lifecycle failed",
		},
		"the Service bypasses the proxy": {
			replace:   "targetPort: 8080",
			with:      "targetPort: 8090",
			wantError: "[targetPort=8080].targetPort` is missing",
		},
		"there is no Service": {
			replace:   "kind: Service",
			with:      "kind: ServiceAccount",
			wantError: "nothing selected by Service",
		},
		"there is no Deployment": {
			replace:   "kind: Deployment",
			with:      "kind: StatefulSet",
			wantError: "nothing selected by Deployment",
		},
		"there is a second Deployment": {
			replace: "---",
			with: `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {template: {spec: {containers: [{name: db}]}}}}
---`,
			wantError: "multiple matches for selector Deployment",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			out, err := renderSidecarSample(t, tt.replace, tt.with)

			if err == nil {
				t.Error("the kustomization builds, want an error")
			}
			assert.Contains(t, "the output", out, tt.wantError)
		})
	}
}

// renderSidecarSample returns kubectl's output. replace has pairs of a text in the agent's manifest and its replacement.
func renderSidecarSample(t *testing.T, replace ...string) (string, error) {
	t.Helper()

	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join(harness.Root(t), "examples", "dedup-proxy"))))

	path := filepath.Join(dir, "example", "finance.yaml")
	manifest, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, []byte(strings.NewReplacer(replace...).Replace(string(manifest))), 0o600))

	kubectl := filepath.Join(testenv.Assets(t), "kubectl")
	out, err := exec.CommandContext(t.Context(), kubectl, "kustomize", filepath.Dir(path)).CombinedOutput()
	return string(out), err
}
