// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// TestSimulation lets users edit, suspend, restore and rebuild a schedule, while its manager crashes or is away for
// days. A run's work is done once if it keeps its messageId, which the simulation of package outbox shows. This one
// checks which runs are created.
func TestSimulation(t *testing.T) {
	created := 0
	for seed := range uint64(500) {
		s := &sim{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, messageIDs: map[time.Time]string{}}
		s.play()
		created += len(s.messageIDs)
	}

	if created < 2000 {
		t.Errorf("only %d runs were created, so the simulation shows little", created)
	}
}

// cluster is what etcd holds, and what the oracle knows of its past. A backup is a copy of it.
type cluster struct {
	schedule *v1alpha1.DelegationSchedule
	runs     []*v1alpha1.Delegation
	// settled is the latest of the schedule's creation, an edit of the times that a manager had seen, and the time of a run.
	settled time.Time
}

func (c cluster) clone() cluster {
	c.schedule = c.schedule.DeepCopy()
	c.runs = slices.Clone(c.runs)
	for i, run := range c.runs {
		c.runs[i] = run.DeepCopy()
	}
	return c
}

type sim struct {
	*testing.T
	*rand.Rand
	cluster
	seed   uint64
	now    time.Time
	backup cluster
	// messageIDs has each time for which a run was created, in any cluster.
	messageIDs map[time.Time]string
}

func pick[T any](s *sim, among ...T) T { return among[s.IntN(len(among))] }

func (s *sim) play() {
	policy := pick(s, v1alpha1.ConcurrencyAllow, v1alpha1.ConcurrencyForbid, v1alpha1.ConcurrencyReplace)
	s.schedule = hourly(s.T).cron("0 * * * *", "UTC").policy(policy).history(s.Int32N(2), s.Int32N(2)).s
	s.now = s.schedule.CreationTimestamp.Time
	s.settled = s.now
	s.backup = s.clone()

	for range 40 {
		s.now = s.now.Add(pick(s, time.Second, 20*time.Minute, time.Hour, 9*time.Hour, 72*time.Hour))
		pick(s, s.endRun, s.endRun, s.endRun, s.edit, s.suspend, s.takeBackup, s.restoreSnapshot, s.recreate)()
		if s.IntN(4) > 0 {
			s.reconcile()
		}
	}
}

func (s *sim) endRun() {
	if len(s.runs) > 0 {
		run := pick(s, s.runs...)
		run.Status.Phase = pick(s, v1alpha1.PhaseCompleted, v1alpha1.PhaseFailed, v1alpha1.PhaseUndelivered, v1alpha1.PhaseCanceled)
	}
}

func (s *sim) edit() {
	was := s.schedule.Spec
	spec := &s.schedule.Spec
	spec.Schedule = pick(s, "0 * * * *", "30 6 * * *", "0 9 * * *")
	spec.TimeZone = new(pick(s, "UTC", "Europe/Berlin"))

	hasChanged := spec.Schedule != was.Schedule || *spec.TimeZone != *was.TimeZone
	hasManagerSeenIt := s.schedule.Status.ObservedGeneration > 0
	if hasManagerSeenIt && hasChanged {
		s.settled = s.now
		s.reconcile() // two edits that cancel out between two passes would be none
	}
}

func (s *sim) suspend()         { s.schedule.Spec.Suspend = s.IntN(3) == 0 }
func (s *sim) takeBackup()      { s.backup = s.clone() }
func (s *sim) restoreSnapshot() { s.cluster = s.backup.clone() }

// recreate creates the objects of the backup again, without their status. A rebuild from Git has no runs.
func (s *sim) recreate() {
	s.cluster = s.backup.clone()
	s.schedule.UID = types.UID(fmt.Sprint(s.Uint64()))
	s.schedule.CreationTimestamp = metav1.NewTime(s.now)
	s.schedule.Status = v1alpha1.DelegationScheduleStatus{}
	s.settled = s.now

	s.runs = pick(s, s.runs, nil)
	for _, run := range s.runs {
		run.CreationTimestamp = metav1.NewTime(s.now)
		run.Status = v1alpha1.DelegationStatus{}
	}
}

// reconcile carries out plans as the controller does. The manager may crash after it has written the status.
func (s *sim) reconcile() {
	for {
		plan := Decide(Input{Now: s.now, Schedule: s.schedule, Runs: summarize(s.runs...)})
		s.schedule.Status = plan.Status
		if s.IntN(8) == 0 {
			return
		}

		for _, run := range plan.Cancel {
			run.Record.Spec.Cancel = true
		}
		s.runs = slices.DeleteFunc(s.runs, func(run *v1alpha1.Delegation) bool {
			return slices.ContainsFunc(plan.Delete, func(deleted *record.Summary) bool { return deleted.Name == run.Name })
		})

		if plan.Create == nil {
			return
		}
		s.create(plan.Create)
	}
}

func (s *sim) create(run *v1alpha1.Delegation) {
	run.CreationTimestamp = metav1.NewTime(s.now)
	due, _ := timeOf(s.schedule, record.Summarize(run))
	isActive := func(other *v1alpha1.Delegation) bool { return !other.Status.Phase.Finished() }
	id, isRepeated := s.messageIDs[due]

	switch {
	case isRepeated && id != run.Spec.MessageID:
		s.Fatalf("seed %d: %s has the messageId %s, and had %s before a restore", s.seed, run.Name, run.Spec.MessageID, id)
	case !due.After(s.settled):
		s.Fatalf("seed %d: %s is created, although all runs until %s were settled", s.seed, run.Name, s.settled)
	case s.schedule.Spec.Suspend:
		s.Fatalf("seed %d: %s is created, although the schedule is suspended", s.seed, run.Name)
	case IsSerial(s.schedule) && slices.ContainsFunc(s.runs, isActive):
		s.Fatalf("seed %d: %s is created, although another run is active", s.seed, run.Name)
	}

	s.runs = append(s.runs, run)
	s.settled = due
	s.messageIDs[due] = run.Spec.MessageID
}
