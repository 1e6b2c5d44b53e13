// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestWritesPerDelegation counts the writes for a message without faults. A finished Delegation costs no write or call.
func TestWritesPerDelegation(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		startAgent   func(*testing.T) (url string)
		pollInterval time.Duration
		wantWrites   map[harness.Write]int
	}{
		"a task costs the journal, the task's id and the end": {
			// The task ends before the first poll, so the operator writes no intermediate state.
			startAgent: func(t *testing.T) string { return harness.StartAgent(t, "--delay=300ms").URL },
			// A shorter interval could add a poll on a busy machine.
			pollInterval: 3 * time.Second,
			wantWrites:   map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 2},
		},
		"a task that is finished in the first response costs the journal and the end": {
			startAgent:   func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerCompletedTask) },
			pollInterval: 200 * time.Millisecond,
			wantWrites:   map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 1},
		},
		"a response without a task also records its end in the journal": {
			startAgent:   func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerMessage) },
			pollInterval: 200 * time.Millisecond,
			wantWrites:   map[harness.Write]int{harness.AmendDelegation: 2, harness.UpdateStatus: 1},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			relay := harness.StartRelay(t, tc.startAgent(t), nil)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy)
			s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Poll(tc.pollInterval, tc.pollInterval).Build())
			s.AwaitAgentReady(harness.AgentName)

			s.Create(s.Reconciliation("d").MessageID("m-1").Build())

			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			harness.Eventually(t, harness.Patience, fmt.Sprintf("the writes %v", tc.wantWrites), func(context.Context) (bool, string) {
				return maps.Equal(proxy.DelegationWrites(), tc.wantWrites), fmt.Sprint(proxy.Writes())
			})
			requireQuiet(t, proxy, relay)
		})
	}
}

func TestUnchangedPollWritesNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Create(
		s.RemoteAgent(relay.URL).Poll(100*time.Millisecond, 100*time.Millisecond).Build(),
		s.Reconciliation("d").MessageID("m-1").Build(),
	)
	awaitTaskInStatus(t, s, "d")
	awaitPolls(t, relay, 2) // only the first poll may change the status
	before := proxy.DelegationWrites()

	awaitPolls(t, relay, 12)

	if after := proxy.DelegationWrites(); !maps.Equal(before, after) {
		t.Errorf("the writes after ten more polls are %v; want still %v", after, before)
	}
}

// A finished Delegation costs nothing when a new process reads it, nor when its agent changes.
func TestAFinishedDelegationIsLeftAlone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	firstManager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	firstManager.Stop()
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
		t.Errorf("the finished Delegation has resourceVersion %s; want still %s", got, version)
	}
	agent.Require("m-1", 1, 1)
}

// requireQuiet requires a period without writes to Delegations and without calls to the agent.
func requireQuiet(t *testing.T, proxy *harness.APIProxy, relay *harness.Relay) {
	t.Helper()
	writesBefore := proxy.DelegationWrites()
	callsBefore := relay.Calls()

	harness.Throughout(t, 3*time.Second, "no writes and no calls", func(context.Context) (bool, string) {
		writes := proxy.DelegationWrites()
		calls := relay.Calls()
		seen := fmt.Sprintf("writes %v after %v, calls %v after %v", writes, writesBefore, calls, callsBefore)
		return maps.Equal(writes, writesBefore) && maps.Equal(calls, callsBefore), seen
	})
}

// awaitPolls waits until the relay has seen at least n polls in total.
func awaitPolls(t *testing.T, relay *harness.Relay, n int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%d polls of the task", n), func(context.Context) (bool, string) {
		calls := relay.Calls()
		return calls["GetTask"] >= n, fmt.Sprint(calls)
	})
}
