// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package fair shares a limited resource among namespaces. A Queue grants permits for the resource. Waiting requests
// are served by priority, and within a priority round-robin by namespace.
//
// The work queues of client-go and controller-runtime have no notion of tenants or capacity. The semaphore of
// golang.org/x/sync is first come, first served, and blocks a goroutine for each waiter.
package fair

import (
	"context"
	"math"
	"slices"
	"sync"
)

// Priority orders the waiting requests.
type Priority int

// The priorities, most urgent first.
const (
	// ForFollowUp is for the next request of work that has begun, such as a listing's next page or the send after a ping.
	ForFollowUp Priority = iota
	// ForCancel is for canceling a task.
	ForCancel
	// ForReply is for delivering a reply, which a task is waiting for.
	ForReply
	// ForMessage is for delivering a job's message and recording its task.
	ForMessage
	// ForPoll is for the calls and writes about a running task.
	ForPoll
	// ForBackground is for work that rarely finds a change, such as polling a task that waits for a user.
	ForBackground

	numPriorities
)

// maxOvertakes is how many more urgent requests may overtake the next request of each priority. It prevents starvation.
var maxOvertakes = [numPriorities]int{
	ForCancel:     4,
	ForReply:      4,
	ForMessage:    16, // a burst of approvals passes a batch of jobs as a whole
	ForPoll:       4,  // results show while a batch is still being sent
	ForBackground: 32,
}

// Unlimited is a value of Limit.Permits or Limit.Bytes that is never reached.
const Unlimited = math.MaxInt

// Limit bounds the permits that count against one scope. If requests disagree on a limit, the latest one applies.
type Limit struct {
	// Scope is a comparable value that identifies what is limited, such as a namespace or an agent. A nil Scope stands
	// for the whole Queue.
	Scope any
	// Permits is the maximum number of permits.
	Permits int
	// Bytes is the maximum sum of their Request.Bytes.
	Bytes int
	// UnlessUnused, if set, is the Scope of another of the request's limits. While that scope has no permits, the
	// request may exceed Permits.
	UnlessUnused any
}

// Request asks for a permit, which counts against all of its limits.
type Request[H comparable] struct {
	// Holder identifies the requester, which has one permit or one waiting request at a time.
	Holder    H
	Namespace string
	Priority  Priority
	Limits    []Limit
	Bytes     int
	// Wake is called when a waiting request is granted. It must not use the Queue. If it is nil, the request doesn't
	// wait.
	Wake func()
}

// Queue grants permits to holders of type H. It is safe for concurrent use, and its zero value is ready to use.
type Queue[H comparable] struct {
	// mu guards the fields below. The unexported methods expect it to be held.
	mu      sync.Mutex
	entries map[H]*entry[H]
	scopes  map[any]*scope
	// lanes holds the waiting requests by priority, in round-robin order.
	lanes [numPriorities][]lane[H]
}

// entry is a permit, or a request that waits for one.
type entry[H comparable] struct {
	Request[H]
	scopes    []*scope
	granted   bool
	overtakes int
	// blockedBy is the scope that had no permit left when the request last had to wait, or nil.
	blockedBy *scope
}

// lane holds the waiting requests that have the same namespace and scopes. It is never empty.
type lane[H comparable] []*entry[H]

// scope tracks the usage under one Limit.
type scope struct {
	limit   Limit
	permits int
	bytes   int
	waiting int
}

// TryAcquire reports whether the holder has the permit now. If not, the request waits until it is woken or released.
// A repeated request keeps its position. A holder keeps its permit, with all its bytes, if it asks for the same scopes.
func (q *Queue[H]) TryAcquire(r Request[H]) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	e := q.newEntry(r)
	for i, s := range e.scopes {
		s.limit = r.Limits[i]
	}

	e = q.merge(e)
	q.grant(e)

	if !e.granted {
		e.blockedBy = q.fullScope(e)
	}

	if !e.granted && r.Wake == nil {
		q.remove(e)
	}

	return e.granted
}

// Acquire blocks until the holder has the permit. It ignores r.Wake, and returns the cause of ctx if that ends first.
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

// Assign gives the holder a permit regardless of the limits, replacing what it had. It changes no limit.
func (q *Queue[H]) Assign(r Request[H]) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.assign(r)
}

func (q *Queue[H]) assign(r Request[H]) {
	e := q.newEntry(r)
	e.granted = true
	q.replace(e)
	q.grant(nil)
}

// Shrink reduces a permit to the given number of bytes, if it has more.
func (q *Queue[H]) Shrink(holder H, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	e := q.entries[holder]
	if e != nil && e.granted && bytes < e.Bytes {
		e.resize(bytes)
		q.grant(nil)
	}
}

// Narrow stops counting a permit against the scopes for which keep returns false.
func (q *Queue[H]) Narrow(holder H, keep func(scope any) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	old := q.entries[holder]
	if old == nil || !old.granted {
		return
	}

	r := old.Request
	r.Limits = slices.DeleteFunc(slices.Clone(r.Limits), func(limit Limit) bool { return !keep(limit.Scope) })
	q.assign(r)
}

// Holds reports whether the holder has a permit that counts against the scope.
func (q *Queue[H]) Holds(holder H, scope any) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	e := q.entries[holder]
	return e != nil && e.granted && slices.Contains(e.scopes, q.scopes[scope])
}

// Release removes the holder's permit or waiting request, if it has either.
func (q *Queue[H]) Release(holder H) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if e := q.entries[holder]; e != nil {
		q.remove(e)
		q.grant(nil)
	}
}

// BlockedBy returns the Scope that had no permit left when the holder's request last had to wait. ok is false if there
// was none, which means that the request, or one ahead of it, lacked bytes.
func (q *Queue[H]) BlockedBy(holder H) (scope any, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	e := q.entries[holder]
	if e == nil || e.blockedBy == nil {
		return nil, false
	}

	return e.blockedBy.limit.Scope, true
}

// Count returns the number of granted permits and of waiting requests in a scope.
func (q *Queue[H]) Count(scope any) (permits, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	s := q.scopes[scope]
	if s == nil {
		return 0, 0
	}

	return s.permits, s.waiting
}

// newEntry returns an entry that isn't counted yet, and creates its scopes.
func (q *Queue[H]) newEntry(r Request[H]) *entry[H] {
	if q.entries == nil {
		q.entries = map[H]*entry[H]{}
		q.scopes = map[any]*scope{}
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

// merge returns the holder's existing entry if that can satisfy the new request. Otherwise it adds the new entry.
func (q *Queue[H]) merge(e *entry[H]) *entry[H] {
	old := q.entries[e.Holder]
	if old == nil || !slices.Equal(old.scopes, e.scopes) {
		q.replace(e)
		return e
	}

	keepsPermit := old.granted && old.hasRoomFor(e.Bytes-old.Bytes)
	if keepsPermit {
		old.resize(max(e.Bytes, old.Bytes))
		return old
	}

	keepsPosition := !old.granted && old.Priority == e.Priority && old.Bytes == e.Bytes
	if keepsPosition {
		old.Request = e.Request
		return old
	}

	q.replace(e)
	return e
}

// replace adds an entry, and removes the previous entry of its holder.
func (q *Queue[H]) replace(e *entry[H]) {
	e.count(1) // first, so that removing the previous entry keeps the scopes that both use
	if old := q.entries[e.Holder]; old != nil {
		q.remove(old)
	}

	q.entries[e.Holder] = e
	if !e.granted {
		q.joinLane(e)
	}
}

// remove drops an entry, and the scopes that no other entry uses.
func (q *Queue[H]) remove(e *entry[H]) {
	if !e.granted {
		q.leaveLane(e)
	}

	e.count(-1)
	delete(q.entries, e.Holder)

	for _, s := range e.scopes {
		if s.permits+s.waiting == 0 {
			delete(q.scopes, s.limit.Scope)
		}
	}
}

// grant gives permits to waiting requests while they fit, and wakes them. The caller's own request needs no waking.
func (q *Queue[H]) grant(own *entry[H]) {
	for e := q.chooseNext(); e != nil; e = q.chooseNext() {
		q.rotateLane(e)

		e.count(-1)
		e.granted = true
		e.count(1)

		if e != own {
			e.Wake()
		}
	}
}

// chooseNext returns the request that gets the next permit, or nil if none fits.
func (q *Queue[H]) chooseNext() *entry[H] {
	var next *entry[H]
	for _, lanes := range q.lanes {
		i := slices.IndexFunc(lanes, func(l lane[H]) bool { return q.fits(l[0]) })
		if i < 0 {
			continue
		}

		head := lanes[i][0]
		if next == nil || head.overtakes >= maxOvertakes[head.Priority] {
			next = head
		} else {
			head.overtakes++
		}
	}

	return next
}

func (q *Queue[H]) joinLane(e *entry[H]) {
	lanes := q.lanes[e.Priority]
	i := q.laneIndex(e)
	if i < 0 {
		q.lanes[e.Priority] = append(lanes, lane[H]{e})
		return
	}

	lanes[i] = append(lanes[i], e)
}

func (q *Queue[H]) leaveLane(e *entry[H]) {
	lanes := q.lanes[e.Priority]
	i := q.laneIndex(e)

	lanes[i] = slices.DeleteFunc(lanes[i], func(other *entry[H]) bool { return other == e })
	if len(lanes[i]) == 0 {
		q.lanes[e.Priority] = slices.Delete(lanes, i, i+1)
	}
}

// rotateLane removes the head of a lane, and moves the rest of that lane behind the other lanes.
func (q *Queue[H]) rotateLane(head *entry[H]) {
	lanes := q.lanes[head.Priority]
	i := q.laneIndex(head)
	rest := lanes[i][1:]

	lanes = slices.Delete(lanes, i, i+1)
	if len(rest) > 0 {
		lanes = append(lanes, rest)
	}
	q.lanes[head.Priority] = lanes
}

func (q *Queue[H]) laneIndex(e *entry[H]) int {
	return slices.IndexFunc(q.lanes[e.Priority], func(l lane[H]) bool {
		return l[0].Namespace == e.Namespace && slices.Equal(l[0].scopes, e.scopes)
	})
}

// fits reports whether a waiting request is within all of its limits.
func (q *Queue[H]) fits(e *entry[H]) bool {
	return q.fullScope(e) == nil && e.hasRoomFor(e.Bytes)
}

// fullScope returns the first scope that has no permit left for a waiting request, or nil.
func (q *Queue[H]) fullScope(e *entry[H]) *scope {
	for i, s := range e.scopes {
		unless := e.Limits[i].UnlessUnused
		exempt := unless != nil && q.scopes[unless].permits == 0
		if s.permits >= s.limit.Permits && !exempt {
			return s
		}
	}

	return nil
}

func (e *entry[H]) hasRoomFor(bytes int) bool {
	overflows := func(s *scope) bool { return s.bytes+bytes > s.limit.Bytes }
	return bytes <= 0 || !slices.ContainsFunc(e.scopes, overflows)
}

func (e *entry[H]) resize(bytes int) {
	e.count(-1)
	e.Bytes = bytes
	e.count(1)
}

// count adds the entry to the usage of its scopes if sign is 1, and subtracts it if sign is -1.
func (e *entry[H]) count(sign int) {
	for _, s := range e.scopes {
		if e.granted {
			s.permits += sign
			s.bytes += sign * e.Bytes
		} else {
			s.waiting += sign
		}
	}
}
