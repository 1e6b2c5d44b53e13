// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestPythonExamplesStopALoopAtTheirLimit(t *testing.T) {
	const maxModelCalls = 50

	causes := map[*framework]string{
		adkExample:       "The agent stopped at its limit of model calls",
		langGraphExample: "The graph stopped at its recursion limit",
	}

	for f, wantCause := range causes {
		t.Run(f.name(), func(t *testing.T) {
			requireAgent(t, f.directory)
			s := cluster.Space(t)
			s.StartManager()
			e := startExample(t, s, deployment{framework: f})

			s.Create(s.Message("loop", "Ship order 17 in a loop").Agent(e.name()).Build())

			d := s.AwaitWithin(4*harness.Patience, "loop", "to end", hasEnded)
			t.Logf("summary %q; message %q", d.Status.Summary, d.Status.Message())
			assert.Same(t, "reason", d.Status.Reason(), v1alpha1.ReasonFailedAfterWork)
			assert.Contains(t, "message", d.Status.Message(), wantCause)
			assert.Equal(t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", Succeeded: maxModelCalls}})
			assert.Equal(t, "ledger", e.callShop(t, http.MethodGet, "17"), orderEvents{Asked: maxModelCalls, Shipped: maxModelCalls})
		})
	}
}
