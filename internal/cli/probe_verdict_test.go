// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// By default, the agent passes every trial, and its RemoteAgent promises nothing.
func TestVerdictDescribesTheSettingsInForce(t *testing.T) {
	cases := map[string]struct {
		given        func(*verdict)
		wantRecovery string
		wantNext     string
	}{
		"deduplication has no effect until it is recorded": {
			given:        func(*verdict) {},
			wantRecovery: "tries to look the task up",
			wantNext:     "--apply",
		},
		"recorded deduplication needs the owner's retention": {
			given:        func(v *verdict) { v.settings.resends = true },
			wantRecovery: "relies on the agent to deduplicate",
			wantNext:     "--deduplicates-for",
		},
		"a card's promise needs no contract, however short it is": {
			given: func(v *verdict) {
				v.settings.resends = true
				v.agent.Status.Deduplication = &v1alpha1.DeduplicationStatus{
					Mode:      v1alpha1.DeduplicationMessageID,
					Source:    v1alpha1.DeduplicationAgentCard,
					Retention: &metav1.Duration{Duration: time.Minute},
				}
			},
			wantRecovery: "relies on the agent to deduplicate",
			wantNext:     "needs no change",
		},
		"the mode None isn't replaced, because it may hide a card's promise": {
			given: func(v *verdict) {
				v.agent.Spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
			},
			wantRecovery: "tries to look the task up",
			wantNext:     "remove spec.contract.deduplication",
		},
		"a lookup that is turned off finds nothing": {
			given:        func(v *verdict) { v.settings.lookup = v1alpha1.LookupNone },
			wantRecovery: "becomes Unknown",
			wantNext:     "--apply",
		},
		"an authoritative lookup that misses the task may repeat the work": {
			given: func(v *verdict) {
				v.settings.lookup = v1alpha1.LookupAuthoritative
				v.second = answered("u", "c")
				v.lookup = wire.Result{Outcome: wire.Absent}
			},
			wantRecovery: "may repeat the work",
			wantNext:     "to BestEffort",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			task := answered("t", "c", "m")
			v := newVerdict(&v1alpha1.RemoteAgent{}, evidence{
				messageID: "m",
				contextID: "c",
				first:     task,
				second:    task,
				poll:      task,
				lookup:    task,
				canList:   true,
				replies:   finding{answer: yes},
			}, v1alpha1.Contract{})
			tc.given(&v)
			v.proposal = deriveContract(v.evidence, v.agent.Spec.Contract, v.settings.resends)

			assert.Contains(t, "recovery", v.recovery(), tc.wantRecovery)
			assert.Contains(t, "next step", v.nextStep(state.Prompt{}, ""), tc.wantNext)
		})
	}
}
