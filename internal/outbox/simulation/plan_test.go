// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// longestDeadline is the longest deliveryDeadline that is drawn.
	longestDeadline = 6 * time.Hour
	// forever is longer than any schedule.
	forever = 10_000 * time.Hour
)

// schedulePlan is the kind of schedule that a seed plays: who takes part, and what goes wrong how often.
type schedulePlan struct {
	replicas int
	agent    agentPlan
	// faultPeriod is how long the faults last.
	faultPeriod time.Duration
	// end is when the schedule is over.
	end time.Duration
	// faultless is true if there is one manager and nothing goes wrong. Users still act during faultPeriod.
	faultless bool
	// restores is true if the cluster may be restored or rebuilt. The agent then remembers, and every job has a messageId.
	restores bool
	// sharesContext is true if several jobs are sent into one context.
	sharesContext bool
	// failsLastCalls is true for the schedules of reads_test.go.
	failsLastCalls bool
	// scripted is true in a scenario, where users do nothing by themselves.
	scripted bool
	// freshCaches is true if the first list of a process is of the latest revision.
	freshCaches bool
	// questions is how often each task asks.
	questions int

	apiErrorPercent  int // of the writes to the API server fail
	callErrorPercent int // of the calls other than SendMessage fail
	crashPercent     int // of the crash points end the process
	pausePercent     int // of the sends and transmissions stall
	lagPercent       int // of the watch events are late
	noSlotPercent    int // of the calls find no free call slot
	failurePercent   int // of the tasks fail, in addition to the rare ones of every schedule
	lossPercent      int // of the tasks are lost at a random time, in addition to those whose script ends that way
	editPercent      int // of the Delegations are changed by a user before they finish
	replyPercent     int // of the users who read a question reply to it
	renamePercent    int // of the successors of a deleted job get another name
}

// agentPlan is what the RemoteAgent's owner has promised, and what the agent really does.
type agentPlan struct {
	// The contract in the RemoteAgent:
	promisesDeduplication bool
	retention             time.Duration
	lookup                v1alpha1.LookupMode
	lookupRetention       time.Duration
	consistencyDelay      time.Duration
	timeout               time.Duration
	choosesContextIDs     bool

	// namesStore is true if the agent has a card with the id of its store. It may then lose that store.
	namesStore bool

	// remembers is true if the agent keeps every task with its whole history, and recognizes or lists every message that it ever got.
	remembers    bool
	deduplicates bool
	// comparesBodies refuses a messageId that it remembers with another body.
	comparesBodies bool

	listing listingMode
	// lag is how far its lists and snapshots may be behind.
	lag time.Duration
	// keepsTasks is true if it never loses a task.
	keepsTasks bool

	showsHistory bool
	// worksOutsideCalls makes a task that doesn't complete show nothing of its work. The agent then declares nothing.
	worksOutsideCalls bool
	// dropsMetadata shows the messages of a history without their digests.
	dropsMetadata bool
	// respondsWithoutHistory leaves the history out of the response to a message.
	respondsWithoutHistory bool
	showsTimestamps        bool
	// stampsResponses puts the time of the response on a task, and not the time of its state.
	stampsResponses bool

	// namesQuestions gives the message of each question an id.
	namesQuestions bool
	// acceptsWhileWorking accepts a message to a task that hasn't asked for one.
	acceptsWhileWorking bool
	resumes             resumeMode
	cancels             cancelMode

	repeatPercent int // of the questions have the text of the previous one
	directPercent int // of the messages get a direct response, and no task
	faultPercent  int // of the sends go wrong
}

// listingMode is how an agent lists its tasks.
type listingMode int

const (
	listComplete listingMode = iota
	// listLagging shows a task some time after it was created.
	listLagging
	listFailing
	listUnsupported
)

// resumeMode is how a task continues after a reply.
type resumeMode int

const (
	resumeImmediately resumeMode = iota
	// resumeSlowly shows the question for a while after the reply.
	resumeSlowly
	// resumeInCall reaches the next question or the end within the call. Only the response to the reply has the result.
	resumeInCall
)

// cancelMode is how an agent handles CancelTask.
type cancelMode int

const (
	cancelImmediately cancelMode = iota
	cancelSlowly
	cancelIgnored
	cancelRefused
)

func (s *sim) drawPlan() schedulePlan {
	plan := schedulePlan{
		replicas:    pick(s, 1, 1, 2, 2, 3),
		agent:       s.drawAgentPlan(),
		faultPeriod: s.between(5*time.Second, 20*time.Minute),
	}
	plan.end = plan.faultPeriod + restTime
	plan.restores = plan.agent.remembers

	if s.seed%7 == 2 || s.seed%7 == 5 {
		plan.failsLastCalls = true
		plan.agent.showsHistory = true
		plan.agent.directPercent = 0
		plan.agent.faultPercent = min(plan.agent.faultPercent, 30)
		plan.restores = plan.restores && s.seed%3 == 0
	}

	if s.chance(5) {
		plan.faultless = true
		plan.replicas = 1
	}

	outlastsRetention := s.chance(1)
	if outlastsRetention && plan.agent.listing != listFailing {
		plan.end = plan.faultPeriod + 80*time.Hour
	}

	plan.questions = pick(s, 0, 0, 1, 1, 2, 3)
	plan.editPercent = pick(s, 0, 20, 60)
	plan.failurePercent = pick(s, 0, 0, 50, 80)

	// Few schedules have all kinds of faults, since one kind may hide the effect of another.
	sometimes := func(percent int) int {
		if s.chance(40) {
			return percent
		}
		return 0
	}
	plan.apiErrorPercent = sometimes(15)
	plan.callErrorPercent = sometimes(20)
	plan.crashPercent = sometimes(4)
	plan.pausePercent = sometimes(20)
	plan.lagPercent = sometimes(30)
	plan.noSlotPercent = sometimes(20)

	return plan
}

func (s *sim) drawAgentPlan() agentPlan {
	plan := agentPlan{
		timeout:                pick(s, 5*time.Second, 30*time.Second),
		consistencyDelay:       pick(s, 10*time.Second, time.Minute),
		retention:              pick(s, 2*time.Minute, 10*time.Minute, 72*time.Hour),
		showsHistory:           !s.chance(15),
		worksOutsideCalls:      s.seed%7 == 3,
		showsTimestamps:        !s.chance(10),
		choosesContextIDs:      s.chance(10),
		acceptsWhileWorking:    s.chance(30),
		stampsResponses:        s.chance(20),
		namesQuestions:         s.chance(50),
		repeatPercent:          pick(s, 0, 0, 50),
		resumes:                pick(s, resumeImmediately, resumeImmediately, resumeSlowly, resumeInCall),
		cancels:                pick(s, cancelImmediately, cancelImmediately, cancelSlowly, cancelIgnored, cancelRefused),
		listing:                pick(s, listComplete, listComplete, listLagging, listLagging, listFailing, listUnsupported),
		lookup:                 pick(s, v1alpha1.LookupBestEffort, v1alpha1.LookupBestEffort, v1alpha1.LookupNone),
		faultPercent:           pick(s, 0, 30, 60, 90),
		lookupRetention:        pick(s, 10*time.Minute, 72*time.Hour, 72*time.Hour),
		dropsMetadata:          s.chance(25),
		respondsWithoutHistory: s.chance(40),
		comparesBodies:         s.chance(30),
	}
	if s.chance(20) {
		plan.directPercent = 30
	}
	plan.lag = s.between(time.Millisecond, plan.consistencyDelay)

	s.drawContract(&plan)
	if s.chance(40) {
		s.makeAgentRemember(&plan)
	}
	plan.namesStore = plan.promisesDeduplication && !plan.remembers && s.seed%3 == 2
	return plan
}

// drawContract draws what the owner promises. The agent keeps that promise.
func (s *sim) drawContract(plan *agentPlan) {
	percentile := s.IntN(100)

	switch {
	case percentile < 45:
		plan.promisesDeduplication = true
		plan.deduplicates = true
		if s.chance(30) {
			s.makeLookupAuthoritative(plan)
		}
	case percentile < 65:
		s.makeLookupAuthoritative(plan)
	case percentile < 95: // promises nothing
	default: // deduplicates without declaring it
		plan.deduplicates = true
		plan.retention = 72 * time.Hour
	}
}

// makeAgentRemember lets the agent tell what it has got, even if the cluster has lost its records.
func (s *sim) makeAgentRemember(plan *agentPlan) {
	plan.remembers = true
	plan.retention = forever
	plan.lookupRetention = forever
	plan.keepsTasks = true
	plan.showsHistory = true
	plan.dropsMetadata = false
	plan.respondsWithoutHistory = false
	if plan.promisesDeduplication {
		return
	}

	plan.directPercent = 0
	plan.listing = pick(s, listComplete, listLagging)
	if plan.lookup == v1alpha1.LookupNone {
		plan.lookup = v1alpha1.LookupBestEffort
	}
}

// makeLookupAuthoritative promises that what isn't listed was never accepted. So there are no direct responses, and no task is lost.
func (s *sim) makeLookupAuthoritative(plan *agentPlan) {
	plan.lookup = v1alpha1.LookupAuthoritative
	plan.showsHistory = true
	plan.directPercent = 0
	plan.keepsTasks = true
	plan.listing = pick(s, listComplete, listLagging)
}

// contract returns the owner's promise as the decision sees it.
func (p *agentPlan) contract(remote remoteAgentSettings) outbox.Agent {
	agent := outbox.Agent{
		Problem: remote.problem,
		Profile: wire.Profile{
			Endpoint:          "endpoint-" + strconv.Itoa(remote.endpoint),
			Credentials:       "secret-" + strconv.Itoa(remote.credentials),
			Lookup:            p.lookup,
			ConsistencyDelay:  p.consistencyDelay,
			LookupRetention:   p.lookupRetention,
			AttemptTimeout:    p.timeout,
			ChoosesContextIDs: p.choosesContextIDs,
			ReportsAllWork:    !p.worksOutsideCalls,
		},
	}

	if p.namesStore {
		agent.HasCard = true
		agent.StoreID = storeID(remote.store)
	}
	if p.promisesDeduplication && !remote.promisesNothing {
		agent.Deduplicates = true
		agent.Retention = p.retention
	}
	if remote.promisesNothing && agent.Lookup == v1alpha1.LookupAuthoritative {
		agent.Lookup = v1alpha1.LookupBestEffort
	}
	return agent
}

// dice is a source of randomness that depends only on the seed. It draws only integers, so that a seed plays the same schedule on every
// machine. Adding, removing or reordering a draw changes all schedules, and the seeds in hookedDefects and removedRules with them.
type dice struct {
	*rand.Rand
}

func newDice(seed uint64) dice {
	return dice{Rand: rand.New(rand.NewPCG(seed, 0xa2a))}
}

func (r dice) chance(percent int) bool {
	return percent > 0 && r.IntN(100) < percent
}

// between draws a duration for which each order of magnitude is equally likely, so that narrow windows are hit as often as wide ones.
func (r dice) between(shortest, longest time.Duration) time.Duration {
	if longest <= shortest {
		return shortest
	}

	doublings := 1
	for shortest<<doublings < longest {
		doublings++
	}

	base := shortest << r.IntN(doublings)
	return min(base+time.Duration(r.Int64N(int64(base))), longest)
}

// jitter draws a duration within 10% of the given one.
func (r dice) jitter(duration time.Duration) time.Duration {
	return duration*9/10 + time.Duration(r.Int64N(int64(duration)/5+1))
}

// pick draws one of the choices. A choice that is listed twice is twice as likely.
func pick[T any](s *sim, choices ...T) T {
	return choices[s.IntN(len(choices))]
}

// shift removes the first element of a queue, and returns it.
func shift[T any](queue *[]T) T {
	first := (*queue)[0]
	*queue = (*queue)[1:]
	return first
}
