// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const (
	// maxEvents bounds the events after the last fault or retry request. More of them mean a loop.
	maxEvents = 100_000
	// restTime is how long after the last fault, the last action of a user and the last change at the agent everything has to be at rest.
	// It outlasts every deadline of a Delegation.
	restTime = longestDeadline + 30*time.Minute
)

// sim is one schedule: a model of everything around the decision, driven by one seed. Packages outbox and caller are the product's own.
// The replicas model only the controller's I/O.
//
// A Delegation is identified by its index in server.objects and in facts.
type sim struct {
	virtualClock
	dice
	expectationDice dice
	windowDice      dice

	seed  uint64
	plan  schedulePlan
	hooks defectHooks

	server   fakeServer
	agents   []*fakeAgent
	replicas []*fakeReplica
	// remoteAgents are the versions of the RemoteAgent, oldest first.
	remoteAgents []remoteAgentSettings
	// summaries caches the summaries of the versions in server.
	summaries map[*v1alpha1.Delegation]*record.Summary

	facts []*groundTruth
	// consents are what users have permitted. No restore changes them.
	consents []consent

	// hasRetriedCompletedTask is true once spec.retry has replaced a task that the agent has completed.
	hasRetriedCompletedTask bool

	// faultsEnd is when the last fault is over.
	faultsEnd time.Duration
	// lastCause is the number of the last event that was a retry request, or at which there were faults.
	lastCause uint64
	// managersStopped is true if an administrator has stopped all managers.
	managersStopped bool
	// quiet is set while checkQuiet runs: everything is at rest then.
	quiet bool

	violation *brokenPromise
	// tracing is true if the transcript is kept.
	tracing    bool
	transcript []string
}

// defectHooks are where a test breaks the product on purpose. The zero value breaks nothing.
type defectHooks struct {
	// next decides instead of Next.
	next func(outbox.State) outbox.Step
	// blindJournal leaves the resourceVersion out of a journal write.
	blindJournal bool
	// blindJobUpdate leaves the resourceVersion out of a reply's write to its job.
	blindJobUpdate bool
	// sendFirst leaves out the journal write before an attempt.
	sendFirst bool
	// beforeSend changes a message that is about to be sent.
	beforeSend func(*sendAttempt)
	// checked are the promises that are checked; nil means all.
	checked []string
}

func newSim(seed uint64, hooks defectHooks) *sim {
	return &sim{
		seed:            seed,
		dice:            newDice(seed),
		expectationDice: newExpectationDice(seed),
		windowDice:      newWindowDice(seed),
		hooks:           hooks,
		summaries:       map[*v1alpha1.Delegation]*record.Summary{},
	}
}

// run plays the schedule to its end and returns the first violation, or nil if there is none.
func (s *sim) run() *brokenPromise {
	s.setUp()

	s.runUntilRest()
	s.checkEnd()
	return s.violation
}

// runUntilRest plays the events until the end of the plan, which they may postpone.
func (s *sim) runUntilRest() {
	s.lastCause = s.events
	for s.violation == nil && s.hasEventUntil(s.plan.end) {
		s.runNextEvent()

		if s.elapsed < s.faultsEnd {
			s.lastCause = s.events
		}
		if s.events > s.lastCause+maxEvents {
			s.violate(promiseNoLoop, "no rest after %d events without a fault", maxEvents)
			s.queue = nil
		}
	}

	s.elapsed = max(s.elapsed, s.plan.end)
}

// runFor plays the events of a period, even if a promise is broken.
func (s *sim) runFor(period time.Duration) {
	end := s.elapsed + period
	limit := s.events + maxEvents
	for s.events < limit && s.hasEventUntil(end) {
		s.runNextEvent()
	}

	s.elapsed = end
}

// setUp draws the plan, creates the components and schedules what users and administrators do.
func (s *sim) setUp() {
	s.plan = s.drawPlan()
	s.createServers()
	s.startWorkload()
	s.trace("", "", "%+v", s.plan)

	if !s.plan.faultless {
		s.faultsEnd = s.plan.faultPeriod
		s.planAdministration()
	}
	s.bootReplicas()
}

func (s *sim) createServers() {
	s.server.sim = s
	s.remoteAgents = []remoteAgentSettings{{}}
	s.addAgent()
}

// bootReplicas starts the managers. To have several leaders is a fault, so all but one stop when the faults end.
func (s *sim) bootReplicas() {
	for len(s.replicas) < s.plan.replicas {
		s.replicas = append(s.replicas, &fakeReplica{sim: s, number: len(s.replicas) + 1})
	}

	for _, replica := range s.replicas {
		s.after(s.between(time.Millisecond, time.Second), replica.boot)
	}
	s.at(s.faultsEnd, func() {
		for _, replica := range s.replicas {
			replica.up = replica.up && replica.mayLead()
		}
	})
}

// decide makes the decision that is under test.
func (s *sim) decide(state outbox.State) outbox.Step {
	if s.hooks.next != nil {
		return s.hooks.next(state)
	}
	return outbox.Next(state)
}

// extend postpones the end of the schedule, since each retry and each reply starts further work.
func (s *sim) extend() {
	s.plan.end = max(s.plan.end, s.elapsed+restTime)
}

// faulty draws whether a fault with a probability in percent occurs now.
func (s *sim) faulty(percent int) bool {
	return s.elapsed < s.faultsEnd && s.chance(percent)
}

func (s *sim) apiLatency() time.Duration {
	return s.between(time.Millisecond, 8*time.Millisecond)
}

func (s *sim) queueDelay() time.Duration {
	return s.between(time.Microsecond, 4*time.Millisecond)
}

// watchLag draws how far a cache is behind: usually a moment, sometimes seconds, and seldom a minute.
func (s *sim) watchLag() time.Duration {
	if s.faulty(s.plan.lagPercent) {
		return s.between(10*time.Millisecond, time.Minute)
	}
	return s.between(100*time.Microsecond, 10*time.Millisecond)
}

// pause draws how long a process stalls between the journal write and the send.
func (s *sim) pause() time.Duration {
	if s.faulty(s.plan.pausePercent) {
		return s.between(10*time.Millisecond, 2*s.plan.agent.timeout)
	}
	return s.between(time.Microsecond, 100*time.Microsecond)
}

// wireDelay draws how long a message takes to the agent or back.
func (s *sim) wireDelay() time.Duration {
	if s.faulty(s.plan.pausePercent) {
		return s.between(10*time.Millisecond, s.plan.agent.timeout)
	}
	return s.between(time.Millisecond, 50*time.Millisecond)
}

// remoteAgentSettings is one version of the RemoteAgent.
type remoteAgentSettings struct {
	problem *record.Report
	// endpoint is an index into sim.agents.
	endpoint int
	// credentials is the version of the Secret.
	credentials int
	// promisesNothing leaves deduplication and an authoritative lookup out of the contract.
	promisesNothing bool
	// store is the fakeAgent.store that the last discovery has seen.
	store int
}

// remoteAgent returns the RemoteAgent as it is now.
func (s *sim) remoteAgent() remoteAgentSettings {
	return s.remoteAgents[len(s.remoteAgents)-1]
}

// editRemoteAgent changes the RemoteAgent. Each replica sees the change after its own lag.
func (s *sim) editRemoteAgent(edit func(*remoteAgentSettings)) {
	edited := s.remoteAgent()
	edit(&edited)
	s.remoteAgents = append(s.remoteAgents, edited)
	s.extend()
	s.trace("user", "", "changes the RemoteAgent: %s", formatRemoteAgent(edited))

	version := len(s.remoteAgents) - 1
	for _, replica := range s.replicas {
		s.after(s.watchLag(), func() {
			replica.remoteAgentVersion = max(replica.remoteAgentVersion, version)
			if replica.up {
				s.wakeDormantPolls()
				replica.relist()
			}
		})
	}
}
