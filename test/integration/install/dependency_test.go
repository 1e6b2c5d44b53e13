// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A parent chart passes its switch and its global values to the chart. The alias isn't a valid name for an object.
func TestChartAsADependency(t *testing.T) {
	t.Parallel()
	parent := filepath.Dir(write(t, "Chart.yaml", `
apiVersion: v2
name: platform
version: 9.0.0
appVersion: 9.0.0
dependencies:
- {name: delegation-operator, version: ">=0.0.0-0", alias: agentJobs, condition: agentJobs.enabled}`))
	if err := os.CopyFS(filepath.Join(parent, "charts", "delegation-operator"), os.DirFS(chart(t))); err != nil {
		t.Fatal(err)
	}
	all, err := os.ReadFile("testdata/values-all.yaml")
	if err != nil {
		t.Fatal(err)
	}
	values := write(t, "values.yaml", "global: {team: books}\nagentJobs:\n  "+strings.ReplaceAll(string(all), "\n", "\n  "))
	renderParent := func(set string) string {
		out, err := runHelm(t, "template", "platform", parent, "--namespace", harness.OperatorNamespace, "-f", values, "--set", set)
		if err != nil {
			t.Fatalf("helm template --set %s: %v\n%s", set, err, out)
		}
		return out
	}

	alone := decode(t, renderAs(t, "platform", "-f", "testdata/values-all.yaml"))
	if diff := cmp.Diff(alone, decode(t, renderParent("agentJobs.enabled=true"))); diff != "" {
		t.Errorf("the objects (-alone, +as a dependency):\n%s", diff)
	}
	if objects := decode(t, renderParent("agentJobs.enabled=false")); len(objects) > 0 {
		t.Errorf("the disabled dependency has %d objects", len(objects))
	}
}
