// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"sort"
	"time"
	_ "time/tzdata" // an image without a time zone database knows all zones

	"github.com/robfig/cron/v3"
)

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
func (t times) next(after time.Time) time.Time { return t.search(after, after).UTC() }

// search finds the next time, beginning with the offset that the zone has at a moment. Between two clock changes it
// searches with a fixed offset, because the library passes over a day whose midnight is skipped.
func (t times) search(after, moment time.Time) time.Time {
	moment = moment.In(t.zone)
	_, offset := moment.Zone()
	t.spec.Location = time.FixedZone("", offset)
	at := t.spec.Next(after)
	_, change := moment.ZoneBounds()
	if !change.IsZero() && !change.After(moment) {
		change = change.Add(24 * time.Hour) // beyond a zone's listed changes, ZoneBounds ends a leap year one day early
	}
	if at.IsZero() || change.IsZero() || at.Before(change) {
		return at
	}
	following := t.search(change.Add(-time.Second), change)
	_, changed := change.Zone()
	isSkipped := at.Before(change.Add(time.Duration(changed-offset) * time.Second))
	if isSkipped && (following.IsZero() || following.Sub(change) >= time.Hour) {
		return change
	}
	return following
}

// last returns the latest time in (after, until]; the zero time if there is none. It bisects the seconds, since
// millions of times may have passed.
func (t times) last(after, until time.Time) time.Time {
	second := func(n int) time.Time { return time.Unix(after.Unix()+int64(n), 0).UTC() }
	n := sort.Search(int(until.Unix()-after.Unix()), func(n int) bool {
		at := t.next(second(n))
		return at.IsZero() || at.After(until)
	})
	if n == 0 {
		return time.Time{}
	}
	return second(n)
}
