// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// requirePending waits for a Pending Delegation with a reason, and checks that its conditions name what is missing. It
// must be Stalled if the reason needs a person, and Reconciling otherwise.
func requirePending(t *testing.T, s *harness.Space, name string, reason v1alpha1.Reason, named ...string) *v1alpha1.Delegation {
	t.Helper()
	d := s.AwaitReason(name, reason, named...)
	if d.Status.Phase != v1alpha1.PhasePending {
		t.Errorf("phase = %q; want Pending", d.Status.Phase)
	}
	kind := v1alpha1.ConditionReconciling
	if reason.Class() == v1alpha1.ClassNeedsPerson {
		kind = v1alpha1.ConditionStalled
	}
	requireNamed(t, kind, harness.Condition(d, kind).Message, named)
	return d
}

func requireNamed(t *testing.T, where, message string, named []string) {
	t.Helper()
	for _, name := range named {
		if !strings.Contains(message, name) {
			t.Errorf("condition %s does not name %s: %q", where, name, message)
		}
	}
}

// The Secret is missing, then lacks the key, then is correct. Both objects name each problem, and the message waits.
func TestMissingSecret(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, s.Namespace)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects, `"credentials"`)

	s.RunRemedy("d", "token=FILE", "tocken=<(printf right)")
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, "correct")
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, "correct")
	agent.Require("m-1", 0, 0)

	s.RunRemedy("d", "FILE", "<(printf right)")
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// A GitOps tool fails its sync if it sees Stalled even once. Each object is created only after the operator has
// reported that it is missing.
func TestObjectsThatAreAppliedInTheWrongOrderAreNeverStalled(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	readJob, readRefinement := s.WatchVersions("job"), s.WatchVersions("refinement")
	readAgent := s.WatchAgentVersions(harness.AgentName)

	s.Create(s.Refinement("refinement", "job", "leave out bank fees").Build())
	s.AwaitReason("refinement", v1alpha1.ReasonWaitingForObjects)
	s.Create(s.Delegation("job").FileFrom("september", "ledger.csv").File("bank.csv", harness.BankTable).Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"`+harness.AgentName+`"`)
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"credentials"`)
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}))
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"september"`)
	s.Create(s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable}))

	isCompleted := func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted }
	for _, d := range slices.Concat(readJob(isCompleted), readRefinement(isCompleted)) {
		if meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("%s was Stalled: %s", d.Name, harness.Describe(d))
		}
	}
	for _, ra := range readAgent(func(ra *v1alpha1.RemoteAgent) bool { return !ra.Status.LastContactTime.IsZero() }) {
		if meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("the RemoteAgent was Stalled: %+v", ra.Status.Conditions)
		}
	}
}

// After a 401 the Delegation is Stalled, and the operator waits 15 s. A corrected Secret ends the wait immediately.
func TestWrongToken(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(s.Secret("credentials", map[string]string{"token": "wrong"}), s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build())
	s.AwaitManagerStart() // so that the attempt is refused, and not a lookup
	s.Create(s.Reconciliation("d").Build())
	refused := requirePending(t, s, "d", v1alpha1.ReasonAuthenticationFailed, "Secret")
	requireStatus(t, refused, status.FailedStatus)
	if refused.Status.Delivery.NextAttemptTime == nil {
		t.Fatalf("%s; want a next attempt", harness.Describe(refused))
	}
	agent.Require(refused.Spec.MessageID, 0, 0)

	s.RunRemedy("d", "FILE", "<(printf right)")
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if !d.Status.Delivery.LastAttemptTime.Before(refused.Status.Delivery.NextAttemptTime) {
		t.Errorf("delivered by the attempt at %v, planned before the Secret changed for %v; want it immediately",
			d.Status.Delivery.LastAttemptTime, refused.Status.Delivery.NextAttemptTime)
	}
	requireStatus(t, d, status.CurrentStatus)
	if d.Status.RecoveredBy != "" {
		t.Errorf("recoveredBy = %q, though no response was lost", d.Status.RecoveredBy)
	}
	agent.Require(refused.Spec.MessageID, 1, 1)
}

// The ConfigMap is missing, and then lacks a key.
func TestMissingMessageSource(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(),
		s.Delegation("d").FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv").MessageID("m-1").Build())
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, s.Namespace, "parts[1]")
	source := s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable})
	s.Create(source)
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, `"bank.csv"`, "parts[2]")
	agent.Require("m-1", 0, 0)
	source.Data["bank.csv"] = harness.BankTable
	if err := s.Client.Update(t.Context(), source); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

// The ConfigMap changes between two attempts. The operator never sends a second body under the same messageId.
func TestMessageSourceChanged(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	// Retry-After leaves time for the change before the next attempt.
	agent := harness.StartAgent(t, "--reject-first-with=503:1:20")
	s.StartManager()
	source := s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable, "bank.csv": harness.BankTable})
	s.Create(source, s.RemoteAgent(agent.URL).Build(),
		s.Delegation("d").FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv").MessageID("m-1").Build())
	agent.AwaitReceived("m-1", 1)
	source.Data["bank.csv"] += "B-2,2026-09-02,Landlord,RENT-2,Rent,-100.00\n"
	if err := s.Client.Update(t.Context(), source); err != nil {
		t.Fatal(err)
	}
	d := s.AwaitReason("d", v1alpha1.ReasonInputChanged)
	attempt, err := harness.ReadJournal(d)
	if err != nil {
		t.Fatal(err)
	}
	requireNamed(t, v1alpha1.ConditionStalled, harness.Condition(d, v1alpha1.ConditionStalled).Message,
		[]string{"kubectl delete delegation -n " + s.Namespace + " d", attempt.Body})
	s.Remains("d", shortSettle, "to stay stopped", func(d *v1alpha1.Delegation) bool {
		return d.Status.Reason() == v1alpha1.ReasonInputChanged
	})
	agent.Require("m-1", 1, 0)

	source.Data["bank.csv"] = harness.BankTable
	if err := s.Client.Update(t.Context(), source); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 2, 1)
}
