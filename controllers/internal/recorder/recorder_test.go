// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestLimitEvents(t *testing.T) {
	const perSecond = 10
	synctest.Test(t, func(t *testing.T) {
		recorder := events.NewFakeRecorder(10 * eventBurst)
		limited := WithRateLimit(recorder, perSecond)
		for _, s := range []struct {
			name    string
			after   time.Duration
			kind    string
			n, want int
		}{
			{"a flood of Events is cut off", 0, corev1.EventTypeNormal, 5 * eventBurst, eventBurst},
			{"a warning is written during the flood", 0, corev1.EventTypeWarning, 1, 1},
			{"three seconds later some are written again", 3 * time.Second, corev1.EventTypeNormal, 5 * eventBurst, 3 * perSecond},
			{"after an hour as many as at first are written", time.Hour, corev1.EventTypeNormal, eventBurst, eventBurst},
		} {
			time.Sleep(s.after)
			before := len(recorder.Events)
			for range s.n {
				limited.Eventf(&v1alpha1.Delegation{}, nil, s.kind, "Working", "Deliver", "the agent works on it")
			}
			if got := len(recorder.Events) - before; got != s.want {
				t.Errorf("%s: %d of %d Events, want %d", s.name, got, s.n, s.want)
			}
		}
	})
}

func TestEventsHaveNoControlCharacters(t *testing.T) {
	recorder := events.NewFakeRecorder(1)
	Emit(recorder, &v1alpha1.Delegation{}, nil, "Deliver", record.Event{Reason: "Failed", Message: "a\x1b\u202eb\nc"})
	if got, want := <-recorder.Events, "Normal Failed ab c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
