// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package slots

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

var budget = Budget{SlotsPerNamespace: 200, FreeBytes: 1, BytesPerNamespace: 10, BytesPerAgent: 16, Bytes: 20}

// slotSteps is a list of requests and releases, in this notation:
//
//	a1         Delegation 1 of namespace a asks for a slot for its message
//	cancel:a1  the same for a cancellation; poll:a1 for a poll
//	a1@travel  the same at another agent
//	a1+8       the same for a message of 8 bytes
//	a1=2       its message has turned out to have 2 bytes
//	-a1        its pass ends, and returns the slot or the place in the queue
//	limit=2    the agents' limit is another one from now on
type slotSteps string

// run returns the holders that got a slot, in order.
func (steps slotSteps) run(s *Pool) string {
	var granted []string
	limits := Limits{InFlight: 1, PerSecond: 1}
	for step := range strings.FieldsSeq(string(steps)) {
		if limit, ok := strings.CutPrefix(step, "limit="); ok {
			_, _ = fmt.Sscan(limit, &limits.InFlight)
			continue
		}
		if holder, ok := strings.CutPrefix(step, "-"); ok {
			s.Release(holder)
			continue
		}
		if holder, text, ok := strings.Cut(step, "="); ok {
			bytes, _ := strconv.Atoi(text)
			s.Shrink(holder, bytes)
			continue
		}
		request := Request{Agent: "finance", Limits: limits, Priority: ForMessage}
		step, bytes, _ := strings.Cut(step, "+")
		request.Bytes, _ = strconv.Atoi(bytes)
		name, agent, isOther := strings.Cut(step, "@")
		if isOther {
			request.Agent = types.UID(agent)
		}
		if kind, holder, ok := strings.Cut(name, ":"); ok {
			request.Priority, name = map[string]Priority{"cancel": ForCancel, "poll": ForPoll}[kind], holder
		}
		request.Holder, request.Namespace = name, name[:1]
		request.Wake = func() { granted = append(granted, name) }
		if s.Acquire(request) && !slices.Contains(granted, name) {
			granted = append(granted, name)
		}
	}
	return strings.Join(granted, " ")
}

func TestSlots(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps slotSteps
		want  string
	}{
		{"an agent gets as many calls as its limit", "limit=2 a1 a2 a3", "a1 a2"},
		{"a limit of 0 counts as 1", "limit=0 a1 a2", "a1"},
		{"a full agent doesn't delay calls to another one", "a1 a2 a3@travel", "a1 a3"},
		{"a free slot wakes up the next in the queue", "a1 a2 a3 -a1", "a1 a2"},
		{"a reserved slot that isn't used is returned", "a1 a2 a3 -a1 -a2", "a1 a2 a3"},
		{"a request that left the queue gets no slot", "a1 a2 a3 -a2 -a1", "a1 a3"},
		{"a repeated request keeps its place", "a1 a2 a3 a2 -a1", "a1 a2"},
		{"a holder keeps its slot for the next call", "a1 a2 poll:a1 -a1", "a1 a2"},
		{"a holder has one slot, so it returns the one at its former agent", "a1 a2 a1@travel", "a1 a2"},
		{"requests of one namespace are first come, first served", "a1 a2 a3 a4 -a1 -a2 -a3", "a1 a2 a3 a4"},
		{"namespaces take turns", "a1 a2 a3 a4 b1 b2 c1 -a1 -a2 -b1 -c1 -a3 -b2", "a1 a2 b1 c1 a3 b2 a4"},
		{"cancellations go before messages, and messages before polls", "a1 poll:a2 a3 cancel:a4 -a1 -a4 -a3", "a1 a4 a3 a2"},
		{"a message that is canceled while it waits moves forward", "a1 a2 a3 cancel:a3 -a1", "a1 a3"},
		{"a lower limit ends no call and lets none begin", "limit=2 a1 a2 limit=1 a3 -a1", "a1 a2"},
		{"a higher limit lets those begin that wait", "a1 a2 a3 limit=3 a3", "a1 a2 a3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.steps.run(NewPool(budget)); got != c.want {
				t.Errorf("slots for %q, want %q", got, c.want)
			}
		})
	}
}

// Agents that never respond must not occupy all workers.
func TestSlotsLimitCallsPerNamespace(t *testing.T) {
	var calls slotSteps
	for i := range budget.SlotsPerNamespace {
		calls += slotSteps(fmt.Sprintf("a%d@agent-%d ", i, i))
	}
	for _, c := range []struct {
		name  string
		steps slotSteps
		want  string
	}{
		{"a namespace with 200 calls waits", "a999", ""},
		{"a namespace with 200 calls doesn't delay others", "a999 b1", "b1"},
		{"a namespace that waits gets the next free call, at whichever agent", "a999 -a0", "a999"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := NewPool(budget)
			calls.run(s)
			if got := c.steps.run(s); got != c.want {
				t.Errorf("slots for %q, want %q", got, c.want)
			}
		})
	}
}

func TestSlotsCountQueued(t *testing.T) {
	s := NewPool(budget)
	slotSteps("limit=2 a1 a2 a3 a4 a5 -a4").run(s)
	if waiting := s.CountQueued(); waiting["finance"] != 2 {
		t.Errorf("%v calls wait, want 2", waiting)
	}
}

func TestSlotsAwaitPace(t *testing.T) {
	for _, c := range []struct {
		name string
		// before and after are calls per second. Ten calls are made after a pause of a minute, at the second rate.
		before, after int
		want          time.Duration
	}{
		{"as many calls as the rate begin immediately, and the others at that rate", 4, 4, 1500 * time.Millisecond},
		{"a rate of 0 counts as 1", 0, 0, 9 * time.Second},
		{"a higher rate holds immediately", 1, 10, 900 * time.Millisecond},
		{"a lower rate holds immediately", 10, 1, 9 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := NewPool(budget)
				call := func(rate int) {
					if err := s.AwaitPace(t.Context(), "finance", Limits{PerSecond: rate}); err != nil {
						t.Fatal(err)
					}
				}
				call(c.before)
				time.Sleep(time.Minute)
				began := time.Now()
				for range 10 {
					call(c.after)
				}
				if took := time.Since(began).Round(time.Millisecond); took != c.want {
					t.Errorf("10 calls began within %s, want %s", took, c.want)
				}
			})
		})
	}
}

func TestBudgetOfBytes(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps slotSteps
		want  string
	}{
		{"a namespace gets its share and no more", "a1+6 a2+6 b1+6", "a1 b1"},
		{"the share covers all agents", "a1+6 a2@travel+6 b1 -a1", "a1 b1 a2"},
		{"all namespaces together get no more than the budget", "a1+10 b1@travel+10 c1+2 d1 -b1", "a1 b1 d1 c1"},
		{"a shared agent that hangs leaves room for other agents", "a1+10 b1+10 c1@travel+10", "a1 c1"},
		{"a small message passes when the budget is used up", "a1+10 b1@travel+10 c1+1", "a1 b1 c1"},
		{"a message that is larger than the share gets all of it", "a1+99 a2+2 b1 -a1", "a1 b1 a2"},
		{"a message that turns out smaller makes room", "a1+8 a2+8 b1 a1=2", "a1 b1 a2"},
		{"a holder gets bytes for its slot", "a1 a1+8 a2+8", "a1"},
		{"a holder gives up its slot while it waits for bytes", "limit=2 a1+8 a2 a2+8 b1", "a1 a2 b1"},
		{"a withdrawn message holds up no smaller one", "a1+8 a2+8 a3+2 b1 -a2", "a1 b1 a3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := ("limit=9 " + c.steps).run(NewPool(budget)); got != c.want {
				t.Errorf("%q got slots, want %q", got, c.want)
			}
		})
	}
}
