// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package slots bounds the calls to each agent. A pass that gets no slot ends. Its Delegation joins the agent's queue,
// where namespaces take turns, and a free slot is reserved for it before it is woken up.
package slots

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
)

// maxCallsPerNamespace is how many calls for the Delegations of one namespace may run concurrently. A call occupies
// a worker, so agents that never respond would otherwise stop the other namespaces.
const maxCallsPerNamespace = 200

// Pool has the slots of all agents. It is safe for concurrent use.
type Pool struct {
	mu     sync.Mutex
	agents map[types.UID]*agentSlots
	// held and waiting have the requests by holder. A queued request that isn't in waiting was withdrawn.
	held, waiting map[string]*Request
	// calls counts the slots of each namespace.
	calls map[string]int
}

// Limits bound the calls to one agent. Its owner sets them.
type Limits struct {
	// InFlight is how many calls may run concurrently.
	InFlight int
	// PerSecond is how many calls may begin in a second on average. After a pause as many may begin immediately.
	PerSecond int
}

// Priority orders the requests that wait for a slot.
type Priority int

// The priorities, the most urgent first.
const (
	ForCancel Priority = iota
	ForMessage
	ForPoll
	priorities
)

// Request asks for a slot.
type Request struct {
	// Holder identifies the requester. It has one slot at a time.
	Holder string
	// Namespace of the Delegation that the call is for; empty for a call that serves all namespaces.
	Namespace string
	Agent     types.UID
	Limits    Limits
	Priority  Priority
	// Wake is called when a slot was reserved for a holder that had to wait.
	Wake func()
}

type agentSlots struct {
	limits Limits
	pace   *rate.Limiter
	inUse  int
	queues [priorities]queue
}

// NewPool returns a Pool without any holder.
func NewPool() *Pool {
	return &Pool{
		agents: map[types.UID]*agentSlots{}, calls: map[string]int{},
		held: map[string]*Request{}, waiting: map[string]*Request{},
	}
}

// Acquire reports whether the holder has a slot at the agent now. If not, it has a place in the queue until Release.
func (p *Pool) Acquire(request Request) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.configureAgent(request.Agent, request.Limits)
	if held := p.held[request.Holder]; held != nil && held.Agent == request.Agent {
		return true
	}
	p.release(request.Holder)
	if w := p.waiting[request.Holder]; w == nil || w.Agent != request.Agent || w.Priority != request.Priority {
		p.waiting[request.Holder] = &request
		a.queues[request.Priority].push(&request)
	}
	p.grant(a, request.Holder) // also for a request that waits already: the limit may be higher now
	return p.held[request.Holder] != nil
}

// Release returns the holder's slot, or its place in a queue.
func (p *Pool) Release(holder string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, holder)
	p.release(holder)
}

// AwaitPace waits until another call to the agent may begin.
func (p *Pool) AwaitPace(ctx context.Context, agent types.UID, limits Limits) error {
	p.mu.Lock()
	pace := p.configureAgent(agent, limits).pace
	p.mu.Unlock()
	return pace.Wait(ctx)
}

// CountQueued returns how many calls to each agent wait for a slot.
func (p *Pool) CountQueued() map[types.UID]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	queued := map[types.UID]int{}
	for _, w := range p.waiting {
		queued[w.Agent]++
	}
	return queued
}

// Forget drops the state of a deleted agent, unless it still has calls.
func (p *Pool) Forget(agent types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.agents[agent]; a != nil && a.inUse == 0 {
		delete(p.agents, agent)
	}
}

// configureAgent sets an agent's limits and returns its slots. The caller holds the lock from here on.
func (p *Pool) configureAgent(uid types.UID, limits Limits) *agentSlots {
	limits.InFlight, limits.PerSecond = max(limits.InFlight, 1), max(limits.PerSecond, 1)
	a := p.agents[uid]
	if a == nil {
		a = &agentSlots{pace: rate.NewLimiter(rate.Limit(limits.PerSecond), limits.PerSecond)}
		p.agents[uid] = a
	}
	if a.limits != limits {
		a.limits = limits
		a.pace.SetLimit(rate.Limit(limits.PerSecond))
		a.pace.SetBurst(limits.PerSecond)
	}
	return a
}

func (p *Pool) release(holder string) {
	held, ok := p.held[holder]
	if !ok {
		return
	}
	delete(p.held, holder)
	p.agents[held.Agent].inUse--
	wasFull := p.isFull(held.Namespace)
	if p.calls[held.Namespace]--; p.calls[held.Namespace] == 0 {
		delete(p.calls, held.Namespace)
	}
	p.grant(p.agents[held.Agent], "")
	if wasFull { // the namespace's calls to other agents may have waited for this
		for _, a := range p.agents {
			p.grant(a, "")
		}
	}
}

// isFull reports whether a namespace has as many calls as it may have.
func (p *Pool) isFull(namespace string) bool {
	return namespace != "" && p.calls[namespace] >= maxCallsPerNamespace
}

// grant reserves free slots for waiting holders, and wakes them. The caller of Acquire needs no waking.
func (p *Pool) grant(a *agentSlots, caller string) {
	for i := range a.queues {
		for a.inUse < a.limits.InFlight {
			w := a.queues[i].pop(p.isFull)
			if w == nil {
				break
			}
			if p.waiting[w.Holder] != w {
				continue
			}
			delete(p.waiting, w.Holder)
			p.held[w.Holder] = w
			p.calls[w.Namespace]++
			a.inUse++
			if w.Holder != caller {
				w.Wake()
			}
		}
	}
}

// queue has the requests of one priority: a list for each namespace, oldest first. The namespaces take turns.
type queue [][]*Request

func (q *queue) push(w *Request) {
	if i := slices.IndexFunc(*q, func(list []*Request) bool { return list[0].Namespace == w.Namespace }); i >= 0 {
		(*q)[i] = append((*q)[i], w)
	} else {
		*q = append(*q, []*Request{w})
	}
}

// pop returns the next request of a namespace that isn't full; nil if there is none.
func (q *queue) pop(isFull func(namespace string) bool) *Request {
	i := slices.IndexFunc(*q, func(list []*Request) bool { return !isFull(list[0].Namespace) })
	if i < 0 {
		return nil
	}
	list := (*q)[i]
	if *q = slices.Delete(*q, i, i+1); len(list) > 1 {
		*q = append(*q, list[1:])
	}
	return list[0]
}
