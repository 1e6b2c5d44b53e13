// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file has the short statements that introduce a job, a reply or a revision.

// Timing returns the words that follow a Delegation's label, such as "after 5s" or "5s so far". It is empty while a job
// waits for its start.
func Timing(d *v1alpha1.Delegation, now time.Time) string {
	elapsed := Elapsed(d, now)

	switch {
	case state.IsMarkedDone(d):
		return "because it was marked as done"
	case record.IsFinished(d):
		return "after " + elapsed
	case state.IsWaitingForStart(d):
		return ""
	default:
		return elapsed + " so far"
	}
}

// Elapsed returns [state.Duration] as text. It is empty if the Delegation was marked as done, because nothing records
// how long that work took.
func Elapsed(d *v1alpha1.Delegation, now time.Time) string {
	if state.IsMarkedDone(d) {
		return ""
	}
	return duration.HumanDuration(state.Duration(d, now))
}

// ListSummary returns [state.Summary], preceded by the time at which an open question expires.
func ListSummary(d *v1alpha1.Delegation, now time.Time) string {
	limits := state.QuestionLimits(d)
	if len(limits) == 0 || !state.HasOpenQuestion(d) {
		return state.Summary(d)
	}

	return join(" ", "("+limits[0].Lead(now)+" "+Time(limits[0].Time, now)+")", state.Summary(d))
}

// DescribeCreation returns what a Delegation's author did, such as "replied". existing holds its relatives by name.
func DescribeCreation(d *v1alpha1.Delegation, existing map[string]*v1alpha1.Delegation) string {
	switch {
	case len(d.Spec.Refines) > 0:
		return "asked for a revision of " + describeTargets(d, existing)
	case d.Spec.Continues == nil:
		return "created the job"
	case hasArrived(d), d.IsUnsentRejection():
		return "replied"
	default:
		return "wrote a reply"
	}
}

func describeTargets(d *v1alpha1.Delegation, existing map[string]*v1alpha1.Delegation) string {
	// A revision is sent only after the operator has seen its targets.
	missing := " (not found)"
	if hasArrived(d) {
		missing = " (deleted)"
	}

	names := state.Targets(d)
	for i, name := range names {
		if existing[name] == nil {
			names[i] += missing
		}
	}

	return strings.Join(names, " and ")
}

// DescribeGap follows the name of a revision that only its context links to a conversation.
func DescribeGap(revision *v1alpha1.Delegation) string {
	return "is a later version in the same context. It revises " + describeTargets(revision, nil)
}

// DescribeNeed returns what an unfinished Delegation that waits for a user needs from them.
func DescribeNeed(d *v1alpha1.Delegation) string {
	switch {
	case d.Status.Phase == v1alpha1.PhaseUnknown:
		return "Decide what happens next"
	case state.NeedsCorrection(d):
		return "See what to correct"
	default:
		return "Reply to this question"
	}
}
