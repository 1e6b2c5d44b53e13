// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"k8s.io/client-go/tools/events"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestEventsOfAJobThatCompletesWithItsFirstStatus(t *testing.T) {
	shared := newCluster(t)

	for name, tc := range map[string]struct {
		queued     bool
		wantEvents int
	}{
		"a single job has one":  {wantEvents: 1},
		"a queued job has none": {queued: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			recorder := events.NewFakeRecorder(10)
			c.Recorder = recorder
			ns := c.NewNamespace()
			agent := serveCalls(t, func(agentCall) string { return completedTaskResponse })
			c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) {
				spec.Delivery.MaxInFlight = 1
				spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone
			})
			d := fixtures.Delegation(ns, "")
			c.Create(d)

			if tc.queued {
				other := c.newCompetitor(ns)
				other.requestAdmission()
				c.reconcile(d)
				other.releaseAdmission()
			}
			c.reconcile(d)

			c.expectPhase(d, v1alpha1.PhaseCompleted)
			assert.Equal(t, "Events", len(recorder.Events), tc.wantEvents)
		})
	}
}
