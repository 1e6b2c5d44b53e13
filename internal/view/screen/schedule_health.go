// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Health summarizes a schedule and its runs. The Ready condition alone is also true while runs fail or are delayed.
type Health struct {
	// Kind names the phase or state that the health resembles, such as Completed or Warning.
	Kind string
	// Label is a few words, such as "On schedule".
	Label string
	// Cause explains what keeps runs from starting or from reaching the agent. It is empty if nothing does.
	Cause string
}

// ScheduleHealth returns the health of a schedule. runs holds its runs and their replies, newest first.
func ScheduleHealth(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation, now time.Time) Health {
	ready := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady)
	holdUp := describeHoldUp(s, runs)
	piledUp := piledUpRuns(s, runs)

	switch {
	case s.Spec.Suspend:
		return Health{Kind: "Suspended", Label: "Suspended"}
	case ready == nil || s.Status.ObservedGeneration != s.Generation:
		return Health{Kind: "Pending", Label: "Not checked yet"}
	case state.IsOverdue(s, now):
		cause := "the run of " + NextRun(s) + " hasn't started; is a manager running?"
		return Health{Kind: "Warning", Label: "Overdue", Cause: cause}
	case meta.IsStatusConditionFalse(s.Status.Conditions, v1alpha1.ConditionReady):
		return Health{Kind: "Warning", Label: "Needs attention", Cause: ready.Message}
	case s.Status.Internal.AgentProblem != "":
		return Health{Kind: "Warning", Label: "Agent unavailable", Cause: describeAgentProblem(s)}
	case holdUp != "":
		return Health{Kind: "Warning", Label: "Runs are held up", Cause: holdUp}
	case areRunsReplaced(s, runs):
		return Health{Kind: "Warning", Label: "Runs don't finish", Cause: "the last runs were canceled by their successors"}
	case len(piledUp) > 1:
		cause := fmt.Sprintf("%d runs have started since any has ended, beginning with %s", len(piledUp), piledUp[0])
		return Health{Kind: "Warning", Label: "Runs don't finish", Cause: cause}
	case lastRunFailed(s, runs):
		return Health{Kind: "Failed", Label: "Last run failed"}
	case hasWaitingRun(runs):
		return Health{Kind: "InputRequired", Label: "A run is waiting for you"}
	case s.Status.NextScheduleTime == nil:
		return Health{Kind: "Pending", Label: "No run is planned"}
	default:
		return Health{Kind: "Completed", Label: "On schedule"}
	}
}

func describeAgentProblem(s *v1alpha1.DelegationSchedule) string {
	agent := qualifiedAgentName(s.Spec.Template.Spec.AgentRef, s.Namespace)
	problem := SpellReason(string(s.Status.Internal.AgentProblem))

	return fmt.Sprintf("runs wait, because the RemoteAgent %s can't take a job (%s)", agent, problem)
}

// piledUpRuns names the unfinished runs that were created since a run last ended, oldest first. It returns none if any
// run asks, because they may all be waiting for that reply.
func piledUpRuns(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) []string {
	if slices.ContainsFunc(runs, state.IsAsking) {
		return nil
	}

	lastEnd := s.Status.LastSuccessfulTime // that run may have been deleted
	for _, run := range runs {
		end := run.Status.CompletionTime
		if run.Spec.Continues == nil && end != nil && (lastEnd == nil || lastEnd.Before(end)) {
			lastEnd = end
		}
	}

	var names []string
	for _, run := range slices.Backward(runs) {
		isUnfinishedRun := run.Spec.Continues == nil && !run.Status.Phase.Finished()
		if isUnfinishedRun && !run.CreationTimestamp.Before(lastEnd) {
			names = append(names, run.Name)
		}
	}
	return names
}

// ScheduleNotes returns what a user should know about a schedule besides its health.
func ScheduleNotes(s *v1alpha1.DelegationSchedule) []string {
	var notes []string
	if s.Status.Internal.AgentProblem != "" && meta.IsStatusConditionFalse(s.Status.Conditions, v1alpha1.ConditionReady) {
		notes = append(notes, describeAgentProblem(s))
	}
	if v1alpha1.ReadyReason(s.Status.Conditions) == v1alpha1.ReasonFailureLimitReached {
		notes = append(notes, "to resume it, correct the schedule, or fix the cause and retry a failed run")
	}
	if warning := record.DescribeUnknownPlaceholder(s.Status.Internal.UnknownPlaceholder); warning != "" {
		notes = append(notes, warning)
	}
	return notes
}

// describeHoldUp names the run that delays the next one, or else the latest run if it can't make progress.
func describeHoldUp(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) string {
	if name := s.Status.Internal.HeldUpBy; name != "" {
		return join(": ", "a due run can't start until "+name+" ends", runProblem(state.MapByName(runs)[name]))
	}

	if backlog := describeBacklog(runs); backlog != "" {
		return backlog
	}

	latest := slices.IndexFunc(runs, func(d *v1alpha1.Delegation) bool { return d.Spec.Continues == nil })
	if latest < 0 || runProblem(runs[latest]) == "" {
		return ""
	}
	return "run " + runs[latest].Name + " is waiting: " + runProblem(runs[latest])
}

// describeBacklog is empty unless several runs wait for their turn at the agent. A single one is ordinary.
func describeBacklog(runs []*v1alpha1.Delegation) string {
	var queued int
	var oldestRunning string
	for _, run := range runs {
		if state.IsQueued(run) && !state.IsNew(run) {
			queued++
		} else if run.Spec.Continues == nil && state.MayBeAtAgent(run) {
			oldestRunning = run.Name
		}
	}

	switch {
	case queued < 2:
		return ""
	case oldestRunning == "":
		return fmt.Sprintf("%d runs are queued at the agent", queued)
	default:
		return fmt.Sprintf("%d runs are queued, and %s hasn't ended", queued, oldestRunning)
	}
}

// areRunsReplaced reports whether the Replace policy has canceled the last two runs that have ended.
func areRunsReplaced(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) bool {
	if s.Spec.ConcurrencyPolicy != v1alpha1.ConcurrencyReplace {
		return false
	}

	replaced := 0
	for _, run := range runs {
		if run.Spec.Continues != nil || !record.IsFinished(run) {
			continue
		}
		if run.Status.Phase != v1alpha1.PhaseCanceled || !run.Spec.Cancel || run.Spec.CanceledBy != "" {
			break
		}
		replaced++
	}
	return replaced >= 2
}

// runProblem returns what holds up an unfinished run, apart from a question. run may be nil.
func runProblem(run *v1alpha1.Delegation) string {
	if run == nil || run.Status.Phase.Finished() || state.IsAsking(run) {
		return ""
	}
	if !record.HoldsUpRun(run.Status.Reason()) {
		return ""
	}
	return Line(state.Summary(run), maxQuoted)
}

// lastRunFailed reports whether the latest finished run failed. The status remembers a run that has been deleted.
func lastRunFailed(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) bool {
	at := slices.IndexFunc(runs, func(d *v1alpha1.Delegation) bool {
		return d.Spec.Continues == nil && record.IsFinished(d)
	})
	if at < 0 {
		return s.Status.LastRunPhase.Retryable() && !s.Status.Internal.LastRunDeclined
	}

	return state.StageOf(runs[at], false) == state.StageFailed || state.AwaitsVerification(runs[at])
}

func hasWaitingRun(runs []*v1alpha1.Delegation) bool {
	answered := state.AnsweredJobs(runs)
	return slices.ContainsFunc(runs, func(d *v1alpha1.Delegation) bool {
		return state.StageOf(d, answered.Has(d)) == state.StageWaiting
	})
}
