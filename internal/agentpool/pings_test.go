// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// LiteLLM responds to a ping with 500 both for an agent that is down and for some that are healthy.
func TestPingThatFailsWith500(t *testing.T) {
	tests := map[string]struct {
		given      func(agent *Agent, failedPing wire.Result)
		wantPassed bool
		wantOutage bool
	}{
		"shows no outage if the agent has never passed a ping": {
			given: func(*Agent, wire.Result) {},
		},
		"shows an outage if the agent has passed one before": {
			given:      func(agent *Agent, _ wire.Result) { agent.RecordPing(wire.Result{Outcome: wire.Absent}) },
			wantOutage: true,
		},
		"passes if the agent has accepted a job right after such a ping": {
			given:      func(agent *Agent, failedPing wire.Result) { agent.ToleratePing(failedPing) },
			wantPassed: true,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := newServedAgent(t, lacksPush, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusInternalServerError)
			})
			failedPing := agent.Client.Ping(t.Context())
			tc.given(agent, failedPing)

			passed, _ := agent.RecordPing(failedPing)

			assert.Equal(t, "passed", passed, tc.wantPassed)
			assert.Equal(t, "outage", agent.state.pingHistory.hasOutage(), tc.wantOutage)
		})
	}
}
