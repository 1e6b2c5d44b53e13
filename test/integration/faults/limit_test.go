// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The first namespace has created all its jobs before the others begin. The manager is killed at even intervals.
func TestLimitOfActiveTasksHoldsDespiteCrashes(t *testing.T) {
	t.Parallel()
	const limit = 5
	jobs := 45
	kills := 2
	if *full {
		jobs = 1000
		kills = 10
	}

	spaces := []*harness.Space{cluster.Space(t), cluster.Space(t), cluster.Space(t)}
	owner := spaces[0]
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	ra := owner.RemoteAgent(agent.URL).OpenTo(nil).Deduplicates().AttemptTimeout(attemptTimeout).
		Poll(100*time.Millisecond, time.Hour).Build()
	ra.Spec.Delivery.MaxActiveTasks = limit
	ra.Spec.Delivery.RequestsPerMinute = 240_000
	owner.Create(ra)

	start := func() *harness.Process {
		return owner.StartManager("--namespaces", spaces[0].Namespace+","+spaces[1].Namespace+","+spaces[2].Namespace)
	}
	spaceOf := func(i int) int { return i * len(spaces) / jobs }
	name := func(i int) string { return fmt.Sprintf("team%d-%04d", spaceOf(i), i) }
	for i := range jobs {
		s := spaces[spaceOf(i)]
		s.Create(s.Script(name(i), "work=300ms").AgentIn(owner.Namespace, ra.Name).Build())
	}

	queuedVersions := map[string]bool{}
	for kill := 1; kill <= kills; kill++ {
		manager := start()
		harness.Eventually(t, 5*harness.Patience, "further tasks", func(context.Context) (bool, string) {
			started := len(agent.Ledger().Tasks)
			return started >= kill*jobs/(kills+1), fmt.Sprint(started, " tasks")
		})
		manager.Kill()

		last := spaces[2].Get(name(jobs - 1))
		if last.Status.Reason() == v1alpha1.ReasonQueued && !last.Spec.Attempted {
			queuedVersions[last.ResourceVersion] = true
		}
	}

	start()
	for i := range jobs {
		spaces[spaceOf(i)].AwaitPhase(name(i), v1alpha1.PhaseCompleted)
	}

	ledger := agent.Ledger()
	if len(ledger.Tasks) != jobs {
		t.Fatalf("the agent has %d tasks; want %d", len(ledger.Tasks), jobs)
	}
	if ledger.MostRunning > limit {
		t.Errorf("%d tasks ran concurrently; want at most %d", ledger.MostRunning, limit)
	}

	shares := map[string]int{}
	for _, task := range ledger.Tasks[:jobs*2/3] {
		team, _, _ := strings.Cut(task.Job, "-")
		shares[team]++
	}
	for team := range spaces {
		if share := shares[fmt.Sprint("team", team)]; share < jobs/9 {
			t.Errorf("namespace %d has only %d of the first %d tasks; want at least %d", team, share, jobs*2/3, jobs/9)
		}
	}

	if len(queuedVersions) > 1 {
		t.Errorf("the last job was written %d times while it was queued; want once", len(queuedVersions))
	}
	t.Logf("%d jobs, %d kills: at most %d tasks ran; shares of the first two thirds: %v", jobs, kills, ledger.MostRunning, shares)
}
