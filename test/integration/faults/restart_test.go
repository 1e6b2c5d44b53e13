// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A new process looks up each waiting message before it sends it. That costs one lookup, however many jobs wait.
func TestRestartDelaysEachWaitingJobByOneLookup(t *testing.T) {
	t.Parallel()
	// One listing is the lookup, and one after the send looks for a duplicate.
	const listsPerJob = 2
	count := 20
	if *full {
		count = 1000
	}

	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{SendStatus: http.StatusTooManyRequests})
	s.Create(s.RemoteAgent(agent.URL).Build())

	name := func(n int) string { return fmt.Sprint("job-", n) }
	create := func(from, to int) {
		for n := from; n < to; n++ {
			job := s.Script(name(n), "now")
			if n%2 == 0 {
				job.MessageID(name(n))
			}
			s.Create(job.Build())
		}
	}

	// The agent has refused only a few jobs, because each 429 pauses the calls. The others arrive while no manager runs.
	const refusedJobs = 10
	manager := s.StartManager()
	create(0, refusedJobs)
	for n := range refusedJobs {
		s.AwaitAttempt(name(n))
	}

	manager.Stop()
	create(refusedJobs, count)
	agent.Set(harness.Switches{})
	before := agent.Ledger()

	s.StartManager()
	for n := range count {
		s.AwaitWithin(5*time.Minute, name(n), "to complete", func(d *v1alpha1.Delegation) bool {
			return d.Status.Phase == v1alpha1.PhaseCompleted
		})
	}

	after := agent.Ledger()
	repeatedLookups := 0
	for _, task := range after.Tasks {
		lists := after.Lookups[task.ContextID] - before.Lookups[task.ContextID]
		if lists < listsPerJob {
			t.Errorf("%s caused %d calls of ListTasks after the restart; want %d", task.Job, lists, listsPerJob)
		}
		repeatedLookups += lists - listsPerJob
	}

	// While the watch lags, a finished send counts again, and a job can lose its place right after its lookup. That
	// listing is then too old to show that its context is idle. This hits a few jobs, even in a short queue.
	// A job that has had a 429 also repeats its lookup if it has waited since, in place of a ping.
	if limit := 3 + count/100 + refusedJobs; repeatedLookups > limit {
		t.Errorf("%d jobs repeated %d lookups; want at most %d", count, repeatedLookups, limit)
	}

	want := map[string]int{"ListTasks": listsPerJob*count + repeatedLookups, harness.SendMessage: count}
	for method, calls := range after.Calls {
		calls -= before.Calls[method]
		t.Logf("%d jobs caused %d calls of %s after the restart", count, calls, method)
		isSharedPing := method == harness.Ping && calls <= count // only a job that waits after its lookup needs one
		if calls != want[method] && !isSharedPing {
			t.Errorf("%d calls of %s; want %d", calls, method, want[method])
		}
	}

	if len(after.Tasks) != count {
		t.Errorf("the agent started %d tasks; want %d", len(after.Tasks), count)
	}
}
