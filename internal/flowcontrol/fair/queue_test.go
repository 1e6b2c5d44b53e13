// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package fair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// play runs steps against a queue in which each agent has one permit, and returns the holders that got one, in order.
//
//	a1         holder 1 of namespace a asks for a permit for a message
//	cancel:a1  the same with another priority; there are also poll:a1 and question:a1
//	a1@travel  the same at another agent
//	a1+8       the same for 8 bytes. A namespace has 10, an agent 16, and the queue 20
//	a1=2       it shrinks its permit to 2 bytes
//	!a1        it is assigned a permit
//	-a1        it releases its permit, or leaves the queue; a lone - releases the latest permit
//	limit=2    each agent has that many permits from now on
func play(q *Queue[string], steps string) string {
	var granted []string
	limit := 1
	for step := range strings.FieldsSeq(steps) {
		name, number, isSetting := strings.Cut(step, "=")
		n, _ := strconv.Atoi(number)
		switch {
		case name == "limit":
			limit = n
		case isSetting:
			q.Shrink(name, n)
		case step == "-":
			q.Release(granted[len(granted)-1])
		case step[0] == '-':
			q.Release(step[1:])
		case step[0] == '!':
			q.Assign(parseRequest(step[1:], 0))
		default:
			r := parseRequest(step, limit)
			r.Wake = func() { granted = append(granted, r.Holder) }
			if q.TryAcquire(r) && !slices.Contains(granted, r.Holder) {
				r.Wake()
			}
		}
	}
	return strings.Join(granted, " ")
}

func parseRequest(step string, limit int) Request[string] {
	step, size, _ := strings.Cut(step, "+")
	step, agent, _ := strings.Cut(step, "@")
	r := Request[string]{Holder: step, Priority: ForMessage}
	if kind, holder, ok := strings.Cut(step, ":"); ok {
		r.Holder, r.Priority = holder, map[string]Priority{"cancel": ForCancel, "poll": ForPoll, "question": ForBackground}[kind]
	}
	r.Namespace = r.Holder[:1]
	r.Bytes, _ = strconv.Atoi(size)
	r.Limits = []Limit{
		{Scope: cmp.Or(agent, "finance"), Permits: limit, Bytes: 16},
		{Scope: r.Namespace, Permits: 3, Bytes: 10},
		{Permits: Unlimited, Bytes: 20},
	}
	return r
}

func TestQueue(t *testing.T) {
	for _, c := range []struct{ name, steps, want string }{
		{"an agent gets as many calls as its limit", "limit=2 a1 a2 a3", "a1 a2"},
		{"a full agent doesn't delay calls to another one", "a1 a2 a3@travel", "a1 a3"},
		{"a free permit wakes the next request", "a1 a2 a3 -a1", "a1 a2"},
		{"a request that left the queue gets no permit", "a1 a2 a3 -a2 -a1", "a1 a3"},
		{"a repeated request keeps its position", "a1 a2 a3 a2 -a1", "a1 a2"},
		{"a holder keeps its permit for the next call", "a1 a2 poll:a1", "a1"},
		{"a holder returns the permit at its former agent", "a1 a2 a1@travel", "a1 a2"},
		{"requests of one namespace go in the order of their arrival", "a1 a4 a3 a2 - - -", "a1 a4 a3 a2"},
		{"namespaces are served round-robin", "a1 a2 a3 a4 b1 b2 c1 - - - - - -", "a1 a2 b1 c1 a3 b2 a4"},
		{"urgent requests go first", "a1 question:a2 poll:b3 a4 cancel:a5 - - - -", "a1 a5 a4 b3 a2"},
		{"no priority is starved", "a0 poll:b1 poll:b2 a1 a2 a3 a4 a5 a6 - - - - - - -", "a0 a1 a2 a3 a4 b1 a5 a6"},
		{"a burst of urgent requests passes a message and a question as a whole",
			"a0 b1 question:b2 cancel:a1 cancel:a2 cancel:a3 cancel:a4 cancel:a5 - - - - - - -", "a0 a1 a2 a3 a4 a5 b1 b2"},
		{"a message that is canceled while it waits moves forward", "a1 a2 a3 cancel:a3 -a1", "a1 a3"},
		{"a lower limit ends no permit and grants none", "limit=2 a1 a2 limit=1 a3 -a1", "a1 a2"},
		{"a higher limit serves those that wait", "a1 a2 a3 limit=3 a3", "a1 a2 a3"},
		{"a full namespace doesn't delay others, and gets its next free permit", "a1@1 a2@2 a3@3 a4 b1@4 -a1", "a1 a2 a3 b1 a4"},
		{"an assigned permit may exceed the limit, and counts", "a1 !a2 a3 -a1 b1@travel -a2", "a1 b1 a3"},

		{"a namespace gets its share of bytes and no more", "limit=9 a1+6 a2+6 b1+6", "a1 b1"},
		{"the share covers all agents", "limit=9 a1+6 a2@travel+6 b1 -a1", "a1 b1 a2"},
		{"all namespaces together get no more than the total", "limit=9 a1+10 b1@travel+10 c1+2 d1 -b1", "a1 b1 d1 c1"},
		{"a shared agent that hangs leaves room for other agents", "limit=9 a1+10 b1+10 c1@travel+10", "a1 c1"},
		{"a message that turns out smaller makes room", "limit=9 a1+8 a2+8 b1 a1=2", "a1 b1 a2"},
		{"a holder gets bytes for its permit, and keeps them", "limit=9 a1 a1+8 a1 a2+8", "a1"},
		{"a holder gives up its permit while it waits for bytes", "limit=2 a1+8 a2 a2+8 b1", "a1 a2 b1"},
		{"a withdrawn message holds up no smaller one", "limit=9 a1+8 a2+8 a3+2 b1 -a2", "a1 b1 a3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := &Queue[string]{}
			if got := play(q, c.steps); got != c.want {
				t.Errorf("permits for %q, want %q", got, c.want)
			}
			for holder := range q.entries {
				q.Release(holder)
			}
			if len(q.scopes) > 0 {
				t.Errorf("the empty queue still has the scopes %v", q.scopes)
			}
		})
	}
}

func TestRequestThatGivesUpLeavesTheQueue(t *testing.T) {
	q := &Queue[string]{}
	play(q, "a1 a2")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := q.Acquire(ctx, parseRequest("a3", 1)); !errors.Is(err, context.Canceled) || q.TryAcquire(parseRequest("a4", 1)) {
		t.Errorf("a request got a permit beyond the limit: %v", err)
	}
	if permits, waiting := q.Count("finance"); permits != 1 || waiting != 1 {
		t.Errorf("%d permits and %d waiting requests, want one of each", permits, waiting)
	}
}
