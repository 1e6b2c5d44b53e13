// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is what administrators do: they edit the RemoteAgent, stop the managers, and restore or rebuild the cluster.

// minOutage is longer than any call to the API server or the agent that a stopped manager has left behind.
const minOutage = 2 * time.Minute

// planAdministration schedules the administrators' part.
func (s *sim) planAdministration() {
	if s.chance(20) {
		s.planRemoteAgentProblem()
	}
	if s.chance(10) {
		s.duringFaults(time.Millisecond, s.rotateCredentials)
	}

	if s.chance(10) {
		s.remoteAgents[0].promisesNothing = true
		s.duringFaults(100*time.Millisecond, s.upgradeAgent)
	} else if s.chance(5) {
		s.duringFaults(100*time.Millisecond, s.withdrawPromises)
	}

	if s.plan.agent.namesStore && s.chance(30) {
		s.duringFaults(100*time.Millisecond, s.loseStore)
	}

	if s.plan.restores || s.chance(25) {
		s.planOutage()
	}
}

// duringFaults schedules an event after a random delay that is no longer than the period of faults.
func (s *sim) duringFaults(minDelay time.Duration, run func()) {
	s.after(s.between(minDelay, s.plan.faultPeriod), run)
}

// planRemoteAgentProblem makes the RemoteAgent unusable for a while.
func (s *sim) planRemoteAgentProblem() {
	problem := pick(s,
		&record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"},
		&record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: "wait", Transient: true},
	)
	begins := s.between(time.Millisecond, s.plan.faultPeriod)
	ends := begins + s.between(time.Second, 10*time.Minute)

	s.after(begins, func() {
		s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.problem = problem })
	})
	s.after(ends, func() {
		s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.problem = nil })
	})
}

// rotateCredentials has the agent reject the credentials. The RemoteAgent gets the new ones later.
func (s *sim) rotateCredentials() {
	for _, agent := range s.agents {
		agent.oldestCredentials++
	}

	s.after(s.between(time.Second, 30*time.Minute), func() {
		s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.credentials = s.agents[0].oldestCredentials })
	})
}

// upgradeAgent adds promises to the contract. Unless it remembers, the agent keeps them only for the messages that it gets from now on.
func (s *sim) upgradeAgent() {
	for _, acceptance := range s.ledger() {
		acceptance.forgotten = !s.plan.agent.remembers
	}
	s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.promisesNothing = false })
}

func (s *sim) withdrawPromises() {
	s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.promisesNothing = true })
}

// planOutage stops all managers for minutes or days, some time after a backup.
func (s *sim) planOutage() {
	backupAfter := s.between(100*time.Millisecond, s.plan.faultPeriod)
	stopAfter := backupAfter + s.between(time.Millisecond, 10*time.Minute)
	restartAfter := stopAfter + pick(s, minOutage, s.between(minOutage, time.Hour), s.between(time.Hour, 5*24*time.Hour))
	s.plan.end = max(s.plan.end, s.elapsed+restartAfter+restTime)

	var backup clusterBackup
	s.after(backupAfter, func() { backup = s.takeBackup() })
	s.after(stopAfter, s.stopManagers)
	s.after(restartAfter, func() {
		if s.plan.restores {
			s.recoverCluster(backup)
		}
		s.startManagers()
	})
}

// recoverCluster restores or rebuilds the cluster after most outages.
func (s *sim) recoverCluster(backup clusterBackup) {
	if s.chance(20) { // a planned move to another cluster
		backup = s.takeBackup()
	}

	switch s.IntN(9) {
	case 0, 1:
		s.restoreSnapshot(backup)
	case 2:
		s.restoreObjects(backup, restoreOptions{withStatus: true, marksObjects: s.chance(50)})
	case 3, 4:
		s.restoreObjects(backup, restoreOptions{marksObjects: s.chance(50)})
	case 5, 6:
		s.rebuild()
	}
}

func (s *sim) stopManagers() {
	s.trace("admin", "", "stops all managers")

	s.managersStopped = true
	for _, replica := range s.replicas {
		replica.up = false
	}
}

// startManagers ends an outage. The faults may continue for a while, and another outage may follow.
func (s *sim) startManagers() {
	s.managersStopped = false
	s.server.restoredRevision = s.server.revision

	if s.chance(50) {
		s.faultsEnd = max(s.faultsEnd, s.elapsed+s.between(time.Second, 5*time.Minute))
	}
	s.plan.end = max(s.plan.end, s.faultsEnd+restTime, s.elapsed+restTime)

	s.bootReplicas()
	if s.chance(15) {
		s.planOutage()
	}
}

// clusterBackup is the cluster at a revision, with the facts about each Delegation then. The zero value is an empty cluster.
type clusterBackup struct {
	revision int
	facts    []groundTruth
}

func (s *sim) takeBackup() clusterBackup {
	s.trace("admin", "", "takes a backup of revision %d", s.server.revision)

	backup := clusterBackup{revision: s.server.revision}
	for _, facts := range s.facts {
		backup.facts = append(backup.facts, groundTruth{
			retries:         slices.Clone(facts.retries),
			grantedRequests: slices.Clone(facts.grantedRequests),
			attempts:        slices.Clone(facts.attempts),
		})
	}
	return backup
}

// restoreSnapshot sets etcd back. The objects keep their UIDs.
func (s *sim) restoreSnapshot(backup clusterBackup) {
	s.trace("admin", "", "restores the etcd snapshot of revision %d", backup.revision)

	s.restoreReceipts(backup)
	for id, object := range s.server.objects {
		s.replace(id, object.asOf(backup.revision).DeepCopy(), backup)
	}

	hasManifests := s.chance(50)
	s.applyMissing(hasManifests)
}

type restoreOptions struct {
	withStatus bool
	// marksObjects adds Velero's label. Other tools leave no mark.
	marksObjects bool
}

// restoreObjects creates the objects of a backup again, as Velero does. They get new UIDs, and deleted ones are left out.
func (s *sim) restoreObjects(backup clusterBackup, options restoreOptions) {
	s.trace("admin", "", "restores the objects of revision %d: %+v", backup.revision, options)

	s.restoreReceipts(backup)
	for id, object := range s.server.objects {
		saved := object.asOf(backup.revision).DeepCopy()
		if saved == nil || saved.DeletionTimestamp != nil {
			s.replace(id, nil, backup)
			continue
		}

		restored := s.newObject(object.name, saved.Spec)
		restored.Annotations = saved.Annotations
		restored.Finalizers = saved.Finalizers
		if options.marksObjects {
			restored.Labels = map[string]string{veleroLabel: "restore-1"}
		}
		if options.withStatus {
			restored.Status = saved.Status
		}
		s.replace(id, restored, backup)
	}

	hasManifests := s.chance(50)
	s.applyMissing(hasManifests)
}

// rebuild applies all manifests to an empty cluster.
func (s *sim) rebuild() {
	s.trace("admin", "", "rebuilds the cluster from Git")

	s.restoreReceipts(clusterBackup{})
	for id := range s.server.objects {
		s.replace(id, nil, clusterBackup{})
	}

	s.applyMissing(true)
}

// applyMissing applies the manifests that the cluster lacks, if Git or a schedule has them. Some come after the managers have started.
func (s *sim) applyMissing(hasManifests bool) {
	for id := range s.facts {
		apply := func() {
			if hasManifests {
				s.applyIfMissing(id)
			}
		}

		if s.chance(70) {
			apply()
		} else {
			s.after(s.between(100*time.Millisecond, time.Minute), apply)
		}
	}
}

func (s *sim) applyIfMissing(id int) {
	facts := s.facts[id]
	name := s.server.nameOf(id)
	if facts.deleted || s.server.byName(name) != nil {
		return
	}

	spec := facts.manifest.DeepCopy()
	spec.Suspend = facts.createdSuspended
	s.replace(id, s.newObject(name, *spec), clusterBackup{})
}

// replace puts another version of a Delegation into the API server, or none. Its facts lose what happened after the backup.
func (s *sim) replace(id int, d *v1alpha1.Delegation, backup clusterBackup) {
	object := s.server.objects[id]
	var saved groundTruth
	if id < len(backup.facts) && d != nil {
		saved = backup.facts[id]
	}
	isNotInBackup := func(attempt *sendAttempt) bool { return attempt.revision == 0 || attempt.revision > backup.revision }

	facts := s.facts[id]
	facts.restored = true
	facts.backedUp = object.asOf(backup.revision)
	facts.retries = saved.retries
	facts.grantedRequests = saved.grantedRequests
	facts.attempts = slices.DeleteFunc(saved.attempts, isNotInBackup)
	facts.accepted = s.acceptancesOf(facts.attempts)

	object.statusJSON = nil
	s.server.put(id, d)
	if d != nil {
		s.trace("admin", d.Name, "has the UID %s, %s, journal %s", d.UID, formatStatus(d), d.Annotations[v1alpha1.JournalAnnotation])
	}
}
