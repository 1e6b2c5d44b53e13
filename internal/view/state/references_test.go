// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNextStepOfAStalledBatch(t *testing.T) {
	// The batch is a and b, and one of them may fail.
	cases := map[string]struct {
		a, b *v1alpha1.Delegation
		want string
	}{
		"a failed job is retried if that is enough": {
			a:    newDelegation("a", "Canceled", "Canceled"),
			b:    newDelegation("b", "Failed", "Failed", beforeWork),
			want: "retry b",
		},
		"a failed job is retried rather than a rejected one": {
			a:    newDelegation("a", "Failed", "ApprovalRejected"),
			b:    newDelegation("b", "Failed", "Failed", beforeWork),
			want: "retry b",
		},
		"the job is canceled if too many others can't be retried": {
			a:    newDelegation("a", "Canceled", "Canceled"),
			b:    newDelegation("b", "Completed", "ResultMissing"),
			want: "cancel x",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			summary := newJob("Pending", v1alpha1.ReasonDependencyFailed)
			batch := &v1alpha1.ResultsReference{Delegations: []string{"a", "b"}, MaxFailed: 1}
			summary.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ResultsOf: batch}}}

			step := NextStep(Prompt{Namespace: "books"}, summary, []*v1alpha1.Delegation{tc.a, tc.b, summary})

			assert.Same(t, "the command", step.Command, "kubectl delegation "+tc.want)
		})
	}
}
