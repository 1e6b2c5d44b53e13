// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestMessageIDStaysDeliveredWhileARetryIsUnsent(t *testing.T) {
	d := journal(`{"retry":{"number":1,"earlierTasks":1,"earlierAttempts":1}}`)
	d.Status.Delivery.Retry = 1

	if got := Summarize(d).IDUse; got != IDDelivered {
		t.Errorf("IDUse = %s, want %s", got, IDDelivered)
	}
}

func TestResultsExpiry(t *testing.T) {
	cases := map[string]struct {
		storedBytes int64
		want        time.Time
	}{
		"stored results expire after their TTL": {storedBytes: 1, want: start.Add(time.Minute)},
		"nothing expires if nothing is stored":  {},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := newJob()
			d.Spec.Output.TTLSecondsAfterFinished = new(int32(60))
			d.Status.CompletionTime = &metav1.Time{Time: start}
			d.Status.StoredBytes = tc.storedBytes

			if got := Summarize(d).ResultsExpiry; !got.Equal(tc.want) {
				t.Errorf("the results expire at %s, want %s", got, tc.want)
			}
		})
	}
}
