// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestExplainRefusedRetry(t *testing.T) {
	cases := map[string]struct {
		given func(*Record)
		want  string
	}{
		"a failed job can be retried": {given: func(*Record) {}},
		"the number of retries is limited": {
			given: func(r *Record) { r.Retry.Number = MaxRetries },
			want:  "the job has had too many retries",
		},
		"work that may have been done needs force": {
			given: func(r *Record) { r.Status.Delivery.State = v1alpha1.DeliveryInDoubt },
			want:  "the work may have been done, and the request lacks force",
		},
		"force repeats work that may have been done": {
			given: func(r *Record) {
				r.Status.Delivery.State = v1alpha1.DeliveryInDoubt
				r.Spec.RetryRequest.Force = true
			},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			r := Read(&v1alpha1.Delegation{Spec: requestRetryOf("m-1"), Status: failedStatus()})
			tc.given(r)

			if got := r.ExplainRefusedRetry(); got != tc.want {
				t.Errorf("the refusal is %q, want %q", got, tc.want)
			}
		})
	}
}
