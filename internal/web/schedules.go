// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// recentRuns is the length of a schedule's list of runs.
const recentRuns = 5

// schedules is the page "Schedules".
type schedules struct {
	Rows    []scheduleRow
	Omitted int
}

type scheduleRow struct {
	*v1alpha1.DelegationSchedule
	// Problem says why no runs start.
	Problem  string
	Runs     []*v1alpha1.Delegation
	RunCount int
}

// Selector returns the label selector of the schedule's runs.
func (r scheduleRow) Selector() string { return v1alpha1.ScheduleLabel + "=" + r.Name }

func (v *visit) showSchedules(ctx context.Context) error {
	// Only this page needs the right to list schedules, and the index may have outlived that right.
	err := v.client.List(ctx, &v1alpha1.DelegationScheduleList{}, client.InNamespace(v.Namespace), client.Limit(1))
	if err != nil {
		return err
	}
	if !cache.WaitForCacheSync(ctx.Done(), v.index.hasSyncedSchedules) {
		return ctx.Err()
	}
	runs := map[string][]*v1alpha1.Delegation{}
	for _, d := range v.index.list() {
		if name := d.Labels[v1alpha1.ScheduleLabel]; name != "" {
			runs[name] = append(runs[name], d)
		}
	}
	var rows []scheduleRow
	for _, object := range v.index.schedules.List() {
		s := object.(*v1alpha1.DelegationSchedule)
		all := runs[s.Name]
		row := scheduleRow{DelegationSchedule: s, Runs: all[:min(len(all), recentRuns)], RunCount: len(all)}
		ready := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady)
		if ready != nil && ready.Status == metav1.ConditionFalse && !s.Spec.Suspend {
			row.Problem = ready.Message
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b scheduleRow) int { return strings.Compare(a.Name, b.Name) })
	return v.render("schedules", "Schedules", schedules{rows[:min(len(rows), pageSize)], max(0, len(rows)-pageSize)})
}
