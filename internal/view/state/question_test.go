// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestReplyBelongsOnlyToTheQuestionItWasWrittenFor(t *testing.T) {
	cases := map[string]struct {
		given func(reply, job *v1alpha1.Delegation)
		want  bool
	}{
		"a reply to the latest question counts": {given: func(_, _ *v1alpha1.Delegation) {}, want: true},
		"a reply to an earlier question doesn't count": {
			given: func(reply, _ *v1alpha1.Delegation) { reply.Spec.Continues.Digest = "11" },
		},
		"a reply to another job doesn't count": {
			given: func(_, job *v1alpha1.Delegation) { job.Name = "other" },
		},
		"a canceled reply doesn't count": {
			given: func(reply, _ *v1alpha1.Delegation) { reply.Status.Phase = v1alpha1.PhaseCanceled },
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: "job"}}
			job.Status.Questions = []v1alpha1.Question{{Number: 1, Digest: "11"}, {Number: 2, Digest: "22"}}
			reply := &v1alpha1.Delegation{}
			reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job", Digest: "22"}
			tc.given(reply, job)

			if got := IsReplyTo(reply, job); got != tc.want {
				t.Errorf("IsReplyTo = %t, want %t", got, tc.want)
			}
		})
	}
}
