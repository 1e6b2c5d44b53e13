// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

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
		given        func(*Verdict)
		wantRecovery string
		wantNext     string
	}{
		"deduplication has no effect until the owner's promise is recorded": {
			given:        func(*Verdict) {},
			wantRecovery: "tries to look the task up",
			wantNext:     "--deduplicates-for",
		},
		"a recorded promise needs no change": {
			given:        func(v *Verdict) { v.settings.resends = true },
			wantRecovery: "relies on the agent to deduplicate",
			wantNext:     "needs no change",
		},
		"a card's promise needs no contract, however short it is": {
			given: func(v *Verdict) {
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
			given: func(v *Verdict) {
				v.agent.Spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
			},
			wantRecovery: "tries to look the task up",
			wantNext:     "remove spec.contract.deduplication",
		},
		"an agent that responds without a task needs the proxy": {
			given: func(v *Verdict) {
				v.evidence = evidence{first: directResponse(), second: directResponse()}
				v.agent.Status.Endpoint = &v1alpha1.AgentInterface{}
			},
			wantRecovery: "becomes Unknown",
			wantNext:     "put dedup-proxy in front",
		},
		"a lookup that is turned off finds nothing": {
			given:        func(v *Verdict) { v.settings.lookup = v1alpha1.LookupNone },
			wantRecovery: "becomes Unknown",
			wantNext:     "--apply",
		},
		"an authoritative lookup that misses the task may repeat the work": {
			given: func(v *Verdict) {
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
			tc.given(v)
			v.proposal = deriveContract(v.evidence, v.agent.Spec.Contract, v.settings.resends)

			assert.Contains(t, "recovery", v.recovery(), tc.wantRecovery)
			assert.Contains(t, "next step", v.nextStep(state.Prompt{}, ""), tc.wantNext)
		})
	}
}

// By default, the agent is like AG2 1.2: it starts a task for each copy, and lists both without the message.
func TestVerdictOnAnAgentThatListsTasksWithoutTheirMessages(t *testing.T) {
	cases := map[string]struct {
		given        func(*Verdict)
		wantRecovery string
	}{
		"the context identifies the task": {
			given:        func(*Verdict) {},
			wantRecovery: "by its context",
		},
		"a task that shows another message isn't followed": {
			given:        func(v *Verdict) { v.poll.Task.UserMessages = []wire.UserMessage{{ID: "other"}} },
			wantRecovery: "becomes Unknown",
		},
		"a shared agent's task may belong to another namespace": {
			given:        func(v *Verdict) { v.agent.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll },
			wantRecovery: "becomes Unknown",
		},
		"a lookup that is turned off finds nothing": {
			given:        func(v *Verdict) { v.settings.lookup = v1alpha1.LookupNone },
			wantRecovery: "becomes Unknown",
		},
		"without a context of its own, even an authoritative lookup decides nothing": {
			given: func(v *Verdict) {
				v.settings.serverContexts = true
				v.settings.lookup = v1alpha1.LookupAuthoritative
			},
			wantRecovery: "becomes Unknown",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			v := newVerdict(&v1alpha1.RemoteAgent{}, evidence{
				messageID: "m",
				contextID: "c",
				first:     answered("t", "c"),
				second:    answered("u", "c"),
				poll:      answered("t", "c"),
				lookup:    wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing, CandidateTaskIDs: []string{"t", "u"}},
				canList:   true,
			}, v1alpha1.Contract{})
			tc.given(v)

			assert.Contains(t, "recovery", v.recovery(), tc.wantRecovery)
		})
	}
}
