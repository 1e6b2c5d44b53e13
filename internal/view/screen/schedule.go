// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// recentRuns is the number of runs that Schedule lists.
const recentRuns = 10

// Schedule describes a schedule and its latest runs, followed by the next step. all must hold the runs, their
// relatives and the jobs in their queue. The runs are fitted into width columns, unless width is zero.
func Schedule(
	prompt state.Prompt, s *v1alpha1.DelegationSchedule, all []*v1alpha1.Delegation, width int, now time.Time,
) string {
	runs := slices.DeleteFunc(slices.Clone(all), func(d *v1alpha1.Delegation) bool {
		return d.Labels[v1alpha1.ScheduleLabel] != s.Name || d.Spec.Continues != nil
	})
	slices.SortFunc(runs, func(a, b *v1alpha1.Delegation) int { return state.CompareAge(b, a) })

	text := formatFacts([]Fact{
		{"Schedule", s.Name},
		{"Cron", s.Spec.Schedule},
		{"Time zone", zoneName(s)},
		{"Agent", qualifiedAgentName(s.Spec.Template.Spec.AgentRef, s.Namespace)},
		{"Health", describeHealth(s, runs, now)},
		{"Status", scheduleStatus(s)},
		{"Note", describeNotes(s)},
		{"Next run", cmp.Or(NextRun(s), "none")},
		{"Last success", optionalTime(s.Status.LastSuccessfulTime, now)},
		{"Last skipped", optionalTime(s.Status.LastMissedTime, now)},
		{"Runs", countRuns(s, runs)},
	})
	if len(runs) > 0 {
		options := ListOptions{Width: width, JobsAhead: state.JobsAhead(all, now), Now: now}
		text += "\n" + List(runs[:min(len(runs), recentRuns)], options)
	}

	if state.IsOverdue(s, now) {
		return text + formatStep(state.CheckManagerStep(prompt, s.Namespace), width)
	}

	for _, step := range state.NextScheduleSteps(prompt, s, runs, all) {
		text += formatStep(step, width)
	}
	return text
}

// NextRun returns when a schedule's next run is due. It uses the schedule's time zone, so that the time matches the
// cron expression. It is empty if no run is planned.
func NextRun(s *v1alpha1.DelegationSchedule) string {
	next, err := time.Parse(time.RFC3339, s.Status.NextLocalTime)
	isStale := s.Status.ObservedGeneration != s.Generation
	if err != nil || isStale || s.Spec.Suspend {
		return ""
	}

	return next.Format("2006-01-02 15:04 ") + zoneName(s)
}

func zoneName(s *v1alpha1.DelegationSchedule) string {
	return cmp.Or(ptr.Deref(s.Spec.TimeZone, ""), "UTC")
}

// describeHealth omits a cause that is the Ready condition's message, because scheduleStatus has that.
func describeHealth(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation, now time.Time) string {
	health := ScheduleHealth(s, runs, now)
	if meta.IsStatusConditionFalse(s.Status.Conditions, v1alpha1.ConditionReady) && !state.IsOverdue(s, now) {
		return health.Label
	}

	return join(": ", health.Label, health.Cause)
}

// describeNotes omits what scheduleStatus has.
func describeNotes(s *v1alpha1.DelegationSchedule) string {
	isInStatus := func(note string) bool { return strings.Contains(scheduleStatus(s), note) }
	return strings.Join(slices.DeleteFunc(ScheduleNotes(s), isInStatus), "; ")
}

func scheduleStatus(s *v1alpha1.DelegationSchedule) string {
	ready := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady)
	if ready == nil || s.Status.ObservedGeneration != s.Generation {
		return "Pending: the operator hasn't checked this version yet"
	}

	label := ready.Reason
	if meta.IsStatusConditionTrue(s.Status.Conditions, v1alpha1.ConditionStalled) {
		label = fmt.Sprintf("%s (%s)", v1alpha1.ConditionStalled, ready.Reason)
	}

	return join(": ", label, ready.Message)
}

func countRuns(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) string {
	if len(runs) == 0 {
		return "none"
	}
	if len(runs) <= recentRuns {
		return CountPhases(runs)
	}

	return fmt.Sprintf("%s; these are the latest %d with the label %s=%s",
		CountPhases(runs), recentRuns, v1alpha1.ScheduleLabel, s.Name)
}

func optionalTime(at *metav1.Time, now time.Time) string {
	if at.IsZero() {
		return ""
	}

	return Time(at.Time, now)
}
