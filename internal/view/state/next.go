// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Step is what the user should do next. The zero value means that there is nothing to do.
type Step struct {
	// Advice is a sentence without final punctuation. It states the command's purpose, and any precondition or risk.
	Advice string
	// Command is empty if no command can fix the problem. Words in capitals are placeholders.
	Command string
}

// NextStep returns the one step that moves a Delegation forward. The step may apply to a related Delegation, such as a
// stuck reply or a failed dependency, so all must hold d's relatives. They are the Delegations that d reaches through
// [RelatedNames] and replies and, if one of those waits for its context, the namespace's unfinished Delegations.
//
// It never reads a condition's message, because an agent can influence that.
func NextStep(p Prompt, d *v1alpha1.Delegation, all []*v1alpha1.Delegation) Step {
	if DependsOnDeclinedJob(d, all) {
		return Step{"A reply has rejected the work that this job depends on, so cancel this job", p.Command("cancel", d)}
	}
	d = rootCause(d, all)

	switch {
	case isObsoleteReply(d, all):
		return Step{"The job has ended without this reply, so cancel the reply", p.Command("cancel", d)}
	case isContextBlocked(d, all):
		return Step{"If the context stays busy, cancel this job and create one in another", p.Command("cancel", d)}
	case isBatchBeyondRetry(d, all):
		return p.endStep(d, "Retries can't provide enough results, so this needs a higher maxFailed. To replace it")
	case !record.IsFinished(d):
		return p.unfinishedStep(d)
	case d.Spec.Continues != nil:
		return p.finishedReplyStep(d, all)
	case d.Status.Phase == v1alpha1.PhaseCompleted && ContinuesFromReceipt(d):
		return Step{"If the work should be done again, run it as a new job", p.rerunCommand(d)}
	case d.Status.Phase == v1alpha1.PhaseCompleted:
		return p.resultStep(d)
	default:
		return p.failureStep(d)
	}
}

// SuggestCommand returns a command for a one-line summary, or an empty string if the user needn't act. A summary has no
// room for advice, so it refers to describe for any step that has a precondition.
func SuggestCommand(p Prompt, d *v1alpha1.Delegation) string {
	failed := record.IsFinished(d) && record.CanRetry(d)

	switch {
	case record.IsDeclined(d):
		return ""
	case CanDownloadMissingResult(d):
		return p.downloadCommand(d)
	case HasRepeatedQuestion(d), isTaskStuck(d), NeedsCorrection(d), IsResultMissing(d), HasStartedTask(d):
		return p.Command("describe", d)
	case HasOpenQuestion(d):
		return p.replyStep(d).Command
	case NeedsDecision(d):
		return p.resolveStep(d).Command
	case failed && record.WorkOf(d) != record.WorkNone:
		return p.Command("describe", d)
	case failed && d.Status.Phase != v1alpha1.PhaseRejected:
		return p.Command("retry", d)
	case d.Status.Phase == v1alpha1.PhaseCompleted && hasStoredResults(d):
		return p.resultStep(d).Command
	default:
		return ""
	}
}

// DependsOnDeclinedJob reports whether d is waiting for work that an approver has rejected.
func DependsOnDeclinedJob(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) bool {
	cause := rootCause(d, all)
	return cause != d && record.IsDeclined(cause)
}

// rootCause follows the chain of Delegations that d is waiting for, and returns its last member.
func rootCause(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) *v1alpha1.Delegation {
	visited := sets.New[string]() // dependencies can form a cycle

	for {
		visited.Insert(d.Name)

		next := cmp.Or(pendingReply(d, all), blocker(d, all))
		if next == nil || visited.Has(next.Name) {
			return d
		}
		d = next
	}
}

// pendingReply returns the unfinished reply that a job is waiting for, or nil. The job's status isn't enough, because a
// reply claims its question only just before it is sent.
func pendingReply(job *v1alpha1.Delegation, all []*v1alpha1.Delegation) *v1alpha1.Delegation {
	if !IsAsking(job) || isStopping(job) || isTaskStuck(job) {
		return nil
	}

	var pending []*v1alpha1.Delegation
	for _, d := range all {
		continuesJob := d.Spec.Continues != nil && d.Spec.Continues.Name == job.Name
		if !continuesJob || IsForOtherJob(d, job) {
			continue
		}
		if NeedsDecision(d) {
			return d // it blocks all other replies to the task, even those to a later question
		}
		if IsReplyTo(d, job) && !record.IsFinished(d) {
			pending = append(pending, d)
		}
	}

	if len(pending) == 0 {
		return nil
	}
	return slices.MinFunc(pending, CompareAge)
}

// blocker returns the job that has to make progress before d can, or nil.
func blocker(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) *v1alpha1.Delegation {
	if record.IsFinished(d) || NeedsDecision(d) || isBatchBeyondRetry(d, all) {
		return nil
	}

	if target := d.Spec.Continues; target != nil {
		if job := findByName(all, target.Name); job != nil && (isTaskStuck(job) || NeedsDecision(job)) {
			return job
		}
		return nil
	}

	if !WaitsForJobs(d) {
		return nil
	}

	byName := MapByName(all)
	var blockers []*v1alpha1.Delegation
	for _, name := range dependencies(d) {
		other := byName[name]
		if other == nil || other.Spec.Continues != nil {
			continue
		}

		// A failure alone doesn't block, since a failed task can be refined.
		needsRetry := d.Status.Reason() == v1alpha1.ReasonDependencyFailed && record.CanRetry(other)
		if needsRetry || !record.IsFinished(other) {
			blockers = append(blockers, other)
		}
	}

	if len(blockers) == 0 {
		return nil
	}
	return slices.MinFunc(blockers, func(a, b *v1alpha1.Delegation) int { return Urgency(a) - Urgency(b) })
}

// isTaskStuck reports whether the operator can neither track nor cancel a task, for example because the agent lost it
// in a restart. Such a job may still show a question, but no reply would reach the task.
func isTaskStuck(d *v1alpha1.Delegation) bool {
	switch d.Status.Reason() {
	case v1alpha1.ReasonAgentError, v1alpha1.ReasonOverdue, v1alpha1.ReasonCancelRefused:
		return MayBeAtAgent(d) && d.Status.Phase != v1alpha1.PhaseUnknown
	case v1alpha1.ReasonAgentFailing: // some agents report a lost task as an internal error
		return IsAsking(d)
	default:
		return false
	}
}

// isObsoleteReply reports whether d is a reply that stalled before it was sent, and whose job has since finished.
func isObsoleteReply(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) bool {
	unsent := d.Status.Phase == v1alpha1.PhasePending && !MayBeAtAgent(d)
	if d.Spec.Continues == nil || !unsent || isStopping(d) {
		return false
	}

	job := findByName(all, d.Spec.Continues.Name)
	return job != nil && record.IsFinished(job) && NeedsCorrection(d)
}

// isContextBlocked reports whether d waits for its context, although no unfinished job can be ahead of it, at any
// agent. The context then has a task that the operator doesn't track, which may never end.
func isContextBlocked(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) bool {
	if d.Status.Reason() != v1alpha1.ReasonWaitingForContext || isStopping(d) {
		return false
	}

	return !slices.ContainsFunc(all, func(other *v1alpha1.Delegation) bool {
		if record.IsFinished(other) {
			return false
		}
		return MayBeAtAgent(other) || CompareAge(other, d) < 0
	})
}

func isStopping(d *v1alpha1.Delegation) bool {
	return d.Spec.Cancel || d.DeletionTimestamp != nil
}
