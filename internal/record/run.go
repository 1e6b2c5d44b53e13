// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// runTimeLayout is the time in the name of a scheduled run. It is in UTC, because a local time can occur twice.
const runTimeLayout = "20060102-1504z"

// RunName returns the name of a schedule's run for a scheduled time, such as nightly-20261224-0130z.
func RunName(schedule string, at time.Time) string {
	return schedule + "-" + at.UTC().Format(runTimeLayout)
}

// ParseRunName is the inverse of [RunName]. scheduled is false for any other name, such as that of a manual run.
func ParseRunName(schedule, name string) (at time.Time, scheduled bool) {
	at, err := time.Parse(runTimeLayout, strings.TrimPrefix(name, schedule+"-"))
	return at, err == nil && name == RunName(schedule, at)
}

// IsScheduledRun reports whether a schedule has created a Delegation for one of its times, unlike a manual run.
func IsScheduledRun(d *v1alpha1.Delegation) bool {
	schedule := d.Labels[v1alpha1.ScheduleLabel]
	if schedule == "" {
		return false
	}

	_, scheduled := ParseRunName(schedule, d.Name)
	return scheduled
}

// onTimeFor is how long after its time a run counts as created on time.
const onTimeFor = time.Minute

// IsRunOnTime reports whether a schedule has created a run when it was due. No earlier cluster can have sent it.
func IsRunOnTime(d *v1alpha1.Delegation) bool {
	due, _ := ParseRunName(d.Labels[v1alpha1.ScheduleLabel], d.Name)
	return IsScheduledRun(d) && d.CreationTimestamp.Sub(due) < onTimeFor
}

// HoldsUpRun reports whether an unfinished run with this reason is held up by more than a routine wait.
func HoldsUpRun(reason v1alpha1.Reason) bool {
	switch reason {
	case "", v1alpha1.ReasonWorking, v1alpha1.ReasonAwaitingResponse, v1alpha1.ReasonQueued, v1alpha1.ReasonCanceling,
		v1alpha1.ReasonWaitingForDelegation, v1alpha1.ReasonWaitingForContext:
		return false
	default:
		return true
	}
}

// DescribeUnknownPlaceholder returns the warning for a schedule's unknown placeholder, or "" if it has none.
func DescribeUnknownPlaceholder(text string) string {
	if text == "" {
		return ""
	}
	return text + " is sent as it is, because the only placeholder is {{ .ScheduledTime }}"
}
