// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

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

// Slots bounds the calls to each agent. A pass that gets no slot ends. Its Delegation joins the agent's queue, and a
// free slot is reserved for it before it is woken up.
type Slots struct {
	mu     sync.Mutex
	agents map[types.UID]*agentSlots
	// held and waiting have the requests by holder. A queued request that isn't in waiting was withdrawn.
	held, waiting map[string]*SlotRequest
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

// SlotPriority orders the requests that wait for a slot.
type SlotPriority int

// The priorities, the most urgent first.
const (
	SlotForCancel SlotPriority = iota
	SlotForMessage
	SlotForPoll
	slotPriorities
)

// SlotRequest asks for a slot.
type SlotRequest struct {
	// Holder identifies the requester. It has one slot at a time.
	Holder string
	// Namespace of the Delegation that the call is for; empty for a call that serves all namespaces.
	Namespace string
	Agent     types.UID
	Limits    Limits
	Priority  SlotPriority
	// Wake is called when a slot was reserved for a holder that had to wait.
	Wake func()
}

type agentSlots struct {
	limits Limits
	pace   *rate.Limiter
	inUse  int
	queues [slotPriorities]slotQueue
}

// NewSlots returns Slots without any holder.
func NewSlots() *Slots {
	return &Slots{
		agents: map[types.UID]*agentSlots{}, calls: map[string]int{},
		held: map[string]*SlotRequest{}, waiting: map[string]*SlotRequest{},
	}
}

// Acquire reports whether the holder has a slot at the agent now. If not, it has a place in the queue until Release.
func (s *Slots) Acquire(request SlotRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.configureAgent(request.Agent, request.Limits)
	if held := s.held[request.Holder]; held != nil && held.Agent == request.Agent {
		return true
	}
	s.release(request.Holder)
	if w := s.waiting[request.Holder]; w == nil || w.Agent != request.Agent || w.Priority != request.Priority {
		s.waiting[request.Holder] = &request
		a.queues[request.Priority].push(&request)
	}
	s.grant(a, request.Holder) // also for a request that waits already: the limit may be higher now
	return s.held[request.Holder] != nil
}

// Wait returns when the holder has a slot, or with the error of the context. It is for callers that aren't a pass.
func (s *Slots) Wait(ctx context.Context, request SlotRequest) error {
	granted := make(chan struct{})
	request.Wake = func() { close(granted) }
	if s.Acquire(request) {
		return nil
	}
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		s.Release(request.Holder)
		return ctx.Err()
	}
}

// Release returns the holder's slot, or its place in a queue.
func (s *Slots) Release(holder string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, holder)
	s.release(holder)
}

// AwaitPace waits until another call to the agent may begin.
func (s *Slots) AwaitPace(ctx context.Context, agent types.UID, limits Limits) error {
	s.mu.Lock()
	pace := s.configureAgent(agent, limits).pace
	s.mu.Unlock()
	return pace.Wait(ctx)
}

// CountQueued returns how many calls to each agent wait for a slot.
func (s *Slots) CountQueued() map[types.UID]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	queued := map[types.UID]int{}
	for _, w := range s.waiting {
		queued[w.Agent]++
	}
	return queued
}

// Forget drops the state of a deleted agent, unless it still has calls.
func (s *Slots) Forget(agent types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.agents[agent]; a != nil && a.inUse == 0 {
		delete(s.agents, agent)
	}
}

// configureAgent sets an agent's limits and returns its slots. The caller holds the lock from here on.
func (s *Slots) configureAgent(uid types.UID, limits Limits) *agentSlots {
	limits.InFlight, limits.PerSecond = max(limits.InFlight, 1), max(limits.PerSecond, 1)
	a := s.agents[uid]
	if a == nil {
		a = &agentSlots{pace: rate.NewLimiter(rate.Limit(limits.PerSecond), limits.PerSecond)}
		s.agents[uid] = a
	}
	if a.limits != limits {
		a.limits = limits
		a.pace.SetLimit(rate.Limit(limits.PerSecond))
		a.pace.SetBurst(limits.PerSecond)
	}
	return a
}

func (s *Slots) release(holder string) {
	held, ok := s.held[holder]
	if !ok {
		return
	}
	delete(s.held, holder)
	s.agents[held.Agent].inUse--
	wasFull := s.isFull(held.Namespace)
	if s.calls[held.Namespace]--; s.calls[held.Namespace] == 0 {
		delete(s.calls, held.Namespace)
	}
	s.grant(s.agents[held.Agent], "")
	if wasFull { // the namespace's calls to other agents may have waited for this
		for _, a := range s.agents {
			s.grant(a, "")
		}
	}
}

// isFull reports whether a namespace has as many calls as it may have.
func (s *Slots) isFull(namespace string) bool {
	return namespace != "" && s.calls[namespace] >= maxCallsPerNamespace
}

// grant reserves free slots for waiting holders, and wakes them. The caller of Acquire needs no waking.
func (s *Slots) grant(a *agentSlots, caller string) {
	for i := range a.queues {
		for a.inUse < a.limits.InFlight {
			w := a.queues[i].pop(s.isFull)
			if w == nil {
				break
			}
			if s.waiting[w.Holder] != w {
				continue
			}
			delete(s.waiting, w.Holder)
			s.held[w.Holder] = w
			s.calls[w.Namespace]++
			a.inUse++
			if w.Holder != caller {
				w.Wake()
			}
		}
	}
}

// slotQueue has the requests of one priority: a list for each namespace, oldest first. The namespaces take turns.
type slotQueue [][]*SlotRequest

func (q *slotQueue) push(w *SlotRequest) {
	if i := slices.IndexFunc(*q, func(list []*SlotRequest) bool { return list[0].Namespace == w.Namespace }); i >= 0 {
		(*q)[i] = append((*q)[i], w)
	} else {
		*q = append(*q, []*SlotRequest{w})
	}
}

// pop returns the next request of a namespace that isn't full; nil if there is none.
func (q *slotQueue) pop(isFull func(namespace string) bool) *SlotRequest {
	i := slices.IndexFunc(*q, func(list []*SlotRequest) bool { return !isFull(list[0].Namespace) })
	if i < 0 {
		return nil
	}
	list := (*q)[i]
	if *q = slices.Delete(*q, i, i+1); len(list) > 1 {
		*q = append(*q, list[1:])
	}
	return list[0]
}
