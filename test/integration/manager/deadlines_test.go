// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The agent may know a manifest's messageId from an earlier cluster. If it is down until the deadline, the message is
// Undelivered. The retry that the condition suggests keeps the messageId.
func TestDeliveryDeadlineBeforeTheAgentCouldBeAsked(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Build(),
		s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
			d.DeliveryDeadline = metav1.Duration{Duration: 4 * time.Second}
		}).Build(),
	)
	d := s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
	if d.Status.Attempts != 0 || !strings.Contains(harness.Ready(d).Message, "may have received it") {
		t.Errorf("%s; want to read that the agent may have the message", harness.Describe(d))
	}
	agent := harness.StartAgent(t, "--listen="+address)
	s.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"deliveryDeadline":"1h"}}`)
	s.RunRemedy("d")
	s.AwaitReason("d", v1alpha1.ReasonCompleted)
	agent.Require("m-1", 1, 1)
}

// The delivery deadline passes while the message waits for a slot. The operator doesn't send it.
func TestDeliveryDeadlinePassesInTheQueue(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	first := relay.Hold()
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).
		With(func(r *v1alpha1.RemoteAgentSpec) { r.Delivery.MaxInFlight = 1 }).Build(), s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")
	late := s.Reconciliation("late").With(func(d *v1alpha1.DelegationSpec) { d.DeliveryDeadline.Duration = 3 * time.Second }).Build()
	s.Create(late)
	s.AwaitPhase("late", v1alpha1.PhaseUndelivered)
	first.Forward(t)
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	agent.Require(string(late.UID), 0, 0)
}

// skewedResponse is the response of an API server whose clock is off.
type skewedResponse struct {
	http.ResponseWriter
	skew time.Duration
}

func (w skewedResponse) WriteHeader(status int) {
	w.Header().Set("Date", time.Now().UTC().Add(w.skew).Format(http.TimeFormat))
	w.ResponseWriter.WriteHeader(status)
}

func (w skewedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// The manager corrects its clock by up to five minutes. A larger error would let a wrong header end all deadlines.
func TestManagerUsesTheClockOfTheAPIServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ skew, correction time.Duration }{
		"manager is ahead":             {-4 * time.Minute, -4 * time.Minute},
		"manager is behind":            {4 * time.Minute, 4 * time.Minute},
		"date is a year in the future": {365 * 24 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(skewedResponse{w, c.skew}, r) })
			}))
			s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build(), s.Reconciliation("d").Build())
			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			journal, err := harness.ReadJournal(d)
			if err != nil {
				t.Fatal(err)
			}
			for _, written := range []time.Time{journal.Started, d.Status.CompletionTime.Time} {
				if want := time.Now().Add(c.correction); written.Sub(want).Abs() > 2*time.Minute {
					t.Errorf("the manager wrote %s; want about %s", written, want)
				}
			}
		})
	}
}
