// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestJobShowsAReplyThatHasNotClaimedItsQuestion(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		replyPhase     v1alpha1.Phase
		wantCode       int
		wantOutput     string
		wantSuggestion bool
	}{
		"an unsent reply keeps the job in progress": {
			replyPhase: v1alpha1.PhasePending,
			wantCode:   exitInProgress,
			wantOutput: "waiting for the outcome of reply answer",
		},
		"an Unknown reply needs the user": {
			replyPhase: v1alpha1.PhaseUnknown,
			wantCode:   exitUnknown,
			wantOutput: "waiting for the outcome of reply answer",
		},
		"a rejected reply leaves the question open": {
			replyPhase:     v1alpha1.PhaseRejected,
			wantCode:       exitQuestion,
			wantOutput:     "Pay?",
			wantSuggestion: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			createWithStatus(t, s, s.Delegation("pay").Build(), asking())
			reply := s.Delegation("answer").Build()
			reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "pay", Digest: harness.AnyDigest}
			createWithStatus(t, s, reply, inPhase(tc.replyPhase))

			expectOutput(t, s, "get pay --exit-code", tc.wantCode, tc.wantOutput)
			watch := expectOutput(t, s, "watch pay --timeout=3s", tc.wantCode, tc.wantOutput)

			if suggested := strings.Contains(watch.Output, "delegation reply"); suggested != tc.wantSuggestion {
				t.Errorf("watch suggests a reply: %t, want %t\n%s", suggested, tc.wantSuggestion, watch.Output)
			}
		})
	}
}
