// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestDescribeFindsEveryKind(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(
		s.Delegation("twin").Build(),
		s.Schedule("@hourly", s.Delegation("twin").Build()),
		s.Schedule("@daily", s.Delegation("nightly").Build()),
		s.RemoteAgent("https://finance.example.com").Build(),
		&v1alpha1.DelegationReceipt{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "abc"},
			Spec: v1alpha1.DelegationReceiptSpec{
				AgentRef:      v1alpha1.AgentReference{Name: "finance"},
				MessageID:     "m-1",
				MessageDigest: strings.Repeat("0", 64),
				Delegation:    "gone",
				Phase:         v1alpha1.PhaseCompleted,
				Journal:       "{}",
			},
		},
	)

	wantOutput := map[string]string{
		"twin":          "twin Pending",
		"schedule/twin": "Cron: @hourly",
		"nightly":       "Cron: @daily",
		"dls/nightly":   "Cron: @daily",
		"dls nightly":   "Cron: @daily",
		"delegationschedule.a2a.delegation.dev/nightly": "Cron: @daily",
		"finance":              "Agent: finance",
		"remoteagents/finance": "Agent: finance",
		"abc":                  "Deleted job: gone",
	}
	for arg, want := range wantOutput {
		t.Run(arg, func(t *testing.T) {
			expectOutput(t, s.In(t), "describe "+arg, exitSuccess, want)
		})
	}

	t.Run("result points to describe for a schedule", func(t *testing.T) {
		expectOutput(t, s.In(t), "result nightly", exitError, "nightly is a schedule", "describe nightly")
	})

	t.Run("an unknown name lists the kinds that were searched", func(t *testing.T) {
		expectOutput(t, s.In(t), "describe typo", exitError, `"typo" not found`, "delegations, schedules, agents, receipts")
	})

	t.Run("a kind limits the search", func(t *testing.T) {
		expectOutput(t, s.In(t), "describe delegation/nightly", exitError, `"nightly" not found`)
	})

	t.Run("a foreign kind is refused", func(t *testing.T) {
		expectOutput(t, s.In(t), "describe pod/nightly", exitError, `can't describe the kind "pod"`)
	})
}
