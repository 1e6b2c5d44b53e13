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

// The alias isn't a valid name for an object.
const parentChart = `
apiVersion: v2
name: platform
version: 9.0.0
appVersion: 9.0.0
dependencies:
- name: delegation-operator
  version: ">=0.0.0-0"
  alias: agentJobs
  condition: agentJobs.enabled
`

// A parent chart passes its switch and its global values to the chart.
func TestChartAsADependency(t *testing.T) {
	t.Parallel()

	parent := filepath.Dir(writeFile(t, "Chart.yaml", parentChart))
	must(t, os.CopyFS(filepath.Join(parent, "charts", "delegation-operator"), os.DirFS(chart(t))))

	allValues, err := os.ReadFile("testdata/values-all.yaml")
	must(t, err)
	values := writeFile(t, "values.yaml", "global: {team: books}\nagentJobs:\n  "+strings.ReplaceAll(string(allValues), "\n", "\n  "))

	renderParent := func(t *testing.T, set string) string {
		t.Helper()

		out, err := runHelm(t, "template", "platform", parent, "--namespace", harness.OperatorNamespace, "-f", values, "--set", set)
		if err != nil {
			t.Fatalf("helm template --set %s: %v\n%s", set, err, out)
		}
		return out
	}

	t.Run("an enabled dependency has the same objects as the chart alone", func(t *testing.T) {
		want := decode(t, renderAs(t, "platform", "-f", "testdata/values-all.yaml"))

		got := decode(t, renderParent(t, "agentJobs.enabled=true"))

		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the objects (-alone, +as a dependency):\n%s", diff)
		}
	})

	t.Run("a disabled dependency has no objects", func(t *testing.T) {
		objects := decode(t, renderParent(t, "agentJobs.enabled=false"))

		if len(objects) > 0 {
			t.Errorf("got %d objects, want none", len(objects))
		}
	})
}
