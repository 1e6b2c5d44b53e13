// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// NextScheduleSteps returns the step for a schedule, or the alternatives for one of its runs. runs holds its runs,
// newest first, and all holds the Delegations of its namespace.
func NextScheduleSteps(p Prompt, s *v1alpha1.DelegationSchedule, runs, all []*v1alpha1.Delegation) []Step {
	if s.Status.ObservedGeneration != s.Generation {
		return []Step{{"If no manager responds, find out why", p.Kubectl("delegation check", s.Namespace, "")}}
	}

	reason := v1alpha1.ReadyReason(s.Status.Conditions)
	if reason == v1alpha1.ReasonInvalidSpec || reason == v1alpha1.ReasonObjectNotFound {
		return []Step{{"Correct the schedule", p.Kubectl("edit delegationschedule", s.Namespace, s.Name)}}
	}

	if reason == v1alpha1.ReasonFailureLimitReached {
		return stoppedScheduleSteps(p, s, runs)
	}

	if run := runToActOn(runs, reason); run != nil {
		return runSteps(p, run, all)
	}
	if s.Status.Internal.AgentProblem != "" && s.AgentKey().Namespace == s.Namespace && !s.Spec.Suspend {
		return []Step{{"Check the agent", p.Kubectl("delegation agent describe", s.Namespace, s.AgentKey().Name)}}
	}
	if s.Spec.Suspend {
		return []Step{{"Resume the schedule", p.Kubectl("patch delegationschedule", s.Namespace, s.Name) + resumeFlags}}
	}
	if reason == v1alpha1.ReasonClockSkew || reason == v1alpha1.ReasonWriteRefused {
		return nil // the remedy depends on the cause, which the condition gives
	}
	if len(runs) > 0 {
		return runSteps(p, runs[0], all)
	}

	create := p.Kubectl("delegation create", s.Namespace, "") + " --from-schedule " + s.Name
	return []Step{{"To test the schedule, start an extra run", create}}
}

func stoppedScheduleSteps(p Prompt, s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) []Step {
	var steps []Step
	hasFailed := func(run *v1alpha1.Delegation) bool { return record.CanRetry(run) || IsResultMissing(run) }
	if failed := slices.IndexFunc(runs, hasFailed); failed >= 0 {
		steps = append(steps, Step{"Find the cause in the last failed run", p.Command("describe", runs[failed])})
	}

	create := p.Kubectl("delegation create", s.Namespace, "") + " --from-schedule " + s.Name
	return append(steps,
		Step{"If the cause is in the schedule, correct it", p.Kubectl("edit delegationschedule", s.Namespace, s.Name)},
		Step{"If you have fixed it elsewhere, start an extra run. Its success resumes the schedule", create})
}

func runSteps(p Prompt, run *v1alpha1.Delegation, all []*v1alpha1.Delegation) []Step {
	return []Step{OverruleStep(p, run, all), CancelStep(p, run), NextStep(p, run, all)}
}

// runToActOn returns the oldest unfinished run that needs the user or holds up the schedule, or nil.
func runToActOn(runs []*v1alpha1.Delegation, reason v1alpha1.Reason) *v1alpha1.Delegation {
	for _, run := range slices.Backward(runs) {
		if Urgency(run) == urgencyNeedsAttention && !record.IsFinished(run) {
			return run
		}
	}

	for _, run := range slices.Backward(runs) {
		if reason == v1alpha1.ReasonRunBlocked && !record.IsFinished(run) {
			return run
		}
	}
	return nil
}

// RerunStep returns the alternative to a retry of a schedule's failed run. It is the zero value for any other job.
func RerunStep(p Prompt, d *v1alpha1.Delegation) Step {
	hasFailed := record.IsFinished(d) && record.CanRetry(d) && !record.IsDeclined(d)
	if !hasFailed || d.Labels[v1alpha1.ScheduleLabel] == "" {
		return Step{}
	}

	return Step{"A retry sends the same message. If you have fixed the schedule, repeat the run with its template instead",
		p.Command("retry", d) + " --current-template"}
}
