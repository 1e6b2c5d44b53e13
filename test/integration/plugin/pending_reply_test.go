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
	for name, c := range map[string]struct {
		replyPhase v1alpha1.Phase
		wantCode   int
		want       string
	}{
		"an unsent reply keeps the job in progress": {v1alpha1.PhasePending, 5, "reply pending: answer"},
		"an Unknown reply needs the user":           {v1alpha1.PhaseUnknown, 4, "reply pending: answer"},
		"a rejected reply leaves the question open": {v1alpha1.PhaseRejected, 3, "asks: Pay?"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			put(t, s, s.Delegation("pay").Build(), asking())
			reply := s.Delegation("answer").Build()
			reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "pay", Digest: harness.AnyDigest}
			put(t, s, reply, v1alpha1.DelegationStatus{Phase: c.replyPhase})

			expectOutput(t, s, "get pay --exit-code", c.wantCode, c.want)
			watch := expectOutput(t, s, "watch pay --timeout=3s", c.wantCode, c.want)

			isOpen := c.replyPhase == v1alpha1.PhaseRejected
			if suggested := strings.Contains(watch.Output, "delegation reply"); suggested != isOpen {
				t.Errorf("watch suggests a reply: %t, want %t\n%s", suggested, isOpen, watch.Output)
			}
		})
	}
}
