// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package slots limits the concurrent calls to each agent, and the memory of their messages. If a reconcile gets no
// slot, it returns, and its Delegation waits in the agent's queue, where namespaces take turns. The pool reserves a
// free slot for the Delegation before it triggers the next reconcile.
package slots

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
)

// Budget bounds the slots of all agents together. Without it, agents that never respond would occupy all workers, and
// large messages all memory.
type Budget struct {
	// SlotsPerNamespace is how many slots the holders of one namespace may have concurrently.
	SlotsPerNamespace int
	// BytesPerNamespace, BytesPerAgent and Bytes bound the sum of Request.Bytes. A request of at most FreeBytes doesn't
	// count, so that it never waits for the large requests of other namespaces.
	FreeBytes, BytesPerNamespace, BytesPerAgent, Bytes int
}

// Pool has the slots of all agents. It is safe for concurrent use.
type Pool struct {
	budget Budget

	mu     sync.Mutex
	agents map[types.UID]*agentSlots
	// held and waiting have the requests by holder. A queued request that isn't in waiting was withdrawn.
	held, waiting map[string]*Request
	// used is what each namespace holds, and bytes the sum of their bytes.
	used  map[string]usage
	bytes int
}

type usage struct{ slots, bytes int }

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
	// Namespace is the one whose share of the Budget the slot counts against.
	Namespace string
	Agent     types.UID
	Limits    Limits
	Priority  Priority
	// Bytes is the most memory that the holder takes while it has the slot.
	Bytes int
	// Wake is called when a slot was reserved for a holder that had to wait.
	Wake func()
}

type agentSlots struct {
	limits Limits
	pace   *rate.Limiter
	inUse  int
	bytes  int
	queues [priorities]queue
}

// NewPool returns a Pool without any holder.
func NewPool(budget Budget) *Pool {
	return &Pool{
		budget: budget, agents: map[types.UID]*agentSlots{}, used: map[string]usage{},
		held: map[string]*Request{}, waiting: map[string]*Request{},
	}
}

// Acquire reports whether the holder has a slot at the agent now. If not, the holder waits in the queue until it gets a
// slot or calls Release.
func (p *Pool) Acquire(request Request) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.configureAgent(request.Agent, request.Limits)
	request.Bytes = p.countBytes(request.Bytes)
	if held := p.held[request.Holder]; held != nil && held.Agent == request.Agent {
		if more := max(request.Bytes-held.Bytes, 0); p.hasRoom(held, more) {
			held.Bytes += more
			p.use(held, usage{bytes: more})
			return true
		}
	}
	p.release(request.Holder)
	if w := p.waiting[request.Holder]; w == nil || w.Agent != request.Agent || w.Priority != request.Priority ||
		w.Bytes != request.Bytes {
		p.waiting[request.Holder] = &request
		a.queues[request.Priority].push(&request)
	}
	p.grant(a, request.Holder) // also for a request that waits already: the limit may be higher now
	return p.held[request.Holder] != nil
}

// Release frees the holder's slot, or removes the holder from the queue.
func (p *Pool) Release(holder string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.waiting[holder]; w != nil {
		delete(p.waiting, holder)
		if a := p.agents[w.Agent]; a != nil && w.Bytes > 0 { // smaller requests may have waited behind it
			p.grant(a, "")
		}
	}
	p.release(holder)
}

// Shrink returns the bytes beyond a size, when the holder knows that it needs less than it has asked for.
func (p *Pool) Shrink(holder string, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if held, bytes := p.held[holder], p.countBytes(bytes); held != nil && bytes < held.Bytes {
		p.use(held, usage{bytes: bytes - held.Bytes})
		held.Bytes = bytes
		p.grantAll()
	}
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
	wasFull := p.used[held.Namespace].slots >= p.budget.SlotsPerNamespace
	p.use(held, usage{slots: -1, bytes: -held.Bytes})
	if wasFull || held.Bytes > 0 {
		p.grantAll()
	} else {
		p.grant(p.agents[held.Agent], "")
	}
}

// countBytes returns how many bytes of a request count. The largest request has to fit into an unused share.
func (p *Pool) countBytes(bytes int) int {
	if bytes <= p.budget.FreeBytes {
		return 0
	}
	return min(bytes, p.budget.BytesPerNamespace, p.budget.BytesPerAgent)
}

// hasRoom reports whether the namespace and the agent of a request may take more bytes.
func (p *Pool) hasRoom(r *Request, bytes int) bool {
	return p.used[r.Namespace].bytes+bytes <= p.budget.BytesPerNamespace &&
		p.agents[r.Agent].bytes+bytes <= p.budget.BytesPerAgent && p.bytes+bytes <= p.budget.Bytes
}

// isWithinBudget reports whether a queued request may leave the queue. A withdrawn request always may.
func (p *Pool) isWithinBudget(w *Request) bool {
	return p.waiting[w.Holder] != w ||
		(p.used[w.Namespace].slots < p.budget.SlotsPerNamespace && p.hasRoom(w, w.Bytes))
}

// use adds to what the namespace and the agent of a request hold.
func (p *Pool) use(r *Request, more usage) {
	u, a := p.used[r.Namespace], p.agents[r.Agent]
	p.used[r.Namespace] = usage{u.slots + more.slots, u.bytes + more.bytes}
	a.inUse, a.bytes, p.bytes = a.inUse+more.slots, a.bytes+more.bytes, p.bytes+more.bytes
	if p.used[r.Namespace].slots == 0 {
		delete(p.used, r.Namespace)
	}
}

// grantAll serves the queues of all agents, which may have waited for the budget. Their order is random, so that no
// agent is always first.
func (p *Pool) grantAll() {
	for _, a := range p.agents {
		p.grant(a, "")
	}
}

// grant reserves free slots for waiting holders, and wakes them. The caller of Acquire needs no waking.
func (p *Pool) grant(a *agentSlots, caller string) {
	for i := range a.queues {
		for a.inUse < a.limits.InFlight {
			w := a.queues[i].pop(p.isWithinBudget)
			if w == nil {
				break
			}
			if p.waiting[w.Holder] != w {
				continue
			}
			delete(p.waiting, w.Holder)
			p.held[w.Holder] = w
			p.use(w, usage{slots: 1, bytes: w.Bytes})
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

// pop returns the oldest request of the next namespace that is within its budget; nil if there is none.
func (q *queue) pop(isWithinBudget func(*Request) bool) *Request {
	i := slices.IndexFunc(*q, func(list []*Request) bool { return isWithinBudget(list[0]) })
	if i < 0 {
		return nil
	}
	list := (*q)[i]
	if *q = slices.Delete(*q, i, i+1); len(list) > 1 {
		*q = append(*q, list[1:])
	}
	return list[0]
}
