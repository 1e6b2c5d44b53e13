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

	var attempts []harness.Journal
	for n := int32(1); n <= 4; n++ {
		d := s.Await("d", "to have recorded another failed attempt", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts >= n })
		attempt := requireWaiting(t, d)
		attempts = append(attempts, attempt)
	}
	first, last := attempts[1].Started.Sub(attempts[0].Started), attempts[3].Started.Sub(attempts[2].Started)
	if last < 2*first {
		t.Errorf("the attempts don't become rarer: %s between the first two, %s between the last two", first, last)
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

// requireWaiting checks the reason and the time of the next attempt, and returns the journal.
func requireWaiting(t *testing.T, d *v1alpha1.Delegation) harness.Journal {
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
		t.Errorf("nextAttemptTime = %v after an attempt at %v; want a later time", d.Status.Delivery.NextAttemptTime, d.Status.Delivery.LastAttemptTime)
	}
	attempt, err := harness.ReadJournal(d)
	if err != nil {
		t.Fatal(err)
	}
	return attempt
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
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.AwaitReason("d", v1alpha1.ReasonAgentBusy)
	if wait := d.Status.Delivery.NextAttemptTime.Sub(d.Status.Delivery.LastAttemptTime.Time); wait < 4*time.Second {
		t.Errorf("the next attempt is after %s; the agent asked for 4s", wait)
	}
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.RecoveredBy != "" || d.Status.Attempts != 2 {
		t.Errorf("%s; want the second attempt to succeed", harness.Describe(d))
	}
	agent.Require("m-1", 2, 1)
}

// After each 500 the operator resends the identical message, with a growing backoff.
func TestServerErrorsBackOff(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--status-for=SendMessage:500:3")
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	began := time.Now()
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	// The backoffs are 1, 2 and 4 s, less at most 20% jitter.
	if took := time.Since(began); took < 5600*time.Millisecond {
		t.Errorf("three pauses took %s", took)
	}
	if n := relay.Calls()[harness.SendMessage]; n != 4 || d.Status.Attempts != 4 {
		t.Errorf("%d calls and %d attempts; want 4", n, d.Status.Attempts)
	}
	agent.Require("m-1", 4, 1)
}
