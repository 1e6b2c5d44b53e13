// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package fair shares limited resources among namespaces: workers, places, calls, writes, streams and memory. A Queue
// grants leases on them. If requests have to wait, the urgent ones go first, and the namespaces take turns.
//
// The work queues of client-go and controller-runtime know no tenants and no capacity. The semaphore of
// golang.org/x/sync serves its callers in the order of their arrival, and blocks a goroutine for each of them.
package fair

import (
	"context"
	"math"
	"slices"
	"sync"
)

// Priority orders the requests that wait.
type Priority int

// The priorities, the most urgent first.
const (
	ForCancel Priority = iota
	ForMessage
	// ForPoll is for the calls and writes about a running task.
	ForPoll
	// ForBackground is for work that rarely finds a change, such as the poll of a task that waits for a person.
	ForBackground
	priorities
)

// maxPassedOver is how often a request lets more urgent ones pass when it is its turn. So no priority is starved.
const maxPassedOver = 4

// Unlimited is a Limit.Leases that is never reached.
const Unlimited = math.MaxInt

// Limit bounds the leases that count against one scope. If requests disagree on a limit, the latest one applies.
type Limit struct {
	// Scope is a comparable value that names what is limited, such as a namespace or an agent; nil for the whole Queue.
	Scope any
	// Permits is the number of leases, and Bytes the sum of their Request.Bytes.
	Permits, Bytes int
}

// Request asks for a lease, which counts against all of its limits.
type Request[H comparable] struct {
	// Holder identifies the requester, which has one lease or one waiting request at a time.
	Holder    H
	Namespace string
	Priority  Priority
	Limits    []Limit
	Bytes     int
	// Wake is called when a request that had to wait has got its lease. It must not use the Queue. If Wake is nil, the
	// request doesn't wait.
	Wake func()
}

// Queue grants leases to holders of type H. It is safe for concurrent use, and its zero value is ready.
type Queue[H comparable] struct {
	// Compare orders the waiting requests of one namespace. If it is nil, they go in the order of their arrival.
	Compare func(a, b H) int

	mu      sync.Mutex
	entries map[H]*entry[H]
	scopes  map[any]*scope
	// lanes has the waiting requests by priority. The lane whose turn it is comes first.
	lanes [priorities][]lane[H]
}

// entry is a lease, or a request that waits for one.
type entry[H comparable] struct {
	Request[H]
	scopes     []*scope
	isGranted  bool
	passedOver int
}

// lane has the waiting requests that share a namespace and their scopes. It is never empty.
type lane[H comparable] []*entry[H]

// scope counts the entries under one Limit.
type scope struct {
	limit                  Limit
	leases, bytes, waiting int
}

// TryAcquire reports whether the holder has the lease now. If not, the request waits until Wake or Release is called.
// A repeated request keeps its position. A holder keeps its lease, with all its bytes, if it asks for the same scopes.
func (q *Queue[H]) TryAcquire(r Request[H]) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.newEntry(r)
	for i, s := range e.scopes {
		s.limit = r.Limits[i]
	}
	switch old := q.entries[r.Holder]; {
	case old == nil, !slices.Equal(old.scopes, e.scopes):
		q.replace(e)
	case old.isGranted && old.hasRoomFor(r.Bytes-old.Bytes):
		old.resize(max(r.Bytes, old.Bytes))
	case old.isGranted, old.Priority != r.Priority, old.Bytes != r.Bytes:
		q.replace(e)
	default:
		old.Wake = r.Wake
	}
	e = q.entries[r.Holder]
	q.grant(e)
	if !e.isGranted && r.Wake == nil {
		q.remove(e)
		return false
	}
	return e.isGranted
}

// Acquire waits for a lease. It ignores r.Wake, and returns the cause of ctx if that ends first.
func (q *Queue[H]) Acquire(ctx context.Context, r Request[H]) error {
	granted := make(chan struct{})
	r.Wake = func() { close(granted) }
	if q.TryAcquire(r) {
		return nil
	}
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		q.Release(r.Holder)
		return context.Cause(ctx)
	}
}

// Enqueue lets a request wait, unless its holder is known already. It grants nothing and changes no limit.
func (q *Queue[H]) Enqueue(r Request[H]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.entries[r.Holder] == nil {
		q.replace(q.newEntry(r))
	}
}

// Assign gives the holder a lease whatever the limits are, in place of what it had. It changes no limit.
func (q *Queue[H]) Assign(r Request[H]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.newEntry(r)
	e.isGranted = true
	q.replace(e)
	q.grant(nil)
}

// Shrink returns the bytes of a lease beyond a size.
func (q *Queue[H]) Shrink(holder H, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[holder]; e != nil && e.isGranted && bytes < e.Bytes {
		e.resize(bytes)
		q.grant(nil)
	}
}

// Release ends the holder's lease or its wait, if it has either.
func (q *Queue[H]) Release(holder H) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[holder]; e != nil {
		q.remove(e)
		q.grant(nil)
	}
}

// Count returns how many leases a scope has, and how many requests wait for one.
func (q *Queue[H]) Count(scope any) (leases, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if s := q.scopes[scope]; s != nil {
		return s.leases, s.waiting
	}
	return 0, 0
}

// newEntry returns an entry that isn't counted yet, and creates its scopes. The caller holds the lock from here on.
func (q *Queue[H]) newEntry(r Request[H]) *entry[H] {
	if q.entries == nil {
		q.entries, q.scopes = map[H]*entry[H]{}, map[any]*scope{}
	}
	e := &entry[H]{Request: r}
	for _, limit := range r.Limits {
		if q.scopes[limit.Scope] == nil {
			q.scopes[limit.Scope] = &scope{limit: limit}
		}
		e.scopes = append(e.scopes, q.scopes[limit.Scope])
	}
	return e
}

// replace adds an entry, and removes the earlier entry of its holder.
func (q *Queue[H]) replace(e *entry[H]) {
	e.count(1)
	if old := q.entries[e.Holder]; old != nil {
		q.remove(old)
	}
	q.entries[e.Holder] = e
	if e.isGranted {
		return
	}
	lanes, i := q.lanes[e.Priority], q.findLane(e)
	switch {
	case i < 0:
		q.lanes[e.Priority] = append(lanes, lane[H]{e})
	case q.Compare == nil:
		lanes[i] = append(lanes[i], e)
	default:
		at, _ := slices.BinarySearchFunc(lanes[i], e, func(a, b *entry[H]) int { return q.Compare(a.Holder, b.Holder) })
		lanes[i] = slices.Insert(lanes[i], at, e)
	}
}

// remove drops an entry, and the scopes that only this entry has used.
func (q *Queue[H]) remove(e *entry[H]) {
	if !e.isGranted {
		lanes, i := q.lanes[e.Priority], q.findLane(e)
		lanes[i] = slices.DeleteFunc(lanes[i], func(other *entry[H]) bool { return other == e })
		if len(lanes[i]) == 0 {
			q.lanes[e.Priority] = slices.Delete(lanes, i, i+1)
		}
	}
	e.count(-1)
	delete(q.entries, e.Holder)
	for _, s := range e.scopes {
		if s.leases+s.waiting == 0 {
			delete(q.scopes, s.limit.Scope)
		}
	}
}

func (q *Queue[H]) findLane(e *entry[H]) int {
	return slices.IndexFunc(q.lanes[e.Priority], func(l lane[H]) bool {
		return l[0].Namespace == e.Namespace && slices.Equal(l[0].scopes, e.scopes)
	})
}

// grant gives leases to waiting requests while they fit, and wakes them. The caller's own request needs no waking.
func (q *Queue[H]) grant(own *entry[H]) {
	for e := q.chooseNext(); e != nil; e = q.chooseNext() {
		lanes, i := q.lanes[e.Priority], q.findLane(e)
		rest := lanes[i][1:]
		if lanes = slices.Delete(lanes, i, i+1); len(rest) > 0 {
			lanes = append(lanes, rest)
		}
		q.lanes[e.Priority] = lanes
		e.count(-1)
		e.isGranted = true
		e.count(1)
		if e != own {
			e.Wake()
		}
	}
}

// chooseNext returns the request that gets the next lease; nil if none fits.
func (q *Queue[H]) chooseNext() (next *entry[H]) {
	for _, lanes := range q.lanes {
		i := slices.IndexFunc(lanes, func(l lane[H]) bool { return l[0].fits() })
		switch {
		case i < 0:
		case next == nil, lanes[i][0].passedOver >= maxPassedOver:
			next = lanes[i][0]
		default:
			lanes[i][0].passedOver++
		}
	}
	return next
}

// fits reports whether a waiting request is within all of its limits.
func (e *entry[H]) fits() bool {
	return !slices.ContainsFunc(e.scopes, func(s *scope) bool { return s.leases >= s.limit.Permits }) &&
		e.hasRoomFor(e.Bytes)
}

func (e *entry[H]) hasRoomFor(bytes int) bool {
	return bytes <= 0 || !slices.ContainsFunc(e.scopes, func(s *scope) bool { return s.bytes+bytes > s.limit.Bytes })
}

func (e *entry[H]) resize(bytes int) {
	e.count(-1)
	e.Bytes = bytes
	e.count(1)
}

// count adds the entry to its scopes if sign is 1, and subtracts it if sign is -1.
func (e *entry[H]) count(sign int) {
	for _, s := range e.scopes {
		if e.isGranted {
			s.leases, s.bytes = s.leases+sign, s.bytes+sign*e.Bytes
		} else {
			s.waiting += sign
		}
	}
}
