// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The agent may know a manifest's messageId from an earlier cluster. The retry that the condition suggests therefore
// keeps the messageId.
func TestMessageIsUndeliveredIfTheDeadlinePassesBeforeItsLookup(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()

	s.Create(
		s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Build(),
		s.Reconciliation("d").MessageID("m-1").DeliveryDeadline(4*time.Second).Build(),
	)

	d := s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
	if d.Status.Attempts != 0 {
		t.Errorf("attempts = %d; want 0", d.Status.Attempts)
	}
	requireNamed(t, v1alpha1.ConditionReady, harness.Ready(d).Message, []string{"may have received it"})

	agent := harness.StartAgent(t, "--listen="+address)
	s.Patch("d", `{"spec":{"deliveryDeadline":"1h"}}`)
	s.RunRemedy("d")

	s.AwaitReason("d", v1alpha1.ReasonCompleted)
	agent.Require("m-1", 1, 1)
}

func TestMessageIsNotSentIfTheDeadlinePassesInTheQueue(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	first := relay.Hold()
	s.StartManager()
	s.Create(singleSlotAgent(s, relay.URL).Build(), s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")

	late := s.Reconciliation("late").DeliveryDeadline(3 * time.Second).Build()
	s.Create(late)

	s.AwaitPhase("late", v1alpha1.PhaseUndelivered)

	first.Forward(t)

	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	agent.Require(string(late.UID), 0, 0)
}

// The manager corrects its clock by up to five minutes. A larger error would let a wrong header end all deadlines.
func TestManagerUsesTheClockOfTheAPIServer(t *testing.T) {
	t.Parallel()
	const tolerance = 2 * time.Minute
	tests := map[string]struct {
		serverSkew     time.Duration
		wantCorrection time.Duration
	}{
		"follows a server that is behind": {
			serverSkew:     -4 * time.Minute,
			wantCorrection: -4 * time.Minute,
		},
		"follows a server that is ahead": {
			serverSkew:     4 * time.Minute,
			wantCorrection: 4 * time.Minute,
		},
		"ignores a date that is a year in the future": {
			serverSkew:     365 * 24 * time.Hour,
			wantCorrection: 0,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t)
			s.StartManagerBehind(s.StartAPIProxy(skewDateHeader(tc.serverSkew)))

			s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())

			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			want := time.Now().Add(tc.wantCorrection)
			if started := decodedJournal(t, d).Started; started.Sub(want).Abs() > tolerance {
				t.Errorf("the attempt started at %s; want about %s", started, want)
			}
			if completed := d.Status.CompletionTime.Time; completed.Sub(want).Abs() > tolerance {
				t.Errorf("completionTime = %s; want about %s", completed, want)
			}
		})
	}
}

// skewDateHeader makes the responses look like those of an API server whose clock is off.
func skewDateHeader(skew time.Duration) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(skewedResponse{ResponseWriter: w, skew: skew}, r)
		})
	}
}

type skewedResponse struct {
	http.ResponseWriter
	skew time.Duration
}

func (w skewedResponse) WriteHeader(status int) {
	w.Header().Set("Date", time.Now().UTC().Add(w.skew).Format(http.TimeFormat))
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets the proxy flush the events of a watch.
func (w skewedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }
