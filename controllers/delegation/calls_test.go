// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestErrorsMayQuoteAnyMessageOfTheTask(t *testing.T) {
	var plain, secret, replied, reply v1alpha1.Delegation
	secret.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}
	reply.UID = "first"
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}
	replied.Status.Questions = []v1alpha1.Question{{Reply: &v1alpha1.Reply{UID: reply.UID}}}
	second := reply.DeepCopy()
	second.UID = "second"

	for _, c := range []struct {
		name   string
		d, job *v1alpha1.Delegation
		want   bool
	}{
		{"a plain job", &plain, nil, false},
		{"a job with valueFrom", &secret, nil, true},
		{"a job with a reply", &replied, nil, true},
		{"the first reply to a plain job", &reply, &replied, false},
		{"a later reply", second, &replied, true},
		{"a reply to a job with valueFrom", &reply, &secret, true},
		{"a reply to a deleted job", &reply, nil, true},
	} {
		if got := mayQuoteValueFrom(c.d, record.Summarize(c.job)); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
