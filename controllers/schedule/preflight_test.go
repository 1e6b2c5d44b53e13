// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestRunThatTheAPIServerWouldRefuseIsReportedBeforeItIsDue(t *testing.T) {
	c := controllertest.StartCluster(t)

	cases := map[string]struct {
		given       func(*v1alpha1.DelegationTemplate)
		wantMessage []string
	}{
		"an invalid label": {
			given: func(template *v1alpha1.DelegationTemplate) {
				template.Metadata.Labels = map[string]string{"team": "a b"}
			},
			wantMessage: []string{"metadata.labels", "correct spec.template"},
		},
		"a text that its placeholders make too long": {
			given: func(template *v1alpha1.DelegationTemplate) {
				template.Spec.Message.Parts[0].Text = new(strings.Repeat("{{.ScheduledTime}}", 14_000))
			},
			wantMessage: []string{"spec.message.parts[0].text", "262144"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c, nil)
			f.clock.SetTime(f.schedule.CreationTimestamp.Time)
			valid := f.schedule.Spec.Template.DeepCopy()
			tc.given(&f.schedule.Spec.Template)
			f.Update(f.schedule)

			f.reconcileUntilReason(v1alpha1.ReasonInvalidSpec)
			assert.Contains(t, "the message", f.readyMessage(), tc.wantMessage...)

			f.schedule.Spec.Template = *valid
			f.Update(f.schedule)
			f.reconcileUntilReason(v1alpha1.ReasonScheduled)
			f.requireRuns(0)
		})
	}
}
