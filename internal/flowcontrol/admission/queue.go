// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/breaker"
)

// MaxSendsPerNamespace limits the open sends of a namespace's jobs at all agents together. Each occupies a worker.
const MaxSendsPerNamespace = 120

// agent is the queue of one agent.
type agent struct {
	name types.NamespacedName
	// limits are zero until a job asks for admission, so nothing starts before they are known.
	limits Limits
	lanes  map[string]*lane

	// tasks and sends count the places in use, and queued counts the jobs in the lanes.
	tasks  int
	sends  int
	queued int
	// awaitedTasks is the value of awaitsTasks after the last dispatch.
	awaitedTasks bool
}

// lane is the part of an agent's queue that belongs to one namespace.
type lane struct {
	namespace string
	agent     *agent
	// queued is sorted by compareJobs.
	queued []*entry
	// entries counts the jobs that refer to the lane, and sends counts their places for sends.
	entries int
	sends   int

	breaker breaker.Breaker
	// trial is the job that a half-open breaker has admitted, or nil.
	trial *entry
	// pauseEnd is the end of the pause after a 429.
	pauseEnd time.Time
}

func compareJobs(a, b *entry) int {
	return a.Compare(b.Job)
}

// dispatch admits queued jobs while there is room, and wakes them. The job of the caller needs no waking.
func (p *Pool) dispatch(caller *entry) {
	for {
		i := slices.IndexFunc(p.turns, func(l *lane) bool { return p.obstacle(l) == Admitted })
		if i < 0 {
			break
		}

		l := p.turns[i]
		p.turns = append(slices.Delete(p.turns, i, i+1), l)

		next := l.next()
		p.admit(next)
		if next != caller {
			p.Wake(next.Name)
		}
	}

	p.wakeAwaitedTasks()
}

// obstacle returns what keeps the next job of a lane from starting, or Admitted if nothing does.
func (p *Pool) obstacle(l *lane) Verdict {
	now := time.Now()
	a := l.agent

	state := l.breaker.State(now)
	if state == breaker.Open || l.trial != nil {
		return BreakerOpen
	}
	if a.isAtTaskLimit() {
		return TaskLimit
	}

	hasOwnPlace := a.limits.DefaultSends && l.sends == 0
	agentIsFull := a.sends >= a.limits.Sends && !hasOwnPlace
	namespaceIsFull := p.namespaceSends[l.namespace] >= MaxSendsPerNamespace
	if agentIsFull || namespaceIsFull || now.Before(l.pauseEnd) {
		return SendLimit
	}

	return Admitted
}

// verdict returns what a job waits for the longest.
func (p *Pool) verdict(e *entry) Verdict {
	a := e.lane.agent

	switch {
	case e.stage == admitted:
		return Admitted
	case e.lane.breaker.State(time.Now()) != breaker.Closed:
		return BreakerOpen
	case a.limits.Tasks > 0 && a.tasks+a.queued > a.limits.Tasks:
		return TaskLimit
	default:
		return SendLimit
	}
}

// next returns the job whose turn it is. The lane must not be empty.
func (l *lane) next() *entry {
	if l.breaker.State(time.Now()) == breaker.Closed {
		return l.queued[0]
	}
	return l.nextTrial()
}

// nextTrial prefers an untried job, because a message that has already failed shows little about the agent.
func (l *lane) nextTrial() *entry {
	candidates := slices.All(l.queued)
	if l.breaker.PrefersNewest() {
		candidates = slices.Backward(l.queued)
	}

	for _, e := range candidates {
		if e.isUntried() {
			return e
		}
	}
	return l.queued[0]
}

func (p *Pool) admit(e *entry) {
	p.change(e, func() { e.stage = admitted })

	if e.lane.breaker.State(time.Now()) == breaker.HalfOpen {
		e.lane.trial = e
	}
}

func (a *agent) isAtTaskLimit() bool {
	return a.limits.Tasks > 0 && a.tasks >= a.limits.Tasks
}

func (a *agent) awaitsTasks() bool {
	return a.queued > 0 && a.isAtTaskLimit()
}

// wakeAwaitedTasks wakes the running tasks of each agent whose queue has begun to wait for them, so that they are
// polled more often.
func (p *Pool) wakeAwaitedTasks() {
	for _, l := range p.turns {
		a := l.agent
		if a.awaitedTasks || !a.awaitsTasks() {
			continue
		}

		a.awaitedTasks = true
		for _, e := range p.jobs {
			if e.lane.agent == a && e.stage == idle {
				p.Wake(e.Name)
			}
		}
	}
}

// add counts the places of a job, or puts it into its lane if it is queued.
func (p *Pool) add(e *entry) {
	l := e.lane

	if e.stage == queued {
		i, _ := slices.BinarySearchFunc(l.queued, e, compareJobs)
		l.queued = slices.Insert(l.queued, i, e)
		l.agent.queued++
	} else {
		p.countPlaces(e, 1)
	}

	if e.stage != admitted && l.trial == e {
		l.trial = nil
	}
	if l.agent.queued == 0 {
		l.agent.awaitedTasks = false
	}
	p.updateTurns(l)
}

// subtract undoes add.
func (p *Pool) subtract(e *entry) {
	if e.stage != queued {
		p.countPlaces(e, -1)
		return
	}

	l := e.lane
	i, _ := slices.BinarySearchFunc(l.queued, e, compareJobs)
	l.queued = slices.Delete(l.queued, i, i+1)
	l.agent.queued--
}

// countPlaces adds a job's places to the counts if sign is 1, and subtracts them if sign is -1.
func (p *Pool) countPlaces(e *entry, sign int) {
	l := e.lane

	if e.stage == admitted || e.usage.task {
		l.agent.tasks += sign
	}
	if e.stage == admitted || e.usage.send {
		l.agent.sends += sign
		l.sends += sign
		p.namespaceSends[l.namespace] += sign
	}

	if p.namespaceSends[l.namespace] == 0 {
		delete(p.namespaceSends, l.namespace)
	}
}

// updateTurns gives a lane a turn for exactly as long as it has queued jobs.
func (p *Pool) updateTurns(l *lane) {
	i := slices.Index(p.turns, l)

	if i < 0 && len(l.queued) > 0 {
		p.turns = append(p.turns, l)
	}
	if i >= 0 && len(l.queued) == 0 {
		p.turns = slices.Delete(p.turns, i, i+1)
	}
}

// ensureLane returns the lane of a job's agent and namespace, and creates it if needed.
func (p *Pool) ensureLane(job Job) *lane {
	if p.agents == nil {
		p.jobs = map[types.NamespacedName]*entry{}
		p.agents = map[types.NamespacedName]*agent{}
		p.namespaceSends = map[string]int{}
	}

	a := p.agents[job.Agent]
	if a == nil {
		a = &agent{name: job.Agent, lanes: map[string]*lane{}}
		p.agents[job.Agent] = a
	}

	namespace := job.Name.Namespace
	if a.lanes[namespace] == nil {
		a.lanes[namespace] = &lane{namespace: namespace, agent: a}
	}
	return a.lanes[namespace]
}

// dropIfUnused drops a lane that has no jobs and remembers no failure, and an agent that has no lanes.
func (p *Pool) dropIfUnused(l *lane) {
	remembersFailure := l.breaker != breaker.Breaker{} || time.Now().Before(l.pauseEnd)
	if l.entries > 0 || remembersFailure {
		return
	}

	delete(l.agent.lanes, l.namespace)
	if len(l.agent.lanes) == 0 {
		delete(p.agents, l.agent.name)
	}
}
