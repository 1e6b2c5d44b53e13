// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file determines whether a valid schedule gets its work to the agent, or is stalled.

// maxIdleBlock is how long a run may block a due run while the agent isn't working on it, for example during an outage.
const maxIdleBlock = time.Hour

// reportHealth sets the conditions of a schedule that is valid and not suspended. message describes the healthy case.
func (p *planner) reportHealth(cron cronSchedule, message string) {
	p.planDryRun(cron)
	if p.DryRunRefused != nil {
		p.setRefusedConditions(p.DryRunRefused, "a dry run of the next run")
		return
	}

	if p.AgentMissing {
		p.reportMissingAgent()
		return
	}
	if p.MissingInput != nil {
		p.reportMissingInput()
		return
	}

	if problem := p.explainUnsendableRuns(); problem != "" {
		p.setConditions(v1alpha1.ReasonInvalidSpec, "%s", problem)
		return
	}

	for _, run := range p.blockingRuns(cron) {
		p.Status.Internal.HeldUpBy = cmp.Or(p.Status.Internal.HeldUpBy, run.Name)

		idleLimit := p.nextDueAfter(cron, run).Add(maxIdleBlock)
		if p.isStuck(run, idleLimit) {
			p.setConditions(v1alpha1.ReasonRunBlocked, "%s: a due run can't start until %s ends", causeOf(run), run.Name)
			return
		}
		p.requeueBy(idleLimit)
	}

	if p.isReplacingUnsentRuns(cron) {
		p.setConditions(v1alpha1.ReasonRunReplaced,
			"a run was replaced before it was sent, and the agent has accepted none since; the latest run is %s",
			p.lastRun().Name)
		return
	}

	if run := p.unresolvedRun(); run != nil {
		p.setConditions(v1alpha1.ReasonRunBlocked, "%s: run %s needs a user, and no later run has completed",
			causeOf(run), run.Name)
		return
	}

	p.setScheduledConditions(message)
}

// causeOf returns the few words that explain why an unfinished run is stuck.
func causeOf(run *record.Summary) string {
	status := run.Record.Status
	if status.Reason() == v1alpha1.ReasonInputRequired {
		return "needs a reply" // the summary is the question
	}

	return cmp.Or(status.Summary, string(status.Reason()), "no status")
}

// reportMissingAgent doesn't distinguish a missing RemoteAgent from one that isn't shared with the namespace, so that a
// tenant can't find out which RemoteAgents exist.
func (p *planner) reportMissingAgent() {
	p.setConditions(v1alpha1.ReasonObjectNotFound,
		"RemoteAgent not found: %s doesn't exist, or this namespace may not use it; correct spec.template.spec.agentRef",
		p.Schedule.AgentKey())

	// Keep checking after the grace period, because a label on the Namespace can grant access.
	p.requeueBy(conditions.GraceEnd(p.Status.Conditions))
	p.requeueBy(p.Now.Add(conditions.MissingGrace))
}

func (p *planner) reportMissingInput() {
	input := p.MissingInput

	problem := fmt.Sprintf("ConfigMap not found: %q isn't in namespace %s", input.Name, p.Schedule.Namespace)
	if input.LacksKey {
		problem = fmt.Sprintf("key not found: %q isn't in ConfigMap %q", input.Key, input.Name)
	}

	p.setConditions(v1alpha1.ReasonObjectNotFound, "%s; create it, or correct spec.template.spec.message", problem)
	p.requeueBy(conditions.GraceEnd(p.Status.Conditions))
}

// blockingRuns returns the active runs that have kept a due run from starting, even if it has since been skipped.
func (p *planner) blockingRuns(cron cronSchedule) []*record.Summary {
	if !IsSerial(p.Schedule) {
		return nil
	}

	var blocking []*record.Summary
	for _, run := range p.active {
		if !p.nextDueAfter(cron, run).After(p.Now) {
			blocking = append(blocking, run)
		}
	}
	return blocking
}

// nextDueAfter returns the first scheduled time after a run's creation for which no run has started.
func (p *planner) nextDueAfter(cron cronSchedule, run *record.Summary) time.Time {
	since := maxTime(p.Status.LastScheduleTime, run.Created)
	since = maxTime(p.Status.Internal.LastEditTime, since.Time)
	return cron.next(since.Time)
}

// isStuck reports whether a blocking run needs a user or makes no progress.
func (p *planner) isStuck(run *record.Summary, idleLimit time.Time) bool {
	if needsUser(run) {
		return true
	}

	// The Replace policy usually ends these waits by canceling the run.
	reason := run.Record.Status.Reason()
	waiting := reason.Class() == v1alpha1.ClassPaused || reason == v1alpha1.ReasonNoProgress
	if waiting && p.spec.ConcurrencyPolicy == v1alpha1.ConcurrencyForbid {
		return true
	}

	return reason != v1alpha1.ReasonWorking && !p.Now.Before(idleLimit)
}

// needsUser reports whether an unfinished run can't continue without a user. A question doesn't count.
func needsUser(run *record.Summary) bool {
	return run.Phase == v1alpha1.PhaseUnknown || record.NeedsIntervention(run.Record.Status.Reason())
}

// unresolvedRun returns the latest run that needs a user, or nil if there is none or a later run has completed.
func (p *planner) unresolvedRun() *record.Summary {
	deletedSuccess := p.deletedSuccessTime()

	for _, run := range slices.Backward(p.Runs) {
		if run.Created.Before(deletedSuccess) {
			return nil
		}
		if !run.Lifecycle.IsFinished() && needsUser(run) {
			return run
		}
		if run.Succeeded {
			return nil
		}
	}

	return nil
}

// deletedSuccessTime returns status.lastSuccessfulTime if it is all that a TTL or a history limit has left of that run.
// Otherwise it returns the zero time.
func (p *planner) deletedSuccessTime() time.Time {
	success := p.Status.LastSuccessfulTime
	if success == nil {
		return time.Time{}
	}

	exists := slices.ContainsFunc(p.Runs, func(run *record.Summary) bool {
		return run.Succeeded && run.Completed.Equal(success.Time)
	})
	if exists {
		return time.Time{}
	}

	return success.Time
}

// isReplacingUnsentRuns reports whether a run was replaced before it was sent, and no later run has reached the agent.
func (p *planner) isReplacingUnsentRuns(cron cronSchedule) bool {
	last := p.lastRun()
	if last == nil || p.spec.ConcurrencyPolicy != v1alpha1.ConcurrencyReplace {
		return false
	}

	switch last.Phase {
	case v1alpha1.PhaseCanceled:
		replaced := !last.Completed.Before(p.nextDueAfter(cron, last))
		return replaced && last.IDUse == record.IDUnused
	case "", v1alpha1.PhasePending, v1alpha1.PhaseSending:
		// Rely on the condition, because a history limit or a TTL may have removed the replaced run.
		return v1alpha1.ReadyReason(p.Status.Conditions) == v1alpha1.ReasonRunReplaced
	default:
		return false
	}
}

// requeueBy moves the requeue forward to t, unless t has passed.
func (p *planner) requeueBy(t time.Time) {
	if t.After(p.Now) && t.Before(p.Until) {
		p.Until = t
	}
}
