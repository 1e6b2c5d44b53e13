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

// The manager dies after a write for a run, before it gets the response.
func TestScheduleRunsOnceIfTheManagerIsKilledWhileFiring(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		lastWrite       harness.Write
		wantRunsAtCrash int
	}{
		"before the run is created": {lastWrite: harness.UpdateScheduleStatus, wantRunsAtCrash: 0},
		"after the run is created":  {lastWrite: harness.CreateDelegation, wantRunsAtCrash: 1},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, "--dedup=false")
			proxy := s.StartAPIProxy()
			manager := s.StartManagerBehind(proxy)
			cron, firingTime := harness.OnceSoon()
			s.Create(s.RemoteAgent(agent.URL).Build(), s.Schedule(cron, s.Reconciliation("s").Build()))
			s.AwaitSchedule("s", "to wait for its time", func(schedule *v1alpha1.DelegationSchedule) bool {
				return schedule.Status.NextScheduleTime != nil
			})

			select {
			case <-proxy.KeepBack(tc.lastWrite):
			case <-time.After(harness.FiringPatience):
				t.Fatalf("waited %s for the write %v", harness.FiringPatience, tc.lastWrite)
			}
			manager.Kill()
			if n := len(s.Runs()["s"]); n != tc.wantRunsAtCrash {
				t.Fatalf("%d runs at the crash; want %d", n, tc.wantRunsAtCrash)
			}

			s.StartManager()

			schedule := s.AwaitSchedule("s", "to have had its run", begun(firingTime))
			requireOneRunWithOneTask(t, s, agent, schedule, firingTime)
			requireSingleMessageAtAgent(t, agent)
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
	cron, firingTime := harness.OnceSoon()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Schedule(cron, s.Reconciliation("s").Build()))
	schedule := s.AwaitSchedule("s", "to have had its run", begun(firingTime))
	requireOneRunWithOneTask(t, s, agent, schedule, firingTime)

	// The loss of the run alone repeats nothing, because of status.lastScheduleTime.
	run := s.Runs()["s"][0]
	s.Delete(&run)
	s.AwaitGone(&run)
	harness.Throughout(t, quietPeriod, "no second run", func(context.Context) (bool, string) {
		return len(s.Runs()["s"]) == 0, "a run"
	})

	manager.Stop()
	clearScheduleStatus(t, s, schedule)
	s.StartManager()

	schedule = s.AwaitSchedule("s", "to have its run again", begun(firingTime))
	requireOneRunWithOneTask(t, s, agent, schedule, firingTime)
	_, messageID := runOf(schedule, firingTime)
	agent.Require(messageID, 1, 1)
}

// begun returns a check that a schedule has begun its run for a time, and that the run is no longer active.
func begun(firingTime time.Time) func(*v1alpha1.DelegationSchedule) bool {
	return func(schedule *v1alpha1.DelegationSchedule) bool {
		last := schedule.Status.LastScheduleTime
		hasFired := last != nil && last.Time.Equal(firingTime)
		return hasFired && len(schedule.Status.Active) == 0
	}
}

// runOf returns the name and the messageId of a schedule's run for a time. They are part of the API: after a restore the
// same run gets the same ids.
func runOf(schedule *v1alpha1.DelegationSchedule, firingTime time.Time) (name, messageID string) {
	utc := firingTime.UTC()
	name = schedule.Name + utc.Format("-20060102-1504z")
	messageID = fmt.Sprintf("%s/%s/%s", schedule.Namespace, schedule.Name, utc.Format("2006-01-02T15:04Z"))
	return name, messageID
}

// requireOneRunWithOneTask requires exactly one run, with the ids for its time, that has completed the agent's one task.
func requireOneRunWithOneTask(
	t *testing.T, s *harness.Space, agent *harness.Agent, schedule *v1alpha1.DelegationSchedule, firingTime time.Time,
) {
	t.Helper()
	runs := s.Runs()[schedule.Name]
	if len(runs) != 1 {
		t.Fatalf("%s has %d runs; want 1: %+v", schedule.Name, len(runs), runs)
	}

	run := &runs[0]
	name, messageID := runOf(schedule, firingTime)
	if run.Name != name || run.Spec.MessageID != messageID {
		t.Fatalf("the run is %s with the messageId %s; want %s with %s", run.Name, run.Spec.MessageID, name, messageID)
	}
	if run.Status.Phase != v1alpha1.PhaseCompleted {
		t.Errorf("the run has %s; want it Completed", harness.Describe(run))
	}

	record := agent.Record(messageID)
	if record.Accepted != 1 || record.Bodies != 1 {
		t.Fatalf("%s; want one task and one body", record)
	}
	requireBoundToTask(t, run, record.TaskIDs[0])
}

func clearScheduleStatus(t *testing.T, s *harness.Space, schedule *v1alpha1.DelegationSchedule) {
	t.Helper()
	if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(schedule), schedule); err != nil {
		t.Fatal(err)
	}

	schedule.Status = v1alpha1.DelegationScheduleStatus{}
	if err := s.Client.Status().Update(t.Context(), schedule); err != nil {
		t.Fatal(err)
	}
}
