// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// A backfill is a manual run for a scheduled time that was skipped. The absence of a run doesn't prove that it was
// skipped, because finished runs are deleted. So only the times in status.missedTimes can be backfilled.

const (
	// maxMissedTimes limits the length of status.missedTimes.
	maxMissedTimes = 30
	// backfillSuffix follows the name of the scheduled run, which the admission policy reserves for the operator.
	backfillSuffix = "-backfill"
)

// NewBackfill returns the run for a missed time. when is an RFC 3339 time, or a date in the schedule's time zone. It
// must match exactly one entry of status.missedTimes.
//
// The run has the messageId of the scheduled run, and a fixed name, so that only one of two concurrent backfills is
// created.
func NewBackfill(schedule *v1alpha1.DelegationSchedule, when string) (*v1alpha1.Delegation, error) {
	at, err := findMissedTime(schedule, when)
	if err != nil {
		return nil, err
	}

	return NewManualRun(schedule, RunName(schedule, at)+backfillSuffix, MessageID(schedule, at), at)
}

func findMissedTime(schedule *v1alpha1.DelegationSchedule, when string) (time.Time, error) {
	if len(schedule.Status.MissedTimes) == 0 {
		return time.Time{}, fmt.Errorf("%s has no missed run left to backfill. "+
			"A suspended schedule records its missed runs when it is resumed", schedule.Name)
	}

	zone, err := time.LoadLocation(ptr.Deref(schedule.Spec.TimeZone, defaultTimeZone))
	if err != nil {
		return time.Time{}, fmt.Errorf("spec.timeZone: %w", err)
	}

	var matches []time.Time
	var choices []string
	for _, missed := range schedule.Status.MissedTimes {
		local := missed.In(zone)
		choices = append(choices, local.Format(time.RFC3339))
		if matchesTime(when, local) {
			matches = append(matches, local)
		}
	}

	if len(matches) != 1 {
		return time.Time{}, fmt.Errorf("%q matches %d missed runs of %s; specify one of these times:\n  %s",
			when, len(matches), schedule.Name, strings.Join(choices, "\n  "))
	}
	return matches[0], nil
}

func matchesTime(when string, local time.Time) bool {
	if exact, err := time.Parse(time.RFC3339, when); err == nil {
		return exact.Equal(local)
	}
	return when == local.Format(time.DateOnly)
}

// addMissedTimes adds the scheduled times in (after, last] to status.missedTimes, and drops the oldest if it is full.
func (p *planner) addMissedTimes(cron cronSchedule, after, last time.Time) {
	var added []metav1.Time
	for at := last; !at.IsZero() && len(added) < maxMissedTimes; at = cron.last(after, at.Add(-time.Second)) {
		added = append(added, metav1.NewTime(at))
	}
	slices.Reverse(added)

	all := slices.Concat(p.Status.MissedTimes, added)
	p.Status.MissedTimes = all[max(0, len(all)-maxMissedTimes):]
}

// removeMissedTime removes a run's time from status.missedTimes, so that it can't run again once the run is deleted.
func (p *planner) removeMissedTime(run *record.Summary) {
	name := strings.TrimSuffix(run.Name, backfillSuffix)
	p.Status.MissedTimes = slices.DeleteFunc(p.Status.MissedTimes, func(missed metav1.Time) bool {
		return RunName(p.Schedule, missed.Time) == name
	})
}
