// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"regexp"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	toolscache "k8s.io/client-go/tools/cache"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDeliveryGaugesFollowTheWindow(t *testing.T) {
	tests := map[string]struct {
		given        func(*v1alpha1.Delegation)
		wantOldest   string
		wantDeadline string
	}{
		"a job before its start isn't counted, whatever its reason": {
			given: func(d *v1alpha1.Delegation) {
				d.Spec.NotBefore = &metav1.Time{Time: time.Now().Add(time.Hour)}
				d.Spec.NotAfter = &metav1.Time{Time: time.Now().Add(2 * time.Hour)}
			},
		},
		"a job is undelivered since its start": {
			given: func(d *v1alpha1.Delegation) {
				d.Spec.NotBefore = new(metav1.Unix(500, 0))
				d.Spec.NotAfter = new(metav1.Unix(900, 0))
			},
			wantOldest:   "500",
			wantDeadline: "900",
		},
		"notAfter is the deadline of a refused message": {
			given: func(d *v1alpha1.Delegation) {
				d.Spec.NotAfter = new(metav1.Unix(900, 0))
				d.Annotations = map[string]string{v1alpha1.JournalAnnotation: `{"number":1,"body":"x","deadline":"1970-01-01T00:04:00Z"}`}
				d.Status.Attempts = 1
				d.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
			},
			wantOldest:   "100",
			wantDeadline: "900",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			job := delegationTo("finance", v1alpha1.PhasePending, "AgentUnreachable", 100)
			test.given(job)
			c := newCollector(t)
			c.delegations = []toolscache.Store{newStore(t, job)}

			page := scrape(c)

			assert.Equal(t, "the oldest undelivered", gaugeValue(page, "oldest_undelivered"), test.wantOldest)
			assert.Equal(t, "the next deadline", gaugeValue(page, "next_deadline"), test.wantDeadline)
		})
	}
}

// gaugeValue returns the value of a timestamp's only series, or "" if there is none.
func gaugeValue(page, name string) string {
	match := regexp.MustCompile(name + `_timestamp_seconds{.*} (.*)`).FindStringSubmatch(page)
	if match == nil {
		return ""
	}
	return match[1]
}
