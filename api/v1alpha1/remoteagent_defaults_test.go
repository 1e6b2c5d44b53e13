// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"reflect"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestEffectiveSettings(t *testing.T) {
	seconds := func(n time.Duration) metav1.Duration { return metav1.Duration{Duration: n * time.Second} }
	defaults := RemoteAgentSpec{
		Delivery: Delivery{AttemptTimeout: seconds(300), MaxInFlight: 4, ReturnImmediately: new(true)},
		Updates:  Updates{Mode: UpdatesAuto, PollInterval: seconds(2), MaxPollInterval: seconds(60)},
	}
	custom := RemoteAgentSpec{
		Delivery: Delivery{AttemptTimeout: seconds(1), MaxActiveTasks: 2, MaxInFlight: 3, RequestsPerMinute: 4, ReturnImmediately: new(false)},
		Updates:  Updates{Mode: UpdatesPoll, PollInterval: seconds(5), MaxPollInterval: seconds(6)},
	}

	for name, c := range map[string]struct {
		spec RemoteAgentSpec
		want RemoteAgentSpec
	}{
		"unset fields get their defaults": {want: defaults},
		"set fields are kept":             {spec: custom, want: custom},
	} {
		t.Run(name, func(t *testing.T) {
			ra := &RemoteAgent{Spec: c.spec}

			if got := ra.EffectiveDelivery(); !reflect.DeepEqual(got, c.want.Delivery) {
				t.Errorf("EffectiveDelivery() = %+v, want %+v", got, c.want.Delivery)
			}
			if got := ra.EffectiveUpdates(); got != c.want.Updates {
				t.Errorf("EffectiveUpdates() = %+v, want %+v", got, c.want.Updates)
			}
		})
	}
}

func TestMoreMessagesMayBeInFlightAtAnAgentThatDeduplicates(t *testing.T) {
	ra := &RemoteAgent{}
	ra.Status.Deduplication = &DeduplicationStatus{Mode: DeduplicationMessageID, Retention: &metav1.Duration{Duration: time.Hour}}

	if got := ra.EffectiveDelivery().MaxInFlight; got != 16 {
		t.Errorf("maxInFlight is %d, want 16", got)
	}
}
