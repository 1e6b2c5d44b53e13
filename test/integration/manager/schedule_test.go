// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func begun(at time.Time) func(*v1alpha1.DelegationSchedule) bool {
	return func(s *v1alpha1.DelegationSchedule) bool {
		return s.Status.LastScheduleTime != nil && s.Status.LastScheduleTime.Time.Equal(at) && len(s.Status.Active) == 0
	}
}

// runOf is the name and the messageId of a schedule's run for a time. They are part of the API: after a restore the same run
// gets the same ids.
func runOf(o *v1alpha1.DelegationSchedule, at time.Time) (name, messageID string) {
	return o.Name + at.UTC().Format("-20060102-1504z"), fmt.Sprintf("%s/%s/%s", o.Namespace, o.Name, at.UTC().Format("2006-01-02T15:04Z"))
}

// requireOneTask requires exactly one run, with the messageId for its time, and one task.
func requireOneTask(t *testing.T, s *harness.Space, agent *harness.Agent, o *v1alpha1.DelegationSchedule, at time.Time) {
	t.Helper()
	name, messageID := runOf(o, at)
	runs := s.Runs()[o.Name]
	if len(runs) != 1 || runs[0].Name != name || runs[0].Spec.MessageID != messageID {
		t.Fatalf("%s has %d runs: %+v", o.Name, len(runs), runs)
	}
	r := agent.Record(runs[0].Spec.MessageID)
	if r.Accepted != 1 || r.Bodies != 1 || r.TaskIDs[0] != runs[0].Status.TaskID || runs[0].Status.Phase != v1alpha1.PhaseCompleted {
		t.Errorf("%s; the run: %s", r, harness.Describe(&runs[0]))
	}
}

// The manager dies after a write for a run, before it gets the response.
func TestKilledInTheMiddleOfAFiring(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		write harness.Write
		runs  int
	}{
		{name: "before the run is created", write: harness.UpdateScheduleStatus, runs: 0},
		{name: "after the run is created", write: harness.CreateDelegation, runs: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, "--dedup=false")
			proxy := s.StartAPIProxy()
			manager := s.StartManagerBehind(proxy)
			cron, at := harness.OnceSoon()
			s.Create(s.RemoteAgent(agent.URL).Build(), s.Schedule(cron, s.Reconciliation("s").Build()))
			s.AwaitSchedule("s", "to wait for its time", func(o *v1alpha1.DelegationSchedule) bool { return o.Status.NextScheduleTime != nil })
			kept := proxy.KeepBack(c.write)
			select {
			case <-kept:
			case <-time.After(harness.FiringPatience):
				t.Fatalf("no %v", c.write)
			}
			manager.Kill()
			if n := len(s.Runs()["s"]); n != c.runs {
				t.Fatalf("%d runs at the crash; want %d", n, c.runs)
			}
			s.StartManager()
			o := s.AwaitSchedule("s", "to have had its run", begun(at))
			requireOneTask(t, s, agent, o, at)
			if n := len(agent.Ledger()); n != 1 {
				t.Errorf("the agent saw %d messages", n)
			}
		})
	}
}

// A restored cluster has lost the run and the schedule's status. The new run has the same messageId, so a lookup finds
// the task, although the agent doesn't deduplicate.
func TestARestoredScheduleFindsItsTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	manager := s.StartManager()
	cron, at := harness.OnceSoon()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Schedule(cron, s.Reconciliation("s").Build()))
	o := s.AwaitSchedule("s", "to have had its run", begun(at))
	requireOneTask(t, s, agent, o, at)
	run := s.Runs()["s"][0]
	s.Delete(&run)
	s.AwaitGone(&run)
	harness.Throughout(t, 2*time.Second, "no second run, for status.lastScheduleTime", func(context.Context) (bool, string) {
		return len(s.Runs()["s"]) == 0, "a run"
	})
	manager.Stop()
	if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(o), o); err != nil {
		t.Fatal(err)
	}
	o.Status = v1alpha1.DelegationScheduleStatus{}
	if err := s.Client.Status().Update(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	s.StartManager()
	o = s.AwaitSchedule("s", "to have its run again", begun(at))
	requireOneTask(t, s, agent, o, at)
	_, messageID := runOf(o, at)
	agent.Require(messageID, 1, 1)
}
