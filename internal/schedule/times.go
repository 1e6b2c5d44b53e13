// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"sort"
	"time"
	_ "time/tzdata" // embed the time zone database, which the image may lack

	"github.com/robfig/cron/v3"
)

// cronSchedule is a cron expression evaluated in a time zone.
type cronSchedule struct {
	spec cron.SpecSchedule
	zone *time.Location
}

// parse parses a cron expression with the parser that Kubernetes uses for CronJobs.
func parse(expression string, zone *time.Location) (_ cronSchedule, err error) {
	// robfig/cron v3.0.1 panics on some expressions that start with TZ=. See TestUnreadableSchedules.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()

	parsed, err := cron.ParseStandard(expression)
	if err != nil {
		return cronSchedule{}, err
	}

	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return cronSchedule{}, fmt.Errorf("%q has no fixed times", expression)
	}

	return cronSchedule{spec: *spec, zone: zone}, nil
}

// next returns the first scheduled time after the given one, or the zero time if there is none within five years.
func (c cronSchedule) next(after time.Time) time.Time {
	return c.search(after, after).UTC()
}

// search returns the next scheduled time, starting with the UTC offset that is in effect at offsetAt.
//
// It searches each period between two DST transitions with a fixed offset, because robfig/cron v3.0.1 misses a day
// whose midnight is skipped by a transition. See TestTimesAcrossSkippedHours.
func (c cronSchedule) search(after, offsetAt time.Time) time.Time {
	local := offsetAt.In(c.zone)
	_, offset := local.Zone()
	c.spec.Location = time.FixedZone("", offset)

	candidate := c.spec.Next(after)
	transition := nextTransition(local)
	if candidate.IsZero() || transition.IsZero() || candidate.Before(transition) {
		return candidate
	}

	following := c.search(transition.Add(-time.Second), transition)

	// If the transition skips the candidate, run at the transition instead, unless another run follows within an hour.
	_, newOffset := transition.Zone()
	gap := time.Duration(newOffset-offset) * time.Second
	skipped := candidate.Before(transition.Add(gap))
	followsSoon := !following.IsZero() && following.Sub(transition) < time.Hour
	if skipped && !followsSoon {
		return transition
	}

	return following
}

// nextTransition returns when the UTC offset of a local time may next change, or the zero time if it never does.
func nextTransition(local time.Time) time.Time {
	_, end := local.ZoneBounds()

	// Beyond the transitions that the zone database lists, ZoneBounds ends a leap year one day early.
	if !end.IsZero() && !end.After(local) {
		return end.Add(24 * time.Hour)
	}
	return end
}

// last returns the latest scheduled time in (after, until], or the zero time if there is none. It uses a binary search
// over the seconds, because the interval may contain millions of scheduled times.
func (c cronSchedule) last(after, until time.Time) time.Time {
	timeAt := func(seconds int) time.Time {
		return time.Unix(after.Unix()+int64(seconds), 0).UTC()
	}

	elapsed := sort.Search(int(until.Unix()-after.Unix()), func(seconds int) bool {
		next := c.next(timeAt(seconds))
		return next.IsZero() || next.After(until)
	})
	if elapsed == 0 {
		return time.Time{}
	}

	return timeAt(elapsed)
}
