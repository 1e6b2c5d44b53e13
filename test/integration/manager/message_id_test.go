// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestTheMessageIDIsStoredBeforeTheFirstByte(t *testing.T) {
	t.Parallel()
	// With an explicit endpoint the operator reads no card, so the third request is the message.
	// Before it come the pings for the RemoteAgent and for the job.
	const messageRequest = 3
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=500ms")
	var requests atomic.Int32
	var atFirstByte atomic.Pointer[storedMessage]
	relay := harness.StartRelay(t, agent.URL, func() {
		request := requests.Add(1)
		if request == messageRequest {
			atFirstByte.Store(new(readStoredMessage(t.Context(), s, "d")))
		}
	})
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint(relay.URL + "/a2a").Deduplicates().Build())
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)

	s.Create(s.Reconciliation("d").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)

	stored := atFirstByte.Load()
	if stored == nil {
		t.Fatalf("the relay got %d requests; want at least %d", requests.Load(), messageRequest)
	}
	requireFirstAttemptStored(t, stored)

	if d.Spec.MessageID != stored.messageID {
		t.Errorf("spec.messageId = %q; want still %q", d.Spec.MessageID, stored.messageID)
	}
	if got := d.Status.Delivery.MessageID; got != stored.messageID {
		t.Errorf("status.delivery.messageId = %q; want %q", got, stored.messageID)
	}
	if d.Spec.ContextID != "" || d.Status.ContextID == "" {
		t.Errorf("the contextId is %q in the spec and %q in the status; want it only in the status", d.Spec.ContextID, d.Status.ContextID)
	}

	agent.Require(d.Spec.MessageID, 1, 1)
	if ledger := agent.Ledger(); len(ledger) != 1 {
		t.Errorf("the agent saw %v; want one message", ledger)
	}
}

func TestGeneratedMessageIDSurvivesLostResponsesARestartAndAPatch(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=2", "--delay=1s")
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())
	generated := s.AwaitJournal("d").Spec.MessageID
	if generated == "" {
		t.Fatal("spec.messageId is empty; want it to be stored with the journal")
	}

	out, err := s.TryKubectl("patch", "delegation", "d", "--type=json", `--patch=[{"op":"remove","path":"/spec/messageId"}]`)
	if err == nil {
		t.Errorf("removing the messageId succeeded: %s; want a refusal", out)
	}

	agent.AwaitReceived(generated, 1)
	manager.Kill()
	s.StartManager()

	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Spec.MessageID != generated {
		t.Errorf("spec.messageId = %q; want still %q", d.Spec.MessageID, generated)
	}
	if ledger := agent.Ledger(); len(ledger) != 1 {
		t.Errorf("the agent saw %v; want one message", ledger)
	}
	if record := agent.Record(generated); record.Accepted != 1 || record.Bodies != 1 {
		t.Errorf("%s; want one body and one task", record)
	}
}

// Some agents, such as those of LangGraph, refuse a contextId that isn't a UUID.
func TestAgentThatAcceptsOnlyUUIDsAsContextIDs(t *testing.T) {
	t.Parallel()
	spaces := startTenants(t)
	owner := spaces.owner
	tenant := spaces.a
	url := harness.StartRPCAgent(t, completeOnlyInUUIDContext)
	owner.Create(owner.RemoteAgent("").Endpoint(url).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).OpenTo(nil).Build())
	chosenUUID := uuid.NewString()

	for _, s := range []*harness.Space{owner, tenant} {
		job := func(name string) *harness.DelegationBuilder {
			return s.Delegation(name).AgentIn(owner.Namespace, harness.AgentName)
		}
		s.Create(
			job("no-ids").Build(),
			job("message-id").MessageID("m-1").Build(),
			job("uuid").ContextID(chosenUUID).Build(),
			job("word").ContextID("september").Build(),
		)
	}

	t.Run("a generated contextId is a UUID", func(t *testing.T) {
		for _, s := range []*harness.Space{owner.In(t), tenant.In(t)} {
			s.AwaitPhase("no-ids", v1alpha1.PhaseCompleted)
			s.AwaitPhase("message-id", v1alpha1.PhaseCompleted)
		}
	})

	t.Run("a tenant's contextId is mapped to a UUID", func(t *testing.T) {
		tenant.In(t).AwaitPhase("uuid", v1alpha1.PhaseCompleted)
		tenant.In(t).AwaitPhase("word", v1alpha1.PhaseCompleted)
	})

	t.Run("the owner's contextId is sent as it is", func(t *testing.T) {
		owner.In(t).AwaitReason("word", v1alpha1.ReasonRejected, "must be a UUID")

		d := owner.In(t).AwaitPhase("uuid", v1alpha1.PhaseCompleted)
		if d.Status.ContextID != chosenUUID {
			t.Errorf("status.contextId = %q; want %q", d.Status.ContextID, chosenUUID)
		}
	})
}

// Of two Delegations with one messageId, the operator sends the older and rejects the newer.
func TestMessageIDInUse(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("first").MessageID("m-1").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)

	s.Create(s.Reconciliation("second").MessageID("m-1").Build())

	requireRejectedForItsMessageID(t, s, "second")
	agent.Require("m-1", 1, 1)
}

// While a message waits for a slot, an older Delegation takes its messageId. The operator sends only the older.
func TestQueuedMessageLosesItsIDToAnOlderDelegation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(singleSlotAgent(s, relay.URL).Lookup(v1alpha1.LookupNone, time.Minute).Build())
	s.AwaitAgentReady(harness.AgentName)
	createOlderSuspendedJob(t, s, "older")

	first := relay.Hold()
	s.Create(s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")
	s.Create(s.Reconciliation("younger").MessageID("m-1").Build())
	// Give it time to enter the queue. On a slower machine the test still passes, but proves less.
	s.Remains("younger", time.Second, "to have no journal", lacksJournal)

	s.Patch("older", `{"spec":{"messageId":"m-1","suspend":false}}`)
	s.Create(s.Reconciliation("later").Suspended().Build())
	s.AwaitReason("later", v1alpha1.ReasonSuspended) // so the manager's cache has the patch too
	first.Forward(t)

	requireRejectedForItsMessageID(t, s, "younger")
	s.AwaitPhase("older", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

// While a journal write with a messageId is pending, no other Delegation may send that id, even if it is older.
func TestPendingJournalWriteReservesItsMessageID(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		specMessageID string
	}{
		"messageId from the manifest": {specMessageID: "reserved"},
		"generated messageId":         {specMessageID: ""},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, "--dedup=false")
			blocker := newWriteBlocker(harness.AmendDelegation, "younger")
			s.StartManagerBehind(s.StartAPIProxy(blocker.around))
			s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(harness.Patience).Build())
			s.AwaitAgentReady(harness.AgentName)
			createOlderSuspendedJob(t, s, "older")

			younger := s.Reconciliation("younger").MessageID(tc.specMessageID).Build()
			s.Create(younger)
			blocker.awaitBlocked(t)
			messageID := cmp.Or(tc.specMessageID, string(younger.UID))

			s.Patch("older", fmt.Sprintf(`{"spec":{"messageId":%q,"suspend":false}}`, messageID))

			s.Remains("older", quietPeriod, "to have no journal", lacksJournal)

			blocker.release()

			s.AwaitPhase("younger", v1alpha1.PhaseCompleted)
			requireRejectedForItsMessageID(t, s, "older")
			if record := agent.Record(messageID); record.Received != 1 {
				t.Errorf("%s; want it received once", record)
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
	s.Create(
		source,
		s.RemoteAgent(agent.URL).Build(),
		s.Delegation("d").FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv").MessageID("m-1").Build(),
	)
	agent.AwaitReceived("m-1", 1)

	source.Data["bank.csv"] += "B-2,2026-09-02,Landlord,RENT-2,Rent,-100.00\n"
	updateStoredObject(t, s, source)

	d := s.AwaitReason("d", v1alpha1.ReasonInputChanged)
	sentDigest := decodedJournal(t, d).Body
	requireNamed(t, v1alpha1.ConditionStalled, harness.Condition(d, v1alpha1.ConditionStalled).Message, []string{sentDigest})
	s.Remains("d", quietPeriod, "to stay stalled", func(d *v1alpha1.Delegation) bool {
		return d.Status.Reason() == v1alpha1.ReasonInputChanged
	})
	agent.Require("m-1", 1, 0)

	source.Data["bank.csv"] = harness.BankTable
	updateStoredObject(t, s, source)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 2, 1)
}

func TestChangedMessageUnderTheSameMessageIDDoesNotTakeTheOldResult(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	agents := map[string]harness.Switches{
		"deduplicates-and-lists": {Deduplicate: true},
		"only-deduplicates":      {Deduplicate: true, NoList: true},
		"only-lists":             {},
	}
	for name, switches := range agents {
		t.Run("agent "+name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			agent := harness.StartScriptedAgent(t, switches)
			remoteAgent := s.RemoteAgent(agent.URL).Named(name)
			if switches.Deduplicate {
				remoteAgent.Deduplicates()
			}
			s.Create(remoteAgent.Build(), s.ConfigMap(name, map[string]string{"payee": "Alice"}))
			payment := func(amount string) *v1alpha1.Delegation {
				return s.Script(name, "now").Text("pay "+amount).FileFrom(name, "payee").Agent(name).MessageID(name).Build()
			}

			requireCompletedThenDelete(t, s, payment("100 EUR"))
			requireIDConflictThenDelete(t, s, payment("900 EUR"), "another spec.message")
			requireCompletedThenDelete(t, s, payment("100 EUR"))

			s.Kubectl("patch", "configmap", name, "--type=merge", "-p", `{"data":{"payee":"Bob"}}`)

			requireIDConflictThenDelete(t, s, payment("100 EUR"), "other inputs")
			agent.RequireTasks(name, name)
		})
	}
}

// requireCompletedThenDelete creates a Delegation, checks that it completes, and deletes it without a trace.
func requireCompletedThenDelete(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	s.Create(d)

	completed := s.AwaitPhase(d.Name, v1alpha1.PhaseCompleted)
	requireReadyReason(t, completed, v1alpha1.ReasonCompleted)

	s.DeleteWithoutTrace(completed)
}

// requireIDConflictThenDelete creates a Delegation, checks that it is rejected without results because its messageId
// belongs to a different message, and deletes it without a trace.
func requireIDConflictThenDelete(t *testing.T, s *harness.Space, d *v1alpha1.Delegation, difference string) {
	t.Helper()
	s.Create(d)

	rejected := s.AwaitPhase(d.Name, v1alpha1.PhaseRejected)
	requireReadyReason(t, rejected, v1alpha1.ReasonMessageIDInUse, difference)
	if artifacts := rejected.Status.Artifacts; len(artifacts) > 0 {
		t.Errorf("the rejected Delegation has the artifacts %+v; want none", artifacts)
	}

	s.DeleteWithoutTrace(rejected)
}

func requireRejectedForItsMessageID(t *testing.T, s *harness.Space, name string) {
	t.Helper()
	requireReadyReason(t, s.AwaitPhase(name, v1alpha1.PhaseRejected), v1alpha1.ReasonMessageIDInUse, "uses messageId")
}

// createOlderSuspendedJob creates a suspended Delegation, and waits until any new one would be younger.
func createOlderSuspendedJob(t *testing.T, s *harness.Space, name string) {
	t.Helper()
	s.Create(s.Reconciliation(name).Suspended().Build())
	created := s.AwaitReason(name, v1alpha1.ReasonSuspended).CreationTimestamp

	time.Sleep(time.Until(created.Add(1100 * time.Millisecond))) // a creationTimestamp counts in seconds
}

func lacksJournal(d *v1alpha1.Delegation) bool {
	return d.Annotations[v1alpha1.JournalAnnotation] == ""
}

// completeOnlyInUUIDContext responds with a completed task if the contextId is a UUID in canonical form.
func completeOnlyInUUIDContext(call harness.RPCCall) harness.RPCResponse {
	contextID := call.Params.Message.ContextID
	id, err := uuid.Parse(contextID)
	isCanonical := id.String() == contextID && id.Variant() == uuid.RFC4122
	if err != nil || !isCanonical {
		return harness.RPCResponse{Error: map[string]any{"code": -32602, "message": "contextId must be a UUID"}}
	}

	return taskResponseTo(call, map[string]any{
		"id":        uuid.NewString(),
		"contextId": contextID,
		"status":    map[string]any{"state": v1alpha1.TaskStateCompleted},
	})
}

// storedMessage is what the API server has stored about a message.
type storedMessage struct {
	messageID  string
	finalizers []string
	journal    harness.Journal
	// err is set if the Delegation or its journal couldn't be read. An HTTP handler can't stop the test itself.
	err error
}

// readStoredMessage reads from the API server, without a cache.
func readStoredMessage(ctx context.Context, s *harness.Space, name string) storedMessage {
	d := &v1alpha1.Delegation{}
	if err := s.Client.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: name}, d); err != nil {
		return storedMessage{err: err}
	}

	journal, err := harness.ReadJournal(d)
	return storedMessage{messageID: d.Spec.MessageID, finalizers: d.Finalizers, journal: journal, err: err}
}

func requireFirstAttemptStored(t *testing.T, stored *storedMessage) {
	t.Helper()
	if stored.err != nil {
		t.Fatalf("reading the journal at the first byte: %v", stored.err)
	}

	if stored.messageID == "" {
		t.Error("spec.messageId was empty at the first byte; want it stored")
	}
	if !slices.Contains(stored.finalizers, v1alpha1.DeliveryFinalizer) {
		t.Errorf("the finalizers at the first byte were %q; want %s", stored.finalizers, v1alpha1.DeliveryFinalizer)
	}
	if stored.journal.Number != 1 || stored.journal.Body == "" {
		t.Errorf("the journal at the first byte was %+v; want attempt 1 with the digest of the body", stored.journal)
	}
}
