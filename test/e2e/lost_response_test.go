// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// contract is an agent's behavior, and the expected outcome of a message whose first response is lost.
type contract struct {
	name  string
	flags []string
	phase v1alpha1.Phase
	by    v1alpha1.Recovery
	// received is how often the agent gets the message: once, unless it deduplicates.
	received int
	// settle is short if the test waits for it to pass.
	settle time.Duration
}

const (
	// shortAttempt includes the journal write, so it has to outlast a stall of the API server.
	shortAttempt = 6 * time.Second
	shortSettle  = 2 * time.Second
)

var contracts = []contract{
	{name: "deduplication", settle: time.Minute,
		phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByReplay, received: 2},
	{name: "history only", flags: []string{"--dedup=false"}, settle: time.Minute,
		phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByLookup, received: 1},
	{name: "neither deduplication nor history", flags: []string{"--dedup=false", "--history=false"}, settle: shortSettle,
		phase: v1alpha1.PhaseUnknown, received: 1},
}

// remoteAgent builds the RemoteAgent. The card declares deduplication.
func (c contract) remoteAgent(s *harness.Space, url string) *v1alpha1.RemoteAgent {
	return s.RemoteAgent(url).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, c.settle).Build()
}

// requireRecovered waits for the expected outcome and compares it with the agent's ledger.
func (c contract) requireRecovered(t *testing.T, s *harness.Space, agent *harness.Agent, name, messageID string) {
	t.Helper()
	d := s.AwaitPhase(name, c.phase)
	if d.Status.RecoveredBy != c.by {
		t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, c.by)
	}
	agent.Require(messageID, c.received, 1)
	if c.phase == v1alpha1.PhaseCompleted {
		if made := agent.Record(messageID).TaskIDs[0]; d.Status.TaskID != made {
			t.Errorf("taskId = %q; the agent made %q", d.Status.TaskID, made)
		}
	}
}

// The defaults of a RemoteAgent include the lookup.
func TestLostResponseWithDefaults(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--dedup=false")
	s.StartManager()
	u := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"cardURL": agent.URL}}}
	u.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("RemoteAgent"))
	u.SetNamespace(s.Namespace)
	u.SetName(harness.AgentName)
	s.Create(u, s.Reconciliation("d").MessageID("m-1").Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, v1alpha1.RecoveredByLookup)
	}
	agent.Require("m-1", 1, 1)
}
