// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/google/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// journal is what the API server has stored about a message.
type journal struct {
	messageID, finalizer string
	attempt              harness.Journal
}

// readJournal reads from the API server, without a cache.
func readJournal(ctx context.Context, s *harness.Space, name string) (journal, error) {
	d := &v1alpha1.Delegation{}
	if err := s.Client.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: name}, d); err != nil {
		return journal{}, err
	}
	j := journal{messageID: d.Spec.MessageID}
	if len(d.Finalizers) > 0 {
		j.finalizer = d.Finalizers[0]
	}
	var err error
	j.attempt, err = harness.ReadJournal(d)
	return j, err
}

func TestTheMessageIDIsStoredBeforeTheFirstByte(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=500ms")
	var mu sync.Mutex
	var seen []string
	var first journal
	relay := harness.StartRelay(t, agent.URL, func() {
		j, err := readJournal(t.Context(), s, "d")
		mu.Lock()
		defer mu.Unlock()
		if seen = append(seen, fmt.Sprintf("%+v, error %v", j, err)); len(seen) == 1 {
			first = j
		}
	})
	s.StartManager()
	// With an explicit endpoint the operator reads no card, so the first request is the message.
	s.Create(s.RemoteAgent("").Endpoint(relay.URL + "/a2a").Deduplicates().Build())
	s.AwaitManagerStart()
	s.Create(s.Reconciliation("d").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)

	mu.Lock()
	defer mu.Unlock()
	if first.messageID == "" || first.finalizer != v1alpha1.DeliveryFinalizer ||
		first.attempt.Number != 1 || first.attempt.Body == "" {
		t.Errorf("at the first byte the API server held %v; want the messageId, the finalizer and attempt 1", seen)
	}
	if d.Spec.MessageID != first.messageID || d.Status.Delivery.MessageID != first.messageID {
		t.Errorf("the messageId is %q in the spec and %q in the status; it was %q", d.Spec.MessageID, d.Status.Delivery.MessageID, first.messageID)
	}
	if d.Spec.ContextID != "" || d.Status.ContextID == "" {
		t.Errorf("the contextId is %q in the spec and %q in the status; want it only in the status", d.Spec.ContextID, d.Status.ContextID)
	}
	agent.Require(d.Spec.MessageID, 1, 1)
	if len(agent.Ledger()) != 1 {
		t.Errorf("the agent saw %v; want the one message", agent.Ledger())
	}
}

// A generated messageId survives lost responses, a restart and an attempt to remove it.
func TestAMintedMessageIDStays(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=2", "--delay=1s")
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())
	minted := s.AwaitJournal("d").Spec.MessageID
	if minted == "" {
		t.Fatal("an attempt is on record without a messageId")
	}
	if out, err := s.TryKubectl("patch", "delegation", "d", "--type=json", `--patch=[{"op":"remove","path":"/spec/messageId"}]`); err == nil {
		t.Errorf("the messageId could be removed: %s", out)
	}
	agent.AwaitReceived(minted, 1)
	manager.Kill()
	s.StartManager()
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Spec.MessageID != minted {
		t.Errorf("messageId = %q; it was %q", d.Spec.MessageID, minted)
	}
	if r := agent.Record(minted); len(agent.Ledger()) != 1 || r.Accepted != 1 || r.Bodies != 1 {
		t.Errorf("the agent saw %v; want one message with one task", agent.Ledger())
	}
}

// Some agents, such as those of LangGraph, refuse a contextId that isn't a UUID.
func TestAgentThatAcceptsOnlyUUIDsAsContextIDs(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		m := call.Params.Message
		if id, err := uuid.Parse(m.ContextID); err != nil || id.String() != m.ContextID || id.Variant() != uuid.RFC4122 {
			return harness.RPCResponse{Error: map[string]any{"code": -32602, "message": "contextId must be a UUID"}}
		}
		task := map[string]any{"id": uuid.NewString(), "contextId": m.ContextID, "status": map[string]any{"state": v1alpha1.TaskStateCompleted}}
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})
	s.owner.Create(s.owner.RemoteAgent("").Endpoint(url).Lookup(v1alpha1.LookupNone, shortSettle).OpenTo(nil).Build())
	own := uuid.NewString()
	for _, from := range []*harness.Space{s.owner, s.a} {
		begin := func(name string) *harness.DelegationBuilder {
			return from.Delegation(name).AgentIn(s.owner.Namespace, harness.AgentName)
		}
		from.Create(begin("no-ids").Build(), begin("message-id").MessageID("m-1").Build(),
			begin("uuid").ContextID(own).Build(), begin("word").ContextID("september").Build())
		for _, name := range []string{"no-ids", "message-id", "uuid"} {
			from.AwaitPhase(name, v1alpha1.PhaseCompleted)
		}
	}
	// The operator maps a tenant's contextId to a UUID, and sends the owner's as it is.
	s.a.AwaitPhase("word", v1alpha1.PhaseCompleted)
	s.owner.AwaitReason("word", v1alpha1.ReasonRejected, "must be a UUID")
	if got := s.owner.Get("uuid").Status.ContextID; got != own {
		t.Errorf("the owner's contextId was sent as %q; want %q", got, own)
	}
}
