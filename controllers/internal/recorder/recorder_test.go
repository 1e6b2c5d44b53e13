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

func TestWithRateLimit(t *testing.T) {
	const (
		perSecond = 10
		flood     = 5 * eventBurst
	)

	cases := map[string]struct {
		// earlier is the number of Normal Events that precede the pause.
		earlier     int
		pause       time.Duration
		eventType   string
		emitted     int
		wantWritten int
	}{
		"cuts off a flood of Events": {
			eventType:   corev1.EventTypeNormal,
			emitted:     flood,
			wantWritten: eventBurst,
		},
		"writes a warning during a flood": {
			earlier:     flood,
			eventType:   corev1.EventTypeWarning,
			emitted:     1,
			wantWritten: 1,
		},
		"writes Events at the configured rate after a flood": {
			earlier:     flood,
			pause:       3 * time.Second,
			eventType:   corev1.EventTypeNormal,
			emitted:     flood,
			wantWritten: 3 * perSecond,
		},
		"allows a full burst again after an hour": {
			earlier:     flood,
			pause:       time.Hour,
			eventType:   corev1.EventTypeNormal,
			emitted:     eventBurst,
			wantWritten: eventBurst,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				recorder := events.NewFakeRecorder(2 * flood)
				limited := WithRateLimit(recorder, perSecond)
				emitEvents(limited, corev1.EventTypeNormal, tc.earlier)
				time.Sleep(tc.pause)
				before := len(recorder.Events)

				emitEvents(limited, tc.eventType, tc.emitted)

				if got := len(recorder.Events) - before; got != tc.wantWritten {
					t.Errorf("%d of %d Events were written, want %d", got, tc.emitted, tc.wantWritten)
				}
			})
		})
	}
}

func TestEventsHaveNoControlCharacters(t *testing.T) {
	recorder := events.NewFakeRecorder(1)

	Emit(recorder, &v1alpha1.Delegation{}, nil, "Deliver", record.Event{Reason: "Failed", Message: "a\x1b\u202eb\nc"})

	got := <-recorder.Events
	if want := "Normal Failed ab c"; got != want {
		t.Errorf("got the Event %q, want %q", got, want)
	}
}

func emitEvents(recorder events.EventRecorder, eventType string, count int) {
	for range count {
		recorder.Eventf(&v1alpha1.Delegation{}, nil, eventType, "Working", "Deliver", "the agent works on it")
	}
}
