// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package inherit

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestOnlyLabelsWithoutAnEffectOnOtherToolsAreInherited(t *testing.T) {
	cases := map[string]bool{
		"team":                      true,
		"owner":                     true,
		"example.com/cost-center":   true,
		"app.kubernetes.io/name":    true,
		"app.kubernetes.io/part-of": true,

		"a2a.delegation.dev/schedule":          false,
		"app.kubernetes.io/instance":           false,
		"argocd.argoproj.io/instance":          false,
		"kustomize.toolkit.fluxcd.io/name":     false,
		"helm.toolkit.fluxcd.io/namespace":     false,
		"reconcile.fluxcd.io/watch":            false,
		"applyset.kubernetes.io/part-of":       false,
		"kapp.k14s.io/app":                     false,
		"objectset.rio.cattle.io/hash":         false,
		"velero.io/restore-name":               false,
		"grafana_dashboard":                    false,
		"workflows.argoproj.io/configmap-type": false,
	}
	for key, want := range cases {
		if _, got := Labels(map[string]string{key: "x"}, nil)[key]; got != want {
			t.Errorf("%s is inherited: %t, want %t", key, got, want)
		}
	}
}

func TestOwnLabelsWinAndDoNotCountTowardsTheLimit(t *testing.T) {
	owner := map[string]string{}
	for i := range 1000 {
		owner[fmt.Sprintf("l-%03d", i)] = "inherited"
	}

	got := Labels(owner, map[string]string{"l-000": "own", "grafana_dashboard": "own"})

	if len(got) != maxLabels+1 {
		t.Errorf("got %d labels, want %d", len(got), maxLabels+1)
	}
	for key, want := range map[string]string{"l-000": "own", "grafana_dashboard": "own", "l-063": "inherited"} {
		if got[key] != want {
			t.Errorf("the label %s is %q, want %q", key, got[key], want)
		}
	}
}

func TestDocsListEveryExcludedKey(t *testing.T) {
	page, err := os.ReadFile("../../../docs/contributing/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, pattern := range excludedKeys {
		if !strings.Contains(string(page), "`"+pattern+"`") {
			t.Errorf("docs/contributing/limits.md lacks %s", pattern)
		}
	}
}
