// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// TestWritesPerDelegation counts the writes for a message without faults. A finished Delegation costs no write or call.
func TestWritesPerDelegation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		agent func(t *testing.T) string
		poll  time.Duration
		want  map[harness.Write]int
	}{
		{
			name: "a task: journal, bind, finish",
			// The task ends before the first poll, so the operator writes no intermediate state.
			agent: func(t *testing.T) string { return harness.StartAgent(t, "--delay=300ms").URL },
			// A shorter interval could add a poll on a busy machine.
			poll: 3 * time.Second,
			want: map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 2},
		},
		{
			name:  "a task that is finished in the first response: journal, finish",
			agent: func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerCompletedTask) },
			poll:  200 * time.Millisecond,
			want:  map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 1},
		},
		{
			name:  "a message without a task: journal, end in the journal, finish",
			agent: func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerMessage) },
			poll:  200 * time.Millisecond,
			want:  map[harness.Write]int{harness.AmendDelegation: 2, harness.UpdateStatus: 1},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			relay := harness.StartRelay(t, c.agent(t), nil)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy)
			s.Create(s.RemoteAgent(relay.URL).Poll(c.poll, c.poll).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			harness.Eventually(t, 5*time.Second, fmt.Sprintf("the writes %v", c.want), func(context.Context) (bool, string) {
				return maps.Equal(proxy.DelegationWrites(), c.want), fmt.Sprint(proxy.Writes())
			})
			requireQuiet(t, proxy, relay)
		})
	}
}

// requireQuiet requires a period without writes to Delegations and without calls to the agent.
func requireQuiet(t *testing.T, proxy *harness.APIProxy, relay *harness.Relay) {
	t.Helper()
	writes, calls := proxy.DelegationWrites(), relay.Calls()
	harness.Throughout(t, 3*time.Second, "no writes and no calls", func(context.Context) (bool, string) {
		w, c := proxy.DelegationWrites(), relay.Calls()
		return maps.Equal(w, writes) && maps.Equal(c, calls), fmt.Sprintf("writes %v after %v, calls %v after %v", w, writes, c, calls)
	})
}

// A poll of an unchanged task costs no write.
func TestUnchangedPollWritesNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Create(s.RemoteAgent(relay.URL).Poll(100*time.Millisecond, 100*time.Millisecond).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	// Only the first poll may change the status.
	awaitPolls(t, relay, 2)
	before := proxy.DelegationWrites()
	awaitPolls(t, relay, 12)
	if after := proxy.DelegationWrites(); !maps.Equal(before, after) {
		t.Errorf("writes to Delegations: %v; before ten polls at a task that did not change: %v", after, before)
	}
}

func awaitPolls(t *testing.T, relay *harness.Relay, n int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%d polls at the task", n), func(context.Context) (bool, string) {
		calls := relay.Calls()
		return calls["GetTask"] >= n, fmt.Sprint(calls)
	})
}

// A finished Delegation costs nothing when a new process reads it, nor when its agent changes.
func TestAFinishedDelegationIsLeftAlone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	first := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	first.Stop()
	version := s.Get("d").ResourceVersion

	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "--patch", fmt.Sprintf(`{"spec":{"cardURL":%q}}`, relay.URL))
	s.AwaitAgentReady(harness.AgentName)
	// Once this Delegation completes, the manager has also seen the finished one.
	s.Create(s.Reconciliation("next").MessageID("m-2").Build())
	s.AwaitPhase("next", v1alpha1.PhaseCompleted)
	requireQuiet(t, proxy, relay)
	if got := s.Get("d").ResourceVersion; got != version {
		t.Errorf("the finished Delegation was written: resourceVersion %s, was %s", got, version)
	}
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
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Lookup(v1alpha1.LookupNone, shortSettle).
		With(func(r *v1alpha1.RemoteAgentSpec) { r.Delivery.MaxInFlight = 1 }).Build(), s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")
	late := s.Reconciliation("late").With(func(d *v1alpha1.DelegationSpec) { d.DeliveryDeadline.Duration = 3 * time.Second }).Build()
	s.Create(late)
	s.AwaitPhase("late", v1alpha1.PhaseUndelivered)
	first.Forward(t)
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	agent.Require(string(late.UID), 0, 0)
}
