// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// recentRuns is the number of runs that are listed for each schedule.
const recentRuns = 5

// schedules is the "Schedules" page.
type schedules struct {
	Rows    []scheduleRow
	Omitted int
}

type scheduleRow struct {
	*v1alpha1.DelegationSchedule
	// Runs holds all runs, newest first.
	Runs   []*v1alpha1.Delegation
	Health screen.Health
}

func (v *visit) showSchedules(ctx context.Context) error {
	index, err := v.open(ctx, scheduleKind)
	if err != nil {
		return err
	}

	all := listByName[*v1alpha1.DelegationSchedule](index)
	shown := all[:min(len(all), pageSize)]

	page := schedules{Omitted: len(all) - len(shown)}
	for _, s := range shown {
		runs := v.index.lookUp(bySchedule, s.Name)
		health := screen.ScheduleHealth(s, runs, time.Now())
		page.Rows = append(page.Rows, scheduleRow{DelegationSchedule: s, Runs: runs, Health: health})
	}

	return v.render("schedules", "Schedules", page)
}

// NextRun returns when the next run is due, or nil if it may not start.
func (r scheduleRow) NextRun() *metav1.Time {
	if r.Health.Cause != "" || screen.NextRun(r.DelegationSchedule) == "" {
		return nil
	}
	return r.Status.NextScheduleTime
}

// Notes returns what the page says about the schedule besides its health.
func (r scheduleRow) Notes() []string { return screen.ScheduleNotes(r.DelegationSchedule) }

// RecentRuns returns the runs that the page lists.
func (r scheduleRow) RecentRuns() []*v1alpha1.Delegation {
	return r.Runs[:min(len(r.Runs), recentRuns)]
}

// Selector returns the label selector of the schedule's runs.
func (r scheduleRow) Selector() string { return v1alpha1.ScheduleLabel + "=" + r.Name }
