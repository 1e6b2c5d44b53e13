// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

const (
	sweptTasks = 20
	sweptPoll  = 2 * time.Second
)

// sweptNames are the Delegations of a test.
func sweptNames() []string {
	var names []string
	for i := range sweptTasks {
		names = append(names, fmt.Sprintf("d-%02d", i))
	}
	return names
}

// delegateMany creates twenty tasks that wait for a reply, and waits for their first polls.
func delegateMany(t *testing.T, s *harness.Space, maxPoll time.Duration, agentFlags ...string) (*harness.Agent, *harness.Relay) {
	t.Helper()
	agent := harness.StartAgent(t, agentFlags...)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Poll(sweptPoll, maxPoll).Build())
	for _, name := range sweptNames() {
		s.Create(s.Question(name).MessageID("m-" + name).Build())
	}
	for _, name := range sweptNames() {
		s.AwaitPhase(name, v1alpha1.PhaseInputRequired)
	}
	awaitPolls(t, relay, sweptTasks)
	return agent, relay
}

// Twenty tasks cost one ListTasks per interval. A change costs one GetTask and shows within two intervals.
func TestListTasksReplacesSinglePolls(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, relay := delegateMany(t, s, 10*time.Minute)
	harness.Eventually(t, harness.Patience, "three calls of ListTasks", func(context.Context) (bool, string) {
		calls := relay.Calls()
		return calls["ListTasks"] >= 3, fmt.Sprint(calls)
	})
	awaitNoPolls(t, relay)
	const intervals = 5
	before := relay.Calls()
	harness.Throughout(t, intervals*sweptPoll, "a call an interval for all tasks", func(context.Context) (bool, string) {
		calls := relay.Calls()
		listings, polls := calls["ListTasks"]-before["ListTasks"], calls["GetTask"]-before["GetTask"]
		// Each task is still polled every ten minutes; a few of these polls may fall into the window.
		return listings <= intervals+1 && polls <= 4, fmt.Sprintf("%d ListTasks and %d GetTask for %d tasks", listings, polls, sweptTasks)
	})
	if calls := relay.Calls(); calls["ListTasks"]-before["ListTasks"] < intervals-2 {
		t.Errorf("%d ListTasks in %d intervals", calls["ListTasks"]-before["ListTasks"], intervals)
	}

	before = relay.Calls()
	changed := sweptNames()[:5]
	for _, name := range changed {
		agent.CancelTask(s.Get(name).Status.TaskID)
	}
	begun := time.Now()
	for _, name := range changed {
		s.AwaitPhase(name, v1alpha1.PhaseCanceled)
	}
	if took := time.Since(begun); took > 2*sweptPoll {
		t.Errorf("changes were in status after %s, want %s at the most", took, 2*sweptPoll)
	}
	if polls := relay.Calls()["GetTask"] - before["GetTask"]; polls < len(changed) || polls > len(changed)+2 {
		t.Errorf("%d GetTask for %d changes", polls, len(changed))
	}
}

// awaitNoPolls waits for two intervals without a poll. Each change of a running task causes another poll.
func awaitNoPolls(t *testing.T, relay *harness.Relay) {
	t.Helper()
	polls, since := -1, time.Now()
	harness.Eventually(t, harness.Patience, "the first polls to be over", func(context.Context) (bool, string) {
		if now := relay.Calls()["GetTask"]; now != polls {
			polls, since = now, time.Now()
		}
		return time.Since(since) > 2*sweptPoll, fmt.Sprintf("%d polls", polls)
	})
}

// If ListTasks is unsupported, the operator tries it once and then polls each task.
func TestTasksArePolledWithoutListTasks(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, relay := delegateMany(t, s, 10*time.Second, "--status-for=ListTasks:501:-1")
	before := relay.Calls()
	awaitPolls(t, relay, before["GetTask"]+sweptTasks)
	name := sweptNames()[0]
	agent.CancelTask(s.Get(name).Status.TaskID)
	s.AwaitPhase(name, v1alpha1.PhaseCanceled)
	// Each message was looked up once before it was sent, since its id was given.
	if listings := relay.Calls()["ListTasks"] - sweptTasks; listings > 1 {
		t.Errorf("%d ListTasks beside the lookups", listings)
	}
}
