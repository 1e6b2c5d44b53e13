// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package fair

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestQueueLimitsPermits(t *testing.T) {
	runQueueCases(t, map[string]queueCase{
		"an agent gets as many calls as its limit": {
			given: func(f *fixture) {
				f.agentPermits = 2
				f.requestEach("a1", "a2", "a3")
			},
			wantGranted: []string{"a1", "a2"},
		},
		"a full agent doesn't delay calls to another one": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2")
				f.request("a3", atAgent("travel"))
			},
			wantGranted: []string{"a1", "a3"},
		},
		"a free permit wakes the next request": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3")
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a2"},
		},
		"a request that left the queue gets no permit": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3")
				f.Release("a2")
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a3"},
		},
		"a holder keeps its permit for the next call": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2")
				f.request("a1", withPriority(ForPoll))
			},
			wantGranted: []string{"a1"},
		},
		"a holder returns the permit at its former agent": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2")
				f.request("a1", atAgent("travel"))
			},
			wantGranted: []string{"a1", "a2"},
		},
		"a lower limit ends no permit and grants none": {
			given: func(f *fixture) {
				f.agentPermits = 2
				f.requestEach("a1", "a2")
				f.agentPermits = 1
				f.request("a3")
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a2"},
		},
		"a higher limit serves those that wait": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3")
				f.agentPermits = 3
				f.request("a3")
			},
			wantGranted: []string{"a1", "a2", "a3"},
		},
		"a full namespace doesn't delay others, and gets its next free permit": {
			given: func(f *fixture) {
				f.request("a1", atAgent("travel"))
				f.request("a2", atAgent("sales"))
				f.request("a3", atAgent("legal"))
				f.request("a4")
				f.request("b1", atAgent("hr"))
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a2", "a3", "b1", "a4"},
		},
		"an assigned permit may exceed the limit, and counts": {
			given: func(f *fixture) {
				f.request("a1")
				f.assign("a2")
				f.request("a3")
				f.Release("a1")
				f.request("b1", atAgent("travel"))
				f.Release("a2")
			},
			wantGranted: []string{"a1", "b1", "a3"},
		},
	})
}

func TestQueueOrder(t *testing.T) {
	runQueueCases(t, map[string]queueCase{
		"requests of one namespace go in the order of their arrival": {
			given: func(f *fixture) {
				f.requestEach("a1", "a4", "a3", "a2")
				f.finishCalls(3)
			},
			wantGranted: []string{"a1", "a4", "a3", "a2"},
		},
		"a repeated request keeps its position": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3", "a2")
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a2"},
		},
		"namespaces are served round-robin": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3", "a4", "b1", "b2", "c1")
				f.finishCalls(6)
			},
			wantGranted: []string{"a1", "a2", "b1", "c1", "a3", "b2", "a4"},
		},
		"urgent requests go first": {
			given: func(f *fixture) {
				f.request("a1")
				f.request("a2", withPriority(ForBackground))
				f.request("b3", withPriority(ForPoll))
				f.request("a4")
				f.request("a5", withPriority(ForCancel))
				f.finishCalls(4)
			},
			wantGranted: []string{"a1", "a5", "a4", "b3", "a2"},
		},
		"no priority is starved": {
			given: func(f *fixture) {
				f.request("a0")
				f.request("b1", withPriority(ForPoll))
				f.request("b2", withPriority(ForPoll))
				f.requestEach("a1", "a2", "a3", "a4", "a5", "a6")
				f.finishCalls(7)
			},
			wantGranted: []string{"a0", "a1", "a2", "a3", "a4", "b1", "a5", "a6"},
		},
		"a whole burst of urgent requests passes a message and a background call": {
			given: func(f *fixture) {
				f.requestEach("a0", "b1")
				f.request("b2", withPriority(ForBackground))
				for _, holder := range []string{"a1", "a2", "a3", "a4", "a5"} {
					f.request(holder, withPriority(ForCancel))
				}
				f.finishCalls(7)
			},
			wantGranted: []string{"a0", "a1", "a2", "a3", "a4", "a5", "b1", "b2"},
		},
		"a message that is canceled while it waits moves forward": {
			given: func(f *fixture) {
				f.requestEach("a1", "a2", "a3")
				f.request("a3", withPriority(ForCancel))
				f.Release("a1")
			},
			wantGranted: []string{"a1", "a3"},
		},
	})
}

func TestQueueLimitsBytes(t *testing.T) {
	runQueueCases(t, map[string]queueCase{
		"a namespace gets its share of bytes and no more": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(6))
				f.request("a2", withBytes(6))
				f.request("b1", withBytes(6))
			},
			wantGranted: []string{"a1", "b1"},
		},
		"the share covers all agents": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(6))
				f.request("a2", withBytes(6), atAgent("travel"))
				f.request("b1")
				f.Release("a1")
			},
			wantGranted: []string{"a1", "b1", "a2"},
		},
		"all namespaces together get no more than the total": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(10))
				f.request("b1", withBytes(10), atAgent("travel"))
				f.request("c1", withBytes(2))
				f.request("d1")
				f.Release("b1")
			},
			wantGranted: []string{"a1", "b1", "d1", "c1"},
		},
		"a shared agent that hangs leaves room for other agents": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(10))
				f.request("b1", withBytes(10))
				f.request("c1", withBytes(10), atAgent("travel"))
			},
			wantGranted: []string{"a1", "c1"},
		},
		"a message that turns out smaller makes room": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(8))
				f.request("a2", withBytes(8))
				f.request("b1")
				f.Shrink("a1", 2)
			},
			wantGranted: []string{"a1", "b1", "a2"},
		},
		"a holder gets bytes for its permit, and keeps them": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1")
				f.request("a1", withBytes(8))
				f.request("a1")
				f.request("a2", withBytes(8))
			},
			wantGranted: []string{"a1"},
		},
		"a holder gives up its permit while it waits for bytes": {
			given: func(f *fixture) {
				f.agentPermits = 2
				f.request("a1", withBytes(8))
				f.request("a2")
				f.request("a2", withBytes(8))
				f.request("b1")
			},
			wantGranted: []string{"a1", "a2", "b1"},
		},
		"a withdrawn message holds up no smaller one": {
			given: func(f *fixture) {
				f.agentPermits = 9
				f.request("a1", withBytes(8))
				f.request("a2", withBytes(8))
				f.request("a3", withBytes(2))
				f.request("b1")
				f.Release("a2")
			},
			wantGranted: []string{"a1", "b1", "a3"},
		},
	})
}

func TestRequestThatGivesUpLeavesTheQueue(t *testing.T) {
	f := newFixture(t)
	f.requestEach("a1", "a2")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	err := f.Acquire(ctx, f.newRequest("a3"))
	acquired := f.TryAcquire(f.newRequest("a4")) // without Wake, it doesn't wait either

	if !errors.Is(err, context.Canceled) {
		t.Errorf("Acquire() = %v, want %v", err, context.Canceled)
	}
	if acquired {
		t.Error("TryAcquire() = true beyond the limit, want false")
	}
	if permits, waiting := f.Count("finance"); permits != 1 || waiting != 1 {
		t.Errorf("got %d permits and %d waiting requests, want one of each", permits, waiting)
	}
}

type queueCase struct {
	given func(*fixture)
	// wantGranted lists the holders that get a permit, in order.
	wantGranted []string
}

// runQueueCases runs each case on a new queue. It also checks that the queue keeps no state once it is empty.
func runQueueCases(t *testing.T, cases map[string]queueCase) {
	t.Helper()

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)

			tc.given(f)

			if diff := cmp.Diff(tc.wantGranted, f.granted); diff != "" {
				t.Errorf("unexpected permits (-want +got):\n%s", diff)
			}

			for holder := range f.entries {
				f.Release(holder)
			}
			if len(f.scopes) > 0 {
				t.Errorf("the empty queue has the scopes %v, want none", f.scopes)
			}
		})
	}
}

const (
	namespacePermits = 3
	namespaceBytes   = 10
	agentBytes       = 16
	totalBytes       = 20
)

// fixture is a Queue that records who gets a permit. A holder's name is its namespace and a number, such as a1.
type fixture struct {
	Queue[string]
	t *testing.T
	// agentPermits is each agent's limit in the following requests.
	agentPermits int
	granted      []string
}

func newFixture(t *testing.T) *fixture {
	return &fixture{t: t, agentPermits: 1}
}

// newRequest returns a request for a message to the agent finance.
func (f *fixture) newRequest(holder string) Request[string] {
	namespace := holder[:1]

	return Request[string]{
		Holder:    holder,
		Namespace: namespace,
		Priority:  ForMessage,
		Limits: []Limit{
			{Scope: "finance", Permits: f.agentPermits, Bytes: agentBytes},
			{Scope: namespace, Permits: namespacePermits, Bytes: namespaceBytes},
			{Permits: Unlimited, Bytes: totalBytes},
		},
	}
}

func (f *fixture) request(holder string, options ...requestOption) {
	r := f.newRequest(holder)
	r.Wake = func() { f.granted = append(f.granted, holder) }
	for _, apply := range options {
		apply(&r)
	}

	acquired := f.TryAcquire(r)
	if acquired && !slices.Contains(f.granted, holder) {
		f.granted = append(f.granted, holder)
	}
}

func (f *fixture) requestEach(holders ...string) {
	for _, holder := range holders {
		f.request(holder)
	}
}

// assign assigns a permit at an agent whose limit isn't known.
func (f *fixture) assign(holder string) {
	r := f.newRequest(holder)
	r.Limits[0].Permits = 0
	f.Assign(r)
}

// finishCalls repeatedly releases the permit that was granted last.
func (f *fixture) finishCalls(count int) {
	f.t.Helper()

	if len(f.granted) == 0 {
		f.t.Fatal("no permit was granted, want one to release")
	}
	for range count {
		f.Release(f.granted[len(f.granted)-1])
	}
}

type requestOption func(*Request[string])

func atAgent(agent string) requestOption {
	return func(r *Request[string]) { r.Limits[0].Scope = agent }
}

func withPriority(priority Priority) requestOption {
	return func(r *Request[string]) { r.Priority = priority }
}

func withBytes(size int) requestOption {
	return func(r *Request[string]) { r.Bytes = size }
}
