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

// maxCallsPerNamespace is how many calls for the Delegations of one namespace may be out concurrently. A call occupies
// a worker, so agents that never respond would otherwise stop the other namespaces.
const maxCallsPerNamespace = 200

// Slots bounds the calls to each agent. A pass that gets no slot ends. Its Delegation joins the agent's queue, and a
// free slot is reserved for it before it is woken up.
type Slots struct {
	mu     sync.Mutex
	agents map[types.UID]*agentSlots
	// held has the agent of each holder of a slot, and waiting has those that wait for one.
	held    map[string]heldSlot
	waiting map[string]*slotRequest
	// calls counts the slots of each namespace.
	calls map[string]int
}

// Limits bound the calls to one agent. Its owner sets them.
type Limits struct {
	// InFlight is how many calls may be out concurrently.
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
	// Holder names who asks. It has one slot at a time.
	Holder string
	// Namespace of the Delegation that the call is for; empty for a call that is for all.
	Namespace string
	Agent     types.UID
	Limits    Limits
	Priority  SlotPriority
	// Wake is called when a slot was reserved for a holder that had to wait.
	Wake func()
}

type heldSlot struct {
	agent     *agentSlots
	namespace string
}

type slotRequest struct {
	SlotRequest
	isCanceled bool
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
		held: map[string]heldSlot{}, waiting: map[string]*slotRequest{},
	}
}

// Acquire reports whether the holder has a slot at the agent now. If not, it has a place in the queue until Release.
func (s *Slots) Acquire(request SlotRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.agent(request.Agent, request.Limits)
	if held, ok := s.held[request.Holder]; ok {
		if held.agent == a {
			return true
		}
		s.release(request.Holder)
	}
	if w := s.waiting[request.Holder]; w == nil || w.Agent != request.Agent || w.Priority != request.Priority {
		s.cancel(request.Holder)
		w = &slotRequest{SlotRequest: request}
		s.waiting[request.Holder] = w
		a.queues[request.Priority].push(w)
	}
	s.grant(a, request.Holder) // also for a request that waits already: the limit may be higher now
	_, isHeld := s.held[request.Holder]
	return isHeld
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
	s.cancel(holder)
	s.release(holder)
}

// AwaitPace waits until another call to the agent may begin.
func (s *Slots) AwaitPace(ctx context.Context, agent types.UID, limits Limits) error {
	s.mu.Lock()
	pace := s.agent(agent, limits).pace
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

// Forget drops what is known of an agent that was deleted, unless it still has calls.
func (s *Slots) Forget(agent types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.agents[agent]; a != nil && a.inUse == 0 {
		delete(s.agents, agent)
	}
}

// agent returns the slots of an agent and sets its limits. The caller holds the lock, as for all functions below.
func (s *Slots) agent(uid types.UID, limits Limits) *agentSlots {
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

func (s *Slots) cancel(holder string) {
	if w := s.waiting[holder]; w != nil {
		w.isCanceled = true
		delete(s.waiting, holder)
	}
}

func (s *Slots) release(holder string) {
	held, ok := s.held[holder]
	if !ok {
		return
	}
	delete(s.held, holder)
	held.agent.inUse--
	wasFull := s.isFull(held.namespace)
	if s.calls[held.namespace]--; s.calls[held.namespace] == 0 {
		delete(s.calls, held.namespace)
	}
	s.grant(held.agent, "")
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

// grant reserves free slots for those that wait, and wakes them up. The caller of Acquire needs no waking.
func (s *Slots) grant(a *agentSlots, caller string) {
	for i := range a.queues {
		for a.inUse < a.limits.InFlight {
			w := a.queues[i].pop(s.isFull)
			if w == nil {
				break
			}
			delete(s.waiting, w.Holder)
			s.held[w.Holder] = heldSlot{a, w.Namespace}
			s.calls[w.Namespace]++
			a.inUse++
			if w.Holder != caller {
				w.Wake()
			}
		}
	}
}

// slotQueue has the requests of one priority. Namespaces take turns, each with its oldest request.
type slotQueue struct {
	requests map[string][]*slotRequest
	turns    []string
}

func (q *slotQueue) push(w *slotRequest) {
	if q.requests == nil {
		q.requests = map[string][]*slotRequest{}
	}
	if len(q.requests[w.Namespace]) == 0 {
		q.turns = append(q.turns, w.Namespace)
	}
	q.requests[w.Namespace] = append(q.requests[w.Namespace], w)
}

// pop returns the next request, but none of a full namespace; nil if there is none.
func (q *slotQueue) pop(isFull func(namespace string) bool) *slotRequest {
	for i := 0; i < len(q.turns); {
		namespace := q.turns[i]
		if isFull(namespace) {
			i++
			continue
		}
		list := q.requests[namespace]
		next := list[0]
		list[0] = nil
		q.turns = slices.Delete(q.turns, i, i+1)
		if list = list[1:]; len(list) > 0 {
			q.requests[namespace] = list
			q.turns = append(q.turns, namespace)
		} else {
			delete(q.requests, namespace)
		}
		if !next.isCanceled {
			return next
		}
	}
	return nil
}
