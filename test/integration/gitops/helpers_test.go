// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// outcome is how a Delegation ends after it was created again.
type outcome struct {
	Phase       v1alpha1.Phase
	Reason      v1alpha1.Reason
	RecoveredBy v1alpha1.Recovery
}

var (
	completed   = outcome{Phase: v1alpha1.PhaseCompleted, Reason: "Completed"}
	found       = outcome{Phase: v1alpha1.PhaseCompleted, Reason: "Completed", RecoveredBy: v1alpha1.RecoveredByLookup}
	undelivered = outcome{Phase: v1alpha1.PhaseUndelivered, Reason: v1alpha1.ReasonEarlierDeliveryUnknown}
)

// requireOutcome waits until a Delegation has settled, checks its outcome, and returns it.
func requireOutcome(t *testing.T, s *harness.Space, name string, want outcome) *v1alpha1.Delegation {
	t.Helper()
	d := s.Await(name, "to settle", settled)

	got := outcome{Phase: d.Status.Phase, Reason: d.Status.Reason(), RecoveredBy: d.Status.RecoveredBy}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("outcome of %s (-want +got):\n%s%s", name, diff, harness.Describe(d))
	}

	return d
}

// tasks is what the agent has made of each message.
func tasks(agent *harness.Agent) map[string][]string {
	out := map[string][]string{}
	for id, r := range agent.Ledger() {
		out[id] = r.TaskIDs
	}
	return out
}

// requireTasks requires the agent to have the very tasks that it had before, and each message with one body.
func requireTasks(t *testing.T, agent *harness.Agent, before map[string][]string) {
	t.Helper()
	if diff := cmp.Diff(before, tasks(agent)); diff != "" {
		t.Errorf("the agent's tasks, -before +after:\n%s", diff)
	}

	for _, r := range agent.Ledger() {
		if r.Bodies > 1 {
			t.Errorf("%s; want one body", r)
		}
	}
}

// settled reports whether the operator has nothing more to do for a Delegation.
func settled(d *v1alpha1.Delegation) bool {
	hasEnded := d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
	return hasEnded && isObserved(d)
}

func isObserved(d *v1alpha1.Delegation) bool { return d.Status.ObservedGeneration == d.Generation }

func hasTask(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func requireNewObjectWithSameTask(t *testing.T, original, got *v1alpha1.Delegation) {
	t.Helper()
	if got.UID == original.UID {
		t.Errorf("%s still has the UID %s; want a new object", got.Name, got.UID)
	}
	if got.Status.TaskID != original.Status.TaskID {
		t.Errorf("%s; want the task %s", harness.Describe(got), original.Status.TaskID)
	}
}
