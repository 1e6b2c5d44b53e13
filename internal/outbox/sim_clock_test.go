// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"sort"
	"time"
)

// simStart is when every schedule begins. It has nanoseconds on purpose: the API server drops them, and the simulation must notice code
// that relies on them.
var simStart = time.Date(2026, 9, 30, 12, 0, 0, 123456789, time.UTC)

// simClock is virtual time. It jumps from one event to the next; nothing sleeps.
type simClock struct {
	elapsed time.Duration
	// events counts all events that were ever scheduled.
	events uint64
	// queue is sorted with the next event last. Most new events are due soon, so inserting one moves few others.
	queue []simEvent
}

type simEvent struct {
	at  time.Duration
	run func()
}

func (c *simClock) now() time.Time {
	return simStart.Add(c.elapsed)
}

// at schedules an event. One in the past is due now. Events that are due at the same time run in the order in which they were scheduled.
func (c *simClock) at(at time.Duration, run func()) {
	event := simEvent{at: max(at, c.elapsed), run: run}
	position := sort.Search(len(c.queue), func(i int) bool { return c.queue[i].at <= event.at })

	c.queue = slices.Insert(c.queue, position, event)
	c.events++
}

func (c *simClock) after(delay time.Duration, run func()) {
	c.at(c.elapsed+delay, run)
}

func (c *simClock) hasEventUntil(end time.Duration) bool {
	return len(c.queue) > 0 && c.queue[len(c.queue)-1].at <= end
}

func (c *simClock) runNextEvent() {
	last := len(c.queue) - 1
	event := c.queue[last]
	c.queue = c.queue[:last]

	c.elapsed = event.at
	event.run()
}
