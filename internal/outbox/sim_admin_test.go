// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is what administrators do: they edit the RemoteAgent, stop the managers, and restore or rebuild the cluster.

// administer plans the administrators' part of a schedule.
func (s *sim) administer() {
	if s.chance(20) {
		problem := pick(s.simDice,
			&record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"},
			&record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: "wait", Transient: true})
		at := s.between(time.Millisecond, s.plan.calm)
		s.after(at, func() { s.editView(func(v *simView) { v.problem = problem }) })
		s.after(at+s.between(time.Second, 10*time.Minute), func() { s.editView(func(v *simView) { v.problem = nil }) })
	}
	if s.chance(10) {
		s.after(s.between(time.Millisecond, s.plan.calm), s.rotateCredentials)
	}
	if s.chance(10) {
		s.after(s.between(100*time.Millisecond, s.plan.calm), s.moveAgent)
	}
	switch {
	case s.chance(10):
		s.views[0].promisesNothing = true
		s.after(s.between(100*time.Millisecond, s.plan.calm), s.upgradeAgent)
	case s.chance(5):
		s.after(s.between(100*time.Millisecond, s.plan.calm), func() { s.editView(func(v *simView) { v.promisesNothing = true }) })
	}
	if s.chance(50) {
		s.planOutage()
	}
}

// rotateCredentials has the agent reject the credentials. The RemoteAgent gets the new ones later.
func (s *sim) rotateCredentials() {
	for _, a := range s.agents {
		a.secret++
	}
	s.after(s.between(time.Second, 30*time.Minute), func() { s.editView(func(v *simView) { v.credentials = s.agents[0].secret }) })
}

// moveAgent points the RemoteAgent at another endpoint, which doesn't know the tasks, and perhaps back again.
func (s *sim) moveAgent() {
	if len(s.agents) == 1 {
		s.agents = append(s.agents, &simAgent{s: s, p: &s.plan.agent, n: 1, secret: s.agents[0].secret})
	}
	s.editView(func(v *simView) { v.endpoint = 1 })
	if s.chance(50) {
		s.after(s.between(time.Second, 15*time.Minute), func() { s.editView(func(v *simView) { v.endpoint = 0 }) })
	}
}

// upgradeAgent adds promises to the contract. The agent keeps them only for the messages that it gets from now on.
func (s *sim) upgradeAgent() {
	for _, c := range s.ledger() {
		c.isForgotten = true
	}
	s.editView(func(v *simView) { v.promisesNothing = false })
}

// simBackup is the cluster at a revision, with what the oracle knew of each Delegation then.
type simBackup struct {
	rev   int
	facts []simFacts
}

func (s *sim) takeBackup() simBackup {
	s.tell("admin", "", "takes a backup of revision %d", s.server.rev)
	b := simBackup{rev: s.server.rev}
	for _, f := range s.facts {
		b.facts = append(b.facts, simFacts{
			retries:    slices.Clone(f.retries),
			carriedOut: slices.Clone(f.carriedOut),
			attempts:   slices.Clone(f.attempts),
		})
	}
	return b
}

// simMinOutage is longer than any call to the API server or the agent that a stopped manager has left behind.
const simMinOutage = 2 * time.Minute

// planOutage stops all managers for minutes or days. In most outages the cluster is restored or rebuilt.
func (s *sim) planOutage() {
	var backup simBackup
	at := s.between(100*time.Millisecond, s.plan.calm)
	s.after(at, func() { backup = s.takeBackup() })
	at += s.between(time.Millisecond, 10*time.Minute)
	s.after(at, s.stopManagers)
	at += pick(s.simDice, simMinOutage, s.between(simMinOutage, time.Hour), s.between(time.Hour, 5*24*time.Hour))
	s.plan.end = max(s.plan.end, s.elapsed+at+simRestTime)
	s.after(at, func() {
		if s.chance(20) { // a planned move to another cluster
			backup = s.takeBackup()
		}
		switch kind := s.IntN(9); {
		case kind < 2:
			s.restoreSnapshot(backup)
		case kind < 5:
			s.restoreObjects(backup, kind == 2)
		case kind < 7:
			s.rebuild()
		}
		if s.chance(10) { // the new cluster names a wrong endpoint
			s.moveAgent()
		}
		s.startManagers()
	})
}

func (s *sim) stopManagers() {
	s.tell("admin", "", "stops all managers")
	s.managersStopped = true
	for _, r := range s.replicas {
		r.up = false
	}
}

// startManagers ends an outage. The faults may continue for a while, and another outage may follow.
func (s *sim) startManagers() {
	s.managersStopped, s.server.restored = false, s.server.rev
	if s.chance(50) {
		s.calmAt = max(s.calmAt, s.elapsed+s.between(time.Second, 5*time.Minute))
	}
	s.plan.end = max(s.plan.end, s.calmAt+simRestTime, s.elapsed+2*simRestTime)
	for _, r := range s.replicas {
		s.after(s.between(time.Millisecond, time.Second), r.boot)
	}
	if s.chance(15) {
		s.planOutage()
	}
}

// restoreSnapshot sets etcd back. The objects keep their UIDs.
func (s *sim) restoreSnapshot(b simBackup) {
	s.tell("admin", "", "restores the etcd snapshot of revision %d", b.rev)
	s.restoreReceipts(b)
	for id, o := range s.server.objects {
		s.replace(id, o.asOf(b.rev).DeepCopy(), b)
	}
	s.applyMissing(s.chance(50))
}

// restoreObjects creates the objects of a backup again, as Velero does. They get new UIDs, and deleted ones are left out.
func (s *sim) restoreObjects(b simBackup, hasStatus bool) {
	s.tell("admin", "", "restores the objects of revision %d, with the status: %t", b.rev, hasStatus)
	s.restoreReceipts(b)
	for id, o := range s.server.objects {
		var d *v1alpha1.Delegation
		if saved := o.asOf(b.rev).DeepCopy(); saved != nil && saved.DeletionTimestamp == nil {
			d = s.newObject(o.name, saved.Spec)
			d.Annotations, d.Finalizers = saved.Annotations, saved.Finalizers
			if hasStatus {
				d.Status = saved.Status
			}
		}
		s.replace(id, d, b)
	}
	s.applyMissing(s.chance(50))
}

// rebuild applies all manifests to an empty cluster.
func (s *sim) rebuild() {
	s.tell("admin", "", "rebuilds the cluster from Git")
	s.restoreReceipts(simBackup{})
	for id := range s.server.objects {
		s.replace(id, nil, simBackup{})
	}
	s.applyMissing(true)
}

// applyMissing applies the manifests that the cluster lacks, if Git or a schedule has them. Some come after the managers have started.
func (s *sim) applyMissing(hasManifests bool) {
	for id, f := range s.facts {
		name := s.server.objects[id].name
		apply := func() {
			if hasManifests && !f.isDeleted && s.byName(name) == nil {
				spec := f.manifest.DeepCopy()
				spec.Suspend = f.eager
				s.replace(id, s.newObject(name, *spec), simBackup{})
			}
		}
		if s.chance(70) {
			apply()
			continue
		}
		s.after(s.between(100*time.Millisecond, time.Minute), apply)
	}
}

// replace puts another version of a Delegation into the API server, or none. The oracle forgets what happened to it after the backup.
func (s *sim) replace(id int, d *v1alpha1.Delegation, b simBackup) {
	f, o := s.facts[id], s.server.objects[id]
	var saved simFacts
	if id < len(b.facts) && d != nil {
		saved = b.facts[id]
	}
	f.born, f.isRestored, f.backedUp = s.elapsed, true, o.asOf(b.rev)
	f.retries, f.carriedOut = saved.retries, saved.carriedOut
	f.attempts = slices.DeleteFunc(saved.attempts, func(a *simAttempt) bool { return a.rev == 0 || a.rev > b.rev })
	f.accepted = slices.DeleteFunc(s.ledger(), func(c *simAcceptance) bool { return !slices.Contains(f.attempts, c.message.sentBy) })
	o.status = nil
	s.server.put(id, d)
	if d != nil && s.telling {
		s.tell("admin", d.Name, "has the UID %s, %s, journal %s", d.UID, tellStatus(d), d.Annotations[v1alpha1.JournalAnnotation])
	}
}
