// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// The manager dies while the message is in transit. The message arrives after the next manager has begun recovery.
func TestCrashBeforeTheMessageArrives(t *testing.T) {
	t.Parallel()
	for _, c := range contracts {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			relay := harness.StartRelay(t, agent.URL, nil)
			held := relay.Hold()
			manager := s.StartManager()
			s.Create(c.remoteAgent(s, relay.URL), s.Reconciliation("d").MessageID("m-1").Build())
			harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.StartManager()
			s.Await("d", "to get a status from the next manager", func(d *v1alpha1.Delegation) bool { return d.Status.Phase != "" })
			held.Forward(t)
			c.requireRecovered(t, s, agent, "d", "m-1")
		})
	}
}

// The manager dies after the journal write and before the send. The next manager can't know that nothing was sent.
func TestCrashBetweenJournalAndSend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		flags  []string
		lookup v1alpha1.LookupMode
		phase  v1alpha1.Phase
		by     v1alpha1.Recovery
		sent   int
	}{
		{name: "deduplication: sent again", lookup: v1alpha1.LookupBestEffort,
			phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByReplay, sent: 1},
		{name: "authoritative lookup: not found, so sent", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupAuthoritative,
			phase: v1alpha1.PhaseCompleted, sent: 1},
		{name: "best-effort lookup: unknown", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupBestEffort,
			phase: v1alpha1.PhaseUnknown},
		{name: "no lookup: unknown", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupNone,
			phase: v1alpha1.PhaseUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			proxy := s.StartAPIProxy()
			journalled := proxy.KeepBack(harness.AmendDelegation)
			manager := s.StartManagerBehind(proxy)
			s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(c.lookup, shortSettle).Build())
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			harness.AwaitClosed(t, journalled, "the attempt to be journalled")
			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.AwaitJournal("d")
			s.StartManager()
			if d := s.AwaitPhase("d", c.phase); d.Status.RecoveredBy != c.by {
				t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, c.by)
			}
			if c.phase == v1alpha1.PhaseUnknown {
				s.Remains("d", 2*time.Second, "to stay Unknown", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == c.phase })
			}
			agent.Require("m-1", c.sent, c.sent)
		})
	}
}

// After SIGTERM the manager waits for the response and records it.
func TestShutdownWhileAMessageIsOut(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil)
	held := relay.Hold()
	manager := s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
	manager.Signal(syscall.SIGTERM)
	manager.AwaitOutput("Shutdown signal received")
	held.Forward(t)
	if manager.AwaitEnd(harness.Patience); manager.ExitCode() != 0 {
		t.Errorf("exit code %d after SIGTERM", manager.ExitCode())
	}
	d := s.Get("d")
	if d.Status.TaskID == "" || d.Status.RecoveredBy != "" || d.Status.Attempts != 1 {
		t.Errorf("after the shutdown: %s; want it bound by its first attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}
