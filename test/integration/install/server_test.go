// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestManifestsPassStrictServerValidation(t *testing.T) {
	t.Parallel()
	s := startControlPlane(t).Space(t)
	s.Kubectl("create", "namespace", harness.OperatorNamespace)
	s.Kubectl("create", "namespace", "books")

	tests := map[string]struct {
		release string
		args    []string
	}{
		"no values":                  {release: release},
		"two replicas":               {release: release, args: []string{"-f", filepath.Join(chart(t), "values-ha.yaml")}},
		"production":                 {release: release, args: []string{"-f", filepath.Join(chart(t), "values-production.yaml")}},
		"all values":                 {release: release, args: []string{"-f", "testdata/values-all.yaml"}},
		"all values for a namespace": {release: release, args: []string{"-f", "testdata/values-all.yaml", "--set=namespaces={books}"}},
		"another name":               {release: "finance"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			manifests := writeFile(t, "manifests.yaml", withoutPrometheusKinds(renderAs(t, tc.release, tc.args...)))

			s.In(t).Kubectl("apply", "--server-side", "--dry-run=server", "--validate=strict", "-f", manifests)
		})
	}
}

func TestServiceMonitorScrapesTheMetricsServiceWithAToken(t *testing.T) {
	objects := decode(t, render(t, "--set=metrics.enabled=true,serviceMonitor.enabled=true"))
	monitor := findObject(t, objects, "ServiceMonitor", "delegation-operator-metrics")
	service := findObject(t, objects, "Service", "delegation-operator-metrics")

	selector, _, _ := unstructured.NestedStringMap(monitor.Object, "spec", "selector", "matchLabels")
	for name, value := range selector {
		if service.GetLabels()[name] != value {
			t.Errorf("the Service has the labels %v; the ServiceMonitor wants %v", service.GetLabels(), selector)
		}
	}

	endpoints, _, _ := unstructured.NestedSlice(monitor.Object, "spec", "endpoints")
	want := []any{map[string]any{
		"port":            "metrics",
		"path":            "/metrics",
		"scheme":          "https",
		"honorLabels":     true,
		"bearerTokenFile": "/var/run/secrets/kubernetes.io/serviceaccount/token",
		"tlsConfig":       map[string]any{"insecureSkipVerify": true},
	}}
	if diff := cmp.Diff(want, endpoints); diff != "" {
		t.Errorf("endpoints (-want, +got):\n%s", diff)
	}

	ports, _, _ := unstructured.NestedSlice(service.Object, "spec", "ports")
	if len(ports) != 1 || ports[0].(map[string]any)["name"] != "metrics" {
		t.Errorf("the Service has the ports %v, want one that is named metrics", ports)
	}
}

func findObject(t *testing.T, objects []*unstructured.Unstructured, kind, name string) *unstructured.Unstructured {
	t.Helper()

	i := slices.IndexFunc(objects, func(u *unstructured.Unstructured) bool { return u.GetKind() == kind && u.GetName() == name })
	if i < 0 {
		t.Fatalf("the manifests lack the %s %s", kind, name)
	}
	return objects[i]
}

// withoutPrometheusKinds leaves out the kinds that the server does not know.
func withoutPrometheusKinds(text string) string {
	var kept []string
	for _, document := range strings.Split(text, "\n---\n") {
		if !strings.Contains(document, "apiVersion: monitoring.coreos.com/") {
			kept = append(kept, document)
		}
	}
	return strings.Join(kept, "\n---\n")
}
