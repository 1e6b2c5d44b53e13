// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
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
		if seen = append(seen, fmt.Sprintf("%+v, error %v", j, err)); len(seen) == 3 {
			first = j
		}
	})
	s.StartManager()
	// With an explicit endpoint the operator reads no card, so the third request is the message.
	// Before it come the pings for the RemoteAgent and for the job.
	s.Create(s.RemoteAgent("").Endpoint(relay.URL + "/a2a").Deduplicates().Build())
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
	s.Create(s.Reconciliation("d").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)

	mu.Lock()
	defer mu.Unlock()
	if first.messageID == "" || first.finalizer != v1alpha1.DeliveryFinalizer ||
		first.attempt.Number != 1 || first.attempt.Body == "" {
		t.Errorf("at the first byte the API server held %v; want the messageId, the finalizer and attempt 1", seen)
	}
	if d.Spec.MessageID != first.messageID || d.Status.Delivery.MessageID != first.messageID {
		t.Errorf("the messageId is %q in the spec and %q in the status; it was %q",
			d.Spec.MessageID, d.Status.Delivery.MessageID, first.messageID)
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
	s.owner.Create(s.owner.RemoteAgent("").Endpoint(url).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).OpenTo(nil).Build())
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

// Of two Delegations with one messageId, the operator sends the older and rejects the newer.
func TestMessageIDInUse(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("first").MessageID("m-71").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	s.Create(s.Reconciliation("second").MessageID("m-71").Build())
	if d := s.AwaitPhase("second", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "uses messageId") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-71", 1, 1)
}

// While a message waits for a slot, an older Delegation takes its messageId. The operator sends only the older.
func TestQueuedMessageLosesItsIDToAnOlderDelegation(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil)
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Lookup(v1alpha1.LookupNone, time.Minute).
		With(func(r *v1alpha1.RemoteAgentSpec) { r.Delivery.MaxInFlight = 1 }).Build())
	s.AwaitAgentReady(harness.AgentName)
	older := s.Reconciliation("older").Build()
	older.Spec.Suspend = true
	s.Create(older)
	before := s.AwaitReason("older", v1alpha1.ReasonSuspended).CreationTimestamp
	time.Sleep(time.Until(before.Add(1100 * time.Millisecond))) // creation times are in seconds
	first := relay.Hold()
	s.Create(s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")
	s.Create(s.Reconciliation("younger").MessageID("m-1").Build())
	// Give it time to enter the queue. On a slower machine the test still passes, but proves less.
	s.Remains("younger", time.Second, "unsent", func(d *v1alpha1.Delegation) bool { return d.Annotations[v1alpha1.JournalAnnotation] == "" })
	s.Patch("older", `{"spec":{"messageId":"m-1","suspend":false}}`)
	s.Create(s.Reconciliation("later").Suspended().Build())
	s.AwaitReason("later", v1alpha1.ReasonSuspended) // so the manager's cache has the patch too
	first.Forward(t)
	if d := s.AwaitPhase("younger", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "uses messageId") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	s.AwaitPhase("older", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

// While a journal write with a messageId is pending, no other Delegation may send that id, even if it is older.
func TestPendingJournalWriteReservesItsMessageID(t *testing.T) {
	t.Parallel()
	for name, manifest := range map[string]bool{"messageId from the manifest": true, "generated messageId": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, h := cluster.Space(t), hang(harness.AmendDelegation, "younger")
			agent := harness.StartAgent(t, "--dedup=false")
			s.StartManagerBehind(s.StartAPIProxy(h.around))
			s.Create(s.RemoteAgent(agent.URL).Build())
			s.AwaitAgentReady(harness.AgentName)
			older, younger := s.Reconciliation("older").Build(), s.Reconciliation("younger").Build()
			older.Spec.Suspend = true
			s.Create(older)
			before := s.AwaitReason("older", v1alpha1.ReasonSuspended).CreationTimestamp
			time.Sleep(time.Until(before.Add(1100 * time.Millisecond))) // creation times are in seconds
			if manifest {
				younger.Spec.MessageID = s.Namespace + ".m"
			}
			s.Create(younger)
			h.await(t)
			id := cmp.Or(younger.Spec.MessageID, string(younger.UID))
			s.Kubectl("patch", "delegation", "older", "--type=merge", "--patch", `{"spec":{"messageId":"`+id+`","suspend":false}}`)
			s.Remains("older", 2*time.Second, "unsent", func(d *v1alpha1.Delegation) bool { return d.Annotations[v1alpha1.JournalAnnotation] == "" })
			close(h.release)
			s.AwaitPhase("younger", v1alpha1.PhaseCompleted)
			if d := s.AwaitPhase("older", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "uses messageId") {
				t.Errorf("unexpected status: %s", harness.Describe(d))
			}
			if r := agent.Record(id); r.Received != 1 {
				t.Errorf("%s; want it once", r)
			}
		})
	}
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
		[]string{attempt.Body})
	s.Remains("d", shortConsistencyDelay, "to stay stopped", func(d *v1alpha1.Delegation) bool {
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

func TestChangedMessageUnderTheSameMessageIDDoesNotTakeTheOldResult(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"deduplicates-and-lists": {Deduplicate: true},
		"only-deduplicates":      {Deduplicate: true, NoList: true},
		"only-lists":             {},
	} {
		t.Run("agent "+name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, switches)
			ra := s.RemoteAgent(agent.URL).Named(name)
			if switches.Deduplicate {
				ra.Deduplicates()
			}
			s.Create(ra.Build(), s.ConfigMap(name, map[string]string{"payee": "Alice"}))
			applyAndDelete := func(amount string, phase v1alpha1.Phase, reason v1alpha1.Reason, texts ...string) {
				t.Helper()
				s.Create(s.Script(name, "now").Text("pay "+amount).FileFrom(name, "payee").Agent(name).MessageID(name).Build())
				d := s.AwaitPhase(name, phase)
				if !harness.HasReason(d, reason, texts...) || (phase == v1alpha1.PhaseRejected && len(d.Status.Artifacts) > 0) {
					t.Errorf("pay %s: %s; want reason %s %q", amount, harness.Describe(d), reason, texts)
				}
				s.DeleteWithoutTrace(d)
			}
			applyAndDelete("100 EUR", v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
			applyAndDelete("900 EUR", v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, "another spec.message")
			applyAndDelete("100 EUR", v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
			s.Kubectl("patch", "configmap", name, "--type=merge", "-p", `{"data":{"payee":"Bob"}}`)
			applyAndDelete("100 EUR", v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, "other inputs")
			agent.RequireTasks(name, name)
		})
	}
}
