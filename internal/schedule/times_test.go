// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	cases := map[string]struct {
		cron  string
		zone  string
		after string
		want  string
	}{
		"finds the next hour": {
			cron:  "0 * * * *",
			after: "2026-03-02T06:30Z",
			want:  "2026-03-02T07:00Z",
		},
		"excludes the given time": {
			cron:  "0 * * * *",
			after: "2026-03-02T07:00Z",
			want:  "2026-03-02T08:00Z",
		},
		"finds a time that is a second away": {
			cron:  "0 * * * *",
			after: "2026-03-02T06:59:59Z",
			want:  "2026-03-02T07:00Z",
		},
		"understands @hourly": {
			cron:  "@hourly",
			after: "2026-03-02T06:30Z",
			want:  "2026-03-02T07:00Z",
		},
		"starts @monthly at midnight in the zone": {
			cron:  "@monthly",
			zone:  "Europe/Berlin",
			after: "2026-03-02T06:30Z",
			want:  "2026-03-31T22:00Z",
		},
		"understands @weekly": {
			cron:  "@weekly",
			after: "2026-03-02T06:30Z",
			want:  "2026-03-08T00:00Z",
		},
		"understands the names of days": {
			cron:  "30 6 * * MON-fri",
			after: "2026-03-06T06:30Z",
			want:  "2026-03-09T06:30Z",
		},
		"matches the day of the month or the day of the week": {
			cron:  "0 0 13 * 5",
			after: "2026-03-02T06:30Z",
			want:  "2026-03-06T00:00Z",
		},
		"finds a leap day": {
			cron:  "0 0 29 2 *",
			after: "2026-03-02T06:30Z",
			want:  "2028-02-29T00:00Z",
		},
		"follows standard time": {
			cron:  "30 6 * * *",
			zone:  "Europe/Berlin",
			after: "2026-03-28T00:00Z",
			want:  "2026-03-28T05:30Z",
		},
		"follows daylight saving time": {
			cron:  "30 6 * * *",
			zone:  "Europe/Berlin",
			after: "2026-03-29T00:00Z",
			want:  "2026-03-29T04:30Z",
		},
		"continues hourly across a skipped hour": {
			cron:  "0 * * * *",
			zone:  "Europe/Berlin",
			after: "2026-03-29T00:00Z",
			want:  "2026-03-29T01:00Z",
		},
		"finds the first occurrence of a repeated time": {
			cron:  "30 2 * * *",
			zone:  "Europe/Berlin",
			after: "2026-10-24T12:00Z",
			want:  "2026-10-25T00:30Z",
		},
		"finds the second occurrence of a repeated time": {
			cron:  "30 2 * * *",
			zone:  "Europe/Berlin",
			after: "2026-10-25T00:30Z",
			want:  "2026-10-25T01:30Z",
		},
		"continues on the day after a repeated time": {
			cron:  "30 2 * * *",
			zone:  "Europe/Berlin",
			after: "2026-10-25T01:30Z",
			want:  "2026-10-26T01:30Z",
		},
		"supports a zone with a half-hour offset": {
			cron:  "0 9 * * *",
			zone:  "Asia/Kolkata",
			after: "2026-03-02T00:00Z",
			want:  "2026-03-02T03:30Z",
		},
		"crosses the last day of a leap year": {
			cron:  "@monthly",
			zone:  "Europe/Berlin",
			after: "2040-12-02T00:00Z",
			want:  "2040-12-31T23:00Z",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			times := mustParse(t, tc.cron, loadZone(t, tc.zone))

			got := times.next(at(t, tc.after))

			if !got.Equal(at(t, tc.want)) {
				t.Errorf("the next time is %s, want %s", formatTime(got), tc.want)
			}
		})
	}
}

// Clocks go forward from 02:00 to 03:00 in Berlin, from 02:00 to 02:30 on Lord Howe Island, and from 00:00 to 01:00 in
// the other zones.
func TestTimesAcrossSkippedHours(t *testing.T) {
	const days = 24 * time.Hour

	cases := map[string]struct {
		cron   string
		zone   string
		after  string
		within time.Duration
		want   string
	}{
		"a day of the week without a midnight has its run": {
			cron:   "15 7 * * 5",
			zone:   "Africa/Cairo",
			after:  "2026-04-18T00:00Z",
			within: 14 * days,
			want:   "Fri 24 07:15, Fri 01 07:15",
		},
		"the day before a skipped midnight has its run": {
			cron:   "15 7 * * 4",
			zone:   "Africa/Cairo",
			after:  "2026-04-18T00:00Z",
			within: 14 * days,
			want:   "Thu 23 07:15, Thu 30 07:15",
		},
		"a day of the month without a midnight has its run": {
			cron:   "15 7 24 * *",
			zone:   "Africa/Cairo",
			after:  "2026-04-18T00:00Z",
			within: 40 * days,
			want:   "Fri 24 07:15, Sun 24 07:15",
		},
		"a day without a midnight has its run in Beirut": {
			cron:   "0 12 * * 0",
			zone:   "Asia/Beirut",
			after:  "2026-03-23T00:00Z",
			within: 14 * days,
			want:   "Sun 29 12:00, Sun 05 12:00",
		},
		"a day without a midnight has its run in Havana": {
			cron:   "0 12 * * 6,0",
			zone:   "America/Havana",
			after:  "2026-03-05T12:00Z",
			within: 5 * days,
			want:   "Sat 07 12:00, Sun 08 12:00",
		},
		"a day without a midnight has its run in Santiago": {
			cron:   "0 12 6 9 *",
			zone:   "America/Santiago",
			after:  "2026-09-01T12:00Z",
			within: 30 * days,
			want:   "Sun 06 12:00",
		},
		"a skipped midnight runs at the end of the gap": {
			cron:   "0 0 * * *",
			zone:   "Africa/Cairo",
			after:  "2026-04-22T12:00Z",
			within: 3 * days,
			want:   "Thu 23 00:00, Fri 24 01:00, Sat 25 00:00",
		},
		"a skipped time runs at the end of the gap": {
			cron:   "30 2 * * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-27T12:00Z",
			within: 3 * days,
			want:   "Sat 28 02:30, Sun 29 03:00, Mon 30 02:30",
		},
		"several skipped times run once": {
			cron:   "*/20 2 29 * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-27T12:00Z",
			within: 3 * days,
			want:   "Sun 29 03:00",
		},
		"a skipped time of every second hour runs at the end of the gap": {
			cron:   "0 */2 29 * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-28T22:00Z",
			within: 5 * time.Hour,
			want:   "Sun 29 00:00, Sun 29 03:00, Sun 29 04:00",
		},
		"a skipped time merges with a run at the end of the gap": {
			cron:   "0 2,3 * * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-28T12:00Z",
			within: days,
			want:   "Sun 29 03:00",
		},
		"a skipped time merges with a run within the next hour": {
			cron:   "45 2,3 * * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-28T12:00Z",
			within: days,
			want:   "Sun 29 03:45",
		},
		"an hourly schedule gets no extra run": {
			cron:   "30 * * * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-29T00:00Z",
			within: 3 * time.Hour,
			want:   "Sun 29 01:30, Sun 29 03:30, Sun 29 04:30",
		},
		"a skipped time is found from the last second before the gap": {
			cron:   "30 2 * * *",
			zone:   "Europe/Berlin",
			after:  "2026-03-29T00:59:59Z",
			within: days,
			want:   "Sun 29 03:00, Mon 30 02:30",
		},
		"a time in a half-hour gap runs at its end": {
			cron:   "10 2 * * *",
			zone:   "Australia/Lord_Howe",
			after:  "2026-10-03T00:00Z",
			within: days,
			want:   "Sun 04 02:30",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			zone := loadZone(t, tc.zone)
			times := mustParse(t, tc.cron, zone)
			start := at(t, tc.after)

			var runs []string
			for run := times.next(start); run.Sub(start) <= tc.within; run = times.next(run) {
				runs = append(runs, run.In(zone).Format("Mon 02 15:04"))
			}

			if got := strings.Join(runs, ", "); got != tc.want {
				t.Errorf("the runs are at %s, want %s", got, tc.want)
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
			t.Errorf("%q is accepted, want an error", s)
		}
	}
}

func TestIntervalIsRefusedBecauseItHasNoFixedTimes(t *testing.T) {
	_, err := parse("@every 5m", time.UTC)

	if want := "has no fixed times"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the error is %v, want it to contain %q", err, want)
	}
}

// last has to find the latest time in few steps, however many have passed.
func TestLastDueTime(t *testing.T) {
	cases := map[string]struct {
		cron         string
		after        string
		now          string
		wantLatest   string
		wantPrevious string
	}{
		"finds nothing before the first time": {
			cron:  "0 * * * *",
			after: "2026-03-02T06:30Z",
			now:   "2026-03-02T06:59Z",
		},
		"finds a time in the second in which it is due": {
			cron:       "0 * * * *",
			after:      "2026-03-02T06:30Z",
			now:        "2026-03-02T07:00Z",
			wantLatest: "2026-03-02T07:00Z",
		},
		"finds the latest of 3 times": {
			cron:         "0 * * * *",
			after:        "2026-03-02T06:30Z",
			now:          "2026-03-02T09:10Z",
			wantLatest:   "2026-03-02T09:00Z",
			wantPrevious: "2026-03-02T08:00Z",
		},
		"finds the latest of 100 times": {
			cron:         "0 * * * *",
			after:        "2026-03-02T06:30Z",
			now:          "2026-03-06T10:10Z",
			wantLatest:   "2026-03-06T10:00Z",
			wantPrevious: "2026-03-06T09:00Z",
		},
		"finds the latest of 101 times": {
			cron:         "0 * * * *",
			after:        "2026-03-02T06:30Z",
			now:          "2026-03-06T11:10Z",
			wantLatest:   "2026-03-06T11:00Z",
			wantPrevious: "2026-03-06T10:00Z",
		},
		"finds the latest of 26 million times": {
			cron:         "* * * * *",
			after:        "1976-01-01T00:00Z",
			now:          "2026-03-02T06:30:59Z",
			wantLatest:   "2026-03-02T06:30Z",
			wantPrevious: "2026-03-02T06:29Z",
		},
		"finds the end of a burst before a long gap": {
			cron:         "* 6-8 1 * *",
			after:        "2025-01-01T00:00Z",
			now:          "2026-03-30T09:10Z",
			wantLatest:   "2026-03-01T08:59Z",
			wantPrevious: "2026-03-01T08:58Z",
		},
		"finds nothing if the clock is behind": {
			cron:  "0 * * * *",
			after: "2026-03-02T07:00Z",
			now:   "2026-03-02T06:59Z",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			times := mustParse(t, tc.cron, time.UTC)

			latest := times.last(at(t, tc.after), at(t, tc.now))
			previous := times.last(at(t, tc.after), latest.Add(-time.Second))

			checkTime(t, "latest", latest, tc.wantLatest)
			checkTime(t, "previous", previous, tc.wantPrevious)
		})
	}
}

// checkTime expects the zero time if want is empty.
func checkTime(t *testing.T, what string, got time.Time, want string) {
	t.Helper()

	var wantTime time.Time
	if want != "" {
		wantTime = at(t, want)
	}

	if !got.Equal(wantTime) {
		t.Errorf("the %s time is %s, want %s", what, got, wantTime)
	}
}

// loadZone returns UTC for an empty name.
func loadZone(t *testing.T, name string) *time.Location {
	t.Helper()

	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}

	return zone
}

func mustParse(t *testing.T, cron string, zone *time.Location) cronSchedule {
	t.Helper()

	parsed, err := parse(cron, zone)
	if err != nil {
		t.Fatal(err)
	}

	return parsed
}
