// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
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
	Runs []*v1alpha1.Delegation
}

// badge is a state's label and the name of its icon.
type badge struct {
	Icon  string
	Label string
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
		page.Rows = append(page.Rows, scheduleRow{DelegationSchedule: s, Runs: v.index.lookUp(bySchedule, s.Name)})
	}

	return v.render("schedules", "Schedules", page)
}

// State summarizes the schedule and its runs. The Ready condition alone only means that runs start.
func (r scheduleRow) State() badge {
	switch {
	case r.Spec.Suspend:
		return badge{Icon: "Suspended", Label: "Suspended"}
	case r.Problem() != "":
		return badge{Icon: "Warning", Label: "Needs attention"}
	case r.lastRunFailed():
		return badge{Icon: "Failed", Label: "Last run failed"}
	case len(listWaiting(r.Runs)) > 0:
		return badge{Icon: "InputRequired", Label: "A run is waiting for you"}
	case r.Status.NextScheduleTime == nil:
		return badge{Icon: "Pending", Label: "No run is planned"}
	default:
		return badge{Icon: "Completed", Label: "On schedule"}
	}
}

// Problem explains why the schedule isn't Ready. It is empty if it is, or if the schedule is suspended.
func (r scheduleRow) Problem() string {
	if r.Spec.Suspend || !meta.IsStatusConditionFalse(r.Status.Conditions, v1alpha1.ConditionReady) {
		return ""
	}
	return meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionReady).Message
}

// lastRunFailed reports whether the latest finished run failed. The status remembers a run that has been deleted.
func (r scheduleRow) lastRunFailed() bool {
	at := slices.IndexFunc(r.Runs, record.IsFinished)
	if at < 0 {
		return r.Status.LastRunPhase.Retryable() && !r.Status.Internal.LastRunDeclined
	}

	run := r.Runs[at]
	return stageOf(run, false) == failed || state.AwaitsVerification(run)
}

// NextRun returns when the next run is due, or "" if it may not start.
func (r scheduleRow) NextRun() string {
	if r.Problem() != "" {
		return ""
	}
	return screen.NextRun(r.DelegationSchedule)
}

// RecentRuns returns the runs that the page lists.
func (r scheduleRow) RecentRuns() []*v1alpha1.Delegation {
	return r.Runs[:min(len(r.Runs), recentRuns)]
}

// Selector returns the label selector of the schedule's runs.
func (r scheduleRow) Selector() string { return v1alpha1.ScheduleLabel + "=" + r.Name }
