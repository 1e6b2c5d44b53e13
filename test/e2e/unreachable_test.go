// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// While the agent is down, the Delegation shows the reason and the next attempt, and the operator backs off.
func TestAgentDown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Lookup(v1alpha1.LookupNone, shortSettle).Build(), s.Reconciliation("d").MessageID("m-1").Build())

	// A busy machine makes each pause longer, so only the lower bounds are certain: 1, 2, 4 and 8 s, less 20% jitter.
	var planned time.Time
	for attempts := int32(0); attempts < 4; {
		d := s.Await("d", "to have recorded another failed attempt", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts > attempts })
		requireWaiting(t, d)
		began, next := d.Status.Delivery.LastAttemptTime.Time, d.Status.Delivery.NextAttemptTime.Time
		if attempts = d.Status.Attempts; began.Before(planned) || next.Sub(began) < 400*time.Millisecond<<attempts {
			t.Errorf("attempt %d was planned for %s, began at %s, and the next one is planned for %s", attempts, planned, began, next)
		}
		planned = next
	}
	agent := harness.StartAgent(t, "--listen", address)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Status.RecoveredBy != "" {
		t.Errorf("recoveredBy = %q, though no response was lost", d.Status.RecoveredBy)
	}
	if d.Status.Delivery.NextAttemptTime != nil || d.Status.Delivery.LastError.Message != "" {
		t.Errorf("nextAttemptTime or lastError is still set: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// requireWaiting checks the reason and the time of the next attempt.
func requireWaiting(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	if d.Status.Phase != v1alpha1.PhaseSending && d.Status.Phase != v1alpha1.PhasePending {
		t.Errorf("phase = %q; want Sending or Pending", d.Status.Phase)
	}
	if d.Status.Reason() != v1alpha1.ReasonAgentUnreachable || d.Status.Delivery.LastError.Code != "ConnectionFailed" {
		t.Errorf("%s; want reason AgentUnreachable and the code ConnectionFailed", harness.Describe(d))
	}
	if delivered := harness.Condition(d, v1alpha1.ConditionDelivered); delivered.Status != metav1.ConditionFalse {
		t.Errorf("condition Delivered: %+v; want False: nothing listens there", delivered)
	}
	if d.Status.Delivery.NextAttemptTime == nil || !d.Status.Delivery.NextAttemptTime.After(d.Status.Delivery.LastAttemptTime.Time) {
		t.Fatalf("nextAttemptTime = %v after an attempt at %v; want a later time", d.Status.Delivery.NextAttemptTime, d.Status.Delivery.LastAttemptTime)
	}
}

// The operator sends nothing until it can read the card.
func TestCardUnavailable(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(s.RemoteAgent("http://"+address).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable, "card")
	if d.Status.Phase != v1alpha1.PhasePending || d.Status.Attempts != 0 {
		t.Errorf("%s; want Pending without an attempt", harness.Describe(d))
	}
	agent := harness.StartAgent(t, "--listen", address)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

func TestRetryAfterIsHonoured(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--reject-first-with=429:1:4")
	readVersions := s.WatchVersions("d")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	versions := readVersions(func(d *v1alpha1.Delegation) bool { return d.Status.Reason() == v1alpha1.ReasonAgentBusy })
	d := versions[len(versions)-1]
	if wait := d.Status.Delivery.NextAttemptTime.Sub(d.Status.Delivery.LastAttemptTime.Time); wait < 4*time.Second {
		t.Errorf("the next attempt is after %s; the agent asked for 4s", wait)
	}
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.RecoveredBy != "" || d.Status.Attempts != 2 {
		t.Errorf("%s; want the second attempt to succeed", harness.Describe(d))
	}
	agent.Require("m-1", 2, 1)
}
