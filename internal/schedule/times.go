// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"time"
	_ "time/tzdata" // an image without a time zone database knows all zones

	"github.com/robfig/cron/v3"
)

// maxCounted limits how many due times are counted one by one.
const maxCounted = 100

// times are the times of a schedule in a time zone.
type times struct {
	spec cron.SpecSchedule
	zone *time.Location
}

// parse reads a schedule with the parser of Kubernetes' CronJobs, which panics at some that begin with TZ=.
func parse(schedule string, zone *time.Location) (t times, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	parsed, err := cron.ParseStandard(schedule)
	if err != nil {
		return times{}, err
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return times{}, fmt.Errorf("%q has no fixed times", schedule)
	}
	return times{*spec, zone}, nil
}

// next returns the first time after another; the zero time if none comes within five years.
func (t times) next(after time.Time) time.Time {
	return t.first(after.Truncate(time.Second).Add(time.Second)).UTC()
}

// first returns the first time that isn't before another. Between two clock changes it searches with a fixed offset,
// because the library passes over a day whose midnight is skipped.
func (t times) first(from time.Time) time.Time {
	from = from.In(t.zone)
	_, offset := from.Zone()
	t.spec.Location = time.FixedZone("", offset)
	at := t.spec.Next(from.Add(-time.Second))
	_, change := from.ZoneBounds()
	if !change.IsZero() && !change.After(from) {
		change = change.Add(24 * time.Hour) // beyond a zone's listed changes, ZoneBounds ends a leap year one day early
	}
	if at.IsZero() || change.IsZero() || at.Before(change) {
		return at
	}
	following := t.first(change)
	_, changed := change.Zone()
	isSkipped := at.Before(change.Add(time.Duration(changed-offset) * time.Second))
	if isSkipped && (following.IsZero() || following.Sub(change) >= time.Hour) {
		return change
	}
	return following
}

// due summarizes the scheduled times in an interval.
type due struct {
	// latest is the last time and previous the one before it; zero if there is none.
	latest, previous time.Time
	// count is at most maxCounted+1.
	count int
}

// between returns the times in (after, now]. Its work is bounded however many there are.
func (t times) between(after, now time.Time) due {
	var d due
	for at := t.next(after); !at.IsZero() && !at.After(now); at = t.next(at) {
		d.count++
		if d.count > maxCounted {
			d.latest = t.last(after, now)
			d.previous = t.last(after, d.latest.Add(-time.Second))
			return d
		}
		d.previous, d.latest = d.latest, at
	}
	return d
}

// last finds the latest time in (after, now] by bisection. There must be one.
func (t times) last(after, now time.Time) time.Time {
	low, high := after, now // one is after low, none is after high
	for high.Sub(low) >= time.Minute {
		middle := low.Add(high.Sub(low) / 2)
		if at := t.next(middle); at.IsZero() || at.After(now) {
			high = middle
		} else {
			low = middle
		}
	}
	return t.next(low)
}
