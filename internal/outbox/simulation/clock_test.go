// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"sort"
	"time"
)

// startOfTime is when every schedule begins. It has nanoseconds on purpose: the API server drops them, and the simulation must notice code
// that relies on them.
var startOfTime = time.Date(2026, 9, 30, 12, 0, 0, 123456789, time.UTC)

// virtualClock is virtual time. It jumps from one event to the next; nothing sleeps.
type virtualClock struct {
	elapsed time.Duration
	// events counts all events that were ever scheduled.
	events uint64
	// queue is sorted with the next event last. Most new events are due soon, so inserting one moves few others.
	queue []clockEvent
}

type clockEvent struct {
	at  time.Duration
	run func()
}

func (c *virtualClock) now() time.Time {
	return startOfTime.Add(c.elapsed)
}

// at schedules an event. One in the past is due now. Events that are due at the same time run in the order in which they were scheduled.
func (c *virtualClock) at(at time.Duration, run func()) {
	event := clockEvent{at: max(at, c.elapsed), run: run}
	position := sort.Search(len(c.queue), func(i int) bool { return c.queue[i].at <= event.at })

	c.queue = slices.Insert(c.queue, position, event)
	c.events++
}

func (c *virtualClock) after(delay time.Duration, run func()) {
	c.at(c.elapsed+delay, run)
}

func (c *virtualClock) hasEventUntil(end time.Duration) bool {
	return len(c.queue) > 0 && c.queue[len(c.queue)-1].at <= end
}

func (c *virtualClock) runNextEvent() {
	last := len(c.queue) - 1
	event := c.queue[last]
	c.queue = c.queue[:last]

	c.elapsed = event.at
	event.run()
}

// earliest returns the earlier of two times. The zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
