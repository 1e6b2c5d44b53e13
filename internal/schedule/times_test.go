// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	for _, c := range []struct{ name, cron, zone, after, want string }{
		{"the next hour", "0 * * * *", "", "2026-03-02T06:30Z", "2026-03-02T07:00Z"},
		{"not the time itself", "0 * * * *", "", "2026-03-02T07:00Z", "2026-03-02T08:00Z"},
		{"a second before", "0 * * * *", "", "2026-03-02T06:59:59Z", "2026-03-02T07:00Z"},
		{"@hourly", "@hourly", "", "2026-03-02T06:30Z", "2026-03-02T07:00Z"},
		{"@monthly, at midnight of the zone", "@monthly", "Europe/Berlin", "2026-03-02T06:30Z", "2026-03-31T22:00Z"},
		{"@weekly", "@weekly", "", "2026-03-02T06:30Z", "2026-03-08T00:00Z"},
		{"names", "30 6 * * MON-fri", "", "2026-03-06T06:30Z", "2026-03-09T06:30Z"},
		{"a day of month or a day of week", "0 0 13 * 5", "", "2026-03-02T06:30Z", "2026-03-06T00:00Z"},
		{"a leap day", "0 0 29 2 *", "", "2026-03-02T06:30Z", "2028-02-29T00:00Z"},
		{"winter", "30 6 * * *", "Europe/Berlin", "2026-03-28T00:00Z", "2026-03-28T05:30Z"},
		{"summer", "30 6 * * *", "Europe/Berlin", "2026-03-29T00:00Z", "2026-03-29T04:30Z"},
		{"each hour across the skip", "0 * * * *", "Europe/Berlin", "2026-03-29T00:00Z", "2026-03-29T01:00Z"},
		{"a time that comes twice: first", "30 2 * * *", "Europe/Berlin", "2026-10-24T12:00Z", "2026-10-25T00:30Z"},
		{"a time that comes twice: and again", "30 2 * * *", "Europe/Berlin", "2026-10-25T00:30Z", "2026-10-25T01:30Z"},
		{"a time that comes twice: over", "30 2 * * *", "Europe/Berlin", "2026-10-25T01:30Z", "2026-10-26T01:30Z"},
		{"a zone of half hours", "0 9 * * *", "Asia/Kolkata", "2026-03-02T00:00Z", "2026-03-02T03:30Z"},
		{"across the last day of a leap year", "@monthly", "Europe/Berlin", "2040-12-02T00:00Z", "2040-12-31T23:00Z"},
	} {
		t.Run(c.name, func(t *testing.T) {
			zone := time.UTC
			if c.zone != "" {
				var err error
				if zone, err = time.LoadLocation(c.zone); err != nil {
					t.Fatal(err)
				}
			}
			ts, err := parse(c.cron, zone)
			if err != nil {
				t.Fatal(err)
			}
			if got := ts.next(at(t, c.after)); !got.Equal(at(t, c.want)) {
				t.Errorf("got %s; want %s", formatTime(got), c.want)
			}
		})
	}
}

// Clocks go forward from 02:00 to 03:00 in Berlin, from 02:00 to 02:30 on Lord Howe Island, and from 00:00 to 01:00 in
// the other zones.
func TestTimesAcrossSkippedHours(t *testing.T) {
	const days = 24 * time.Hour
	for _, c := range []struct {
		name, cron, zone, after string
		within                  time.Duration
		want                    string
	}{
		{"day of the week without a midnight", "15 7 * * 5", "Africa/Cairo", "2026-04-18T00:00Z", 14 * days, "Fri 24 07:15, Fri 01 07:15"},
		{"day before it", "15 7 * * 4", "Africa/Cairo", "2026-04-18T00:00Z", 14 * days, "Thu 23 07:15, Thu 30 07:15"},
		{"day of the month without a midnight", "15 7 24 * *", "Africa/Cairo", "2026-04-18T00:00Z", 40 * days,
			"Fri 24 07:15, Sun 24 07:15"},
		{"the same in Beirut", "0 12 * * 0", "Asia/Beirut", "2026-03-23T00:00Z", 14 * days, "Sun 29 12:00, Sun 05 12:00"},
		{"the same in Havana", "0 12 * * 6,0", "America/Havana", "2026-03-05T12:00Z", 5 * days, "Sat 07 12:00, Sun 08 12:00"},
		{"the same in Santiago", "0 12 6 9 *", "America/Santiago", "2026-09-01T12:00Z", 30 * days, "Sun 06 12:00"},
		{"skipped midnight", "0 0 * * *", "Africa/Cairo", "2026-04-22T12:00Z", 3 * days, "Thu 23 00:00, Fri 24 01:00, Sat 25 00:00"},
		{"skipped time", "30 2 * * *", "Europe/Berlin", "2026-03-27T12:00Z", 3 * days, "Sat 28 02:30, Sun 29 03:00, Mon 30 02:30"},
		{"several skipped times", "*/20 2 29 * *", "Europe/Berlin", "2026-03-27T12:00Z", 3 * days, "Sun 29 03:00"},
		{"skipped time of every second hour", "0 */2 29 * *", "Europe/Berlin", "2026-03-28T22:00Z", 5 * time.Hour,
			"Sun 29 00:00, Sun 29 03:00, Sun 29 04:00"},
		{"skipped time and one at the end of the gap", "0 2,3 * * *", "Europe/Berlin", "2026-03-28T12:00Z", days, "Sun 29 03:00"},
		{"skipped time and one within the next hour", "45 2,3 * * *", "Europe/Berlin", "2026-03-28T12:00Z", days, "Sun 29 03:45"},
		{"every hour", "30 * * * *", "Europe/Berlin", "2026-03-29T00:00Z", 3 * time.Hour, "Sun 29 01:30, Sun 29 03:30, Sun 29 04:30"},
		{"skipped time, from the last second before the gap", "30 2 * * *", "Europe/Berlin", "2026-03-29T00:59:59Z", days,
			"Sun 29 03:00, Mon 30 02:30"},
		{"gap of half an hour", "10 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00Z", days, "Sun 04 02:30"},
	} {
		t.Run(c.name, func(t *testing.T) {
			zone, err := time.LoadLocation(c.zone)
			if err != nil {
				t.Fatal(err)
			}
			ts, err := parse(c.cron, zone)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			start := at(t, c.after)
			for run := ts.next(start); run.Sub(start) <= c.within; run = ts.next(run) {
				got = append(got, run.In(zone).Format("Mon 02 15:04"))
			}
			if list := strings.Join(got, ", "); list != c.want {
				t.Errorf("got %s; want %s", list, c.want)
			}
		})
	}
}

func TestUnreadableSchedules(t *testing.T) {
	for _, s := range []string{
		"", "* * * *", "60 * * * *", "TZ=0", "TZ=UTC", "CRON_TZ=",
		"@every 5m", "@fortnightly", "0 0 * * mo", "5-1 * * * *", "*/0 * * * *",
	} {
		if _, err := parse(s, time.UTC); err == nil {
			t.Errorf("%q was read", s)
		}
	}
}

// last finds the latest time in few steps, however many have passed.
func TestLastDueTime(t *testing.T) {
	for _, c := range []struct {
		name, cron, after, now, latest, previous string
	}{
		{
			name:  "none",
			cron:  "0 * * * *",
			after: "2026-03-02T06:30Z",
			now:   "2026-03-02T06:59Z",
		},
		{
			name:   "one, at the second",
			cron:   "0 * * * *",
			after:  "2026-03-02T06:30Z",
			now:    "2026-03-02T07:00Z",
			latest: "2026-03-02T07:00Z",
		},
		{
			name:     "three",
			cron:     "0 * * * *",
			after:    "2026-03-02T06:30Z",
			now:      "2026-03-02T09:10Z",
			latest:   "2026-03-02T09:00Z",
			previous: "2026-03-02T08:00Z",
		},
		{
			name:     "100",
			cron:     "0 * * * *",
			after:    "2026-03-02T06:30Z",
			now:      "2026-03-06T10:10Z",
			latest:   "2026-03-06T10:00Z",
			previous: "2026-03-06T09:00Z",
		},
		{
			name:     "101",
			cron:     "0 * * * *",
			after:    "2026-03-02T06:30Z",
			now:      "2026-03-06T11:10Z",
			latest:   "2026-03-06T11:00Z",
			previous: "2026-03-06T10:00Z",
		},
		{
			name:     "26 million",
			cron:     "* * * * *",
			after:    "1976-01-01T00:00Z",
			now:      "2026-03-02T06:30:59Z",
			latest:   "2026-03-02T06:30Z",
			previous: "2026-03-02T06:29Z",
		},
		{
			name:     "in bursts, with a long gap at the end",
			cron:     "* 6-8 1 * *",
			after:    "2025-01-01T00:00Z",
			now:      "2026-03-30T09:10Z",
			latest:   "2026-03-01T08:59Z",
			previous: "2026-03-01T08:58Z",
		},
		{
			name:  "the clock is behind",
			cron:  "0 * * * *",
			after: "2026-03-02T07:00Z",
			now:   "2026-03-02T06:59Z",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ts, err := parse(c.cron, time.UTC)
			if err != nil {
				t.Fatal(err)
			}
			format := func(at time.Time) string {
				return strings.TrimPrefix(at.Format(messageIDTimeLayout), "0001-01-01T00:00Z")
			}
			latest := ts.last(at(t, c.after), at(t, c.now))
			previous := ts.last(at(t, c.after), latest.Add(-time.Second))
			if format(latest) != c.latest || format(previous) != c.previous || latest.Second() != 0 {
				t.Errorf("got %v and %v; want %q and %q", latest, previous, c.latest, c.previous)
			}
		})
	}
}
