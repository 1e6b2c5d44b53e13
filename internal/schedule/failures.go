// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file implements spec.consecutiveFailureLimit. The status lists the runs that count, because a TTL or a history
// limit may delete them, and because a run that fails again after a retry counts only once.

// maxCountedFailures is the highest limit that the API allows.
const maxCountedFailures = 100

// observeFailures updates status.consecutiveFailures. It requires status.lastSuccessfulTime.
func (p *planner) observeFailures() {
	internal := &p.Status.Internal
	if p.spec.ConsecutiveFailureLimit == nil {
		p.restartFailures(nil)
		return
	}

	if since := p.startOfFailures(); !since.Equal(internal.FailuresSince) {
		p.restartFailures(since)
	}

	for _, run := range p.Runs {
		isNew := run.Completed.After(internal.FailuresSince.Time) && !slices.Contains(internal.FailedRuns, run.Name)
		if hasFailed(run) && isNew && len(internal.FailedRuns) < maxCountedFailures {
			internal.FailedRuns = append(internal.FailedRuns, run.Name)
		}
	}
	p.Status.ConsecutiveFailures = int32(len(internal.FailedRuns))
}

// startOfFailures returns the time of the last success or change of the spec.
func (p *planner) startOfFailures() *metav1.Time {
	internal := &p.Status.Internal
	isNewSpec := p.Schedule.Status.ObservedGeneration != p.Schedule.Generation

	// A run that a user marks as done may keep the time at which it has failed.
	wasOverruled := slices.ContainsFunc(p.Runs, func(run *record.Summary) bool {
		return run.Succeeded && slices.Contains(internal.FailedRuns, run.Name)
	})
	if isNewSpec || wasOverruled || internal.FailuresSince == nil {
		return &metav1.Time{Time: p.Now.Truncate(time.Second)}
	}

	return maxTime(p.Status.LastSuccessfulTime, internal.FailuresSince.Time)
}

func (p *planner) restartFailures(since *metav1.Time) {
	p.Status.ConsecutiveFailures = 0
	p.Status.Internal.FailuresSince = since
	p.Status.Internal.FailedRuns = nil
}

// hasFailed is also true for a run whose result is missing. A cancellation and a rejection are a user's decisions.
func hasFailed(run *record.Summary) bool {
	isDecision := run.Phase == v1alpha1.PhaseCanceled || run.Declined
	return run.Lifecycle.IsFinished() && !run.Succeeded && !isDecision
}

func (p *planner) hasReachedFailureLimit() bool {
	limit := p.spec.ConsecutiveFailureLimit
	return limit != nil && p.Status.ConsecutiveFailures >= *limit
}

// planStop skips the runs that are due, so that they can be backfilled, and don't start when the schedule continues.
func (p *planner) planStop(cron cronSchedule, watermark time.Time) {
	if due := cron.last(watermark, p.Now); !due.IsZero() {
		p.markMissed(cron.next(watermark), due, "too many runs have failed in a row")
		p.addMissedTimes(cron, watermark, due)
	}

	lastFailed := p.Status.Internal.FailedRuns[len(p.Status.Internal.FailedRuns)-1]
	if v1alpha1.ReadyReason(p.Status.Conditions) != v1alpha1.ReasonFailureLimitReached {
		p.StoppedBy = lastFailed
	}

	p.setConditions(v1alpha1.ReasonFailureLimitReached,
		"stopped: spec.consecutiveFailureLimit is reached, with %s as failure number %d; "+
			"no run starts until one succeeds or the spec changes", lastFailed, p.Status.ConsecutiveFailures)
}
