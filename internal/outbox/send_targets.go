// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file checks the Delegations that a message continues or refines.

// checkTargets checks that the targets exist, and have the tasks that the message needs.
func (dec *decision) checkTargets() *record.Report {
	return firstProblem(dec.checkJob, dec.checkRefined)
}

// checkJob checks that the job of spec.continues exists, and has a task or may still get one. A task that has ended
// passes, because its history may show the reply, as after a rebuild from Git.
func (dec *decision) checkJob() *record.Report {
	switch job := dec.Related.Job; {
	case !dec.record.IsReply():
		return nil
	case job == nil:
		return dec.explainMissingTarget("continues", dec.spec.Continues.Name, "asks")
	case job.Continues != nil:
		return dec.explain(textTargetIsReply, "target", job.Name, "job", job.Continues.Name)
	case dec.hasOtherAgent(job):
		return dec.checkSameAgent(job)
	case job.TaskID == "":
		return dec.explainNoOpenTask(job)
	case job.HasTaskEnded():
		return nil
	default:
		return dec.checkSameContext(job)
	}
}

// explainMissingTarget says that a message waits for its target. Without the target it can't be looked up.
func (dec *decision) explainMissingTarget(field, target, event string) *record.Report {
	t := textNotFoundPerhapsSent
	if dec.hasIDFromUID() {
		t = textNotFound
	}
	return dec.explain(t, "field", field, "target", target, "event", event)
}

// explainNoOpenTask says why a job has no task that takes the reply. The reply only waits if the job may still find the
// task that asked, after a restore or a rebuild.
func (dec *decision) explainNoOpenTask(job *record.Summary) *record.Report {
	hasSeenQuestion := dec.record.HasBegun() || dec.findQuestionPosition().TaskID != ""
	switch {
	case !job.Lifecycle.IsFinished() && (len(job.Tasks) == 0 || (job.Record.HasMissedTaskStart() && !hasSeenQuestion)):
		return dec.explain(textNotBound, "target", job.Name)
	case job.Phase == v1alpha1.PhaseCompleted && job.TaskID != "":
		return dec.explain(textTaskEnded, "state", spellState(job.State), "target", job.Name)
	}
	return dec.explain(textTaskGone, "target", job.Name)
}

// findQuestionPosition returns the value of status.delivery.repliesTo. It keeps the position if the job no longer shows
// the question, and is zero if the job has never shown it.
func (dec *decision) findQuestionPosition() v1alpha1.QuestionPosition {
	if job := dec.Related.Job; job != nil {
		if claim := job.FindClaimOf(dec.Delegation.UID); claim != nil {
			return v1alpha1.QuestionPosition{Number: claim.Question, TaskID: job.TaskID}
		}
		if q := dec.findQuestion(); q != nil {
			return v1alpha1.QuestionPosition{Number: q.Number, TaskID: job.TaskID}
		}
	}
	return dec.status.Delivery.RepliesTo
}

// findQuestion returns the question that a reply is for; nil if the job is missing or Done, or doesn't show it.
func (dec *decision) findQuestion() *v1alpha1.Question {
	if job := dec.Related.Job; job != nil && job.Record != nil {
		return record.FindQuestionOf(dec.Delegation, job.Record.Delegation)
	}
	return nil
}

// checkRefined checks that every job of spec.refines has finished, including its retries.
func (dec *decision) checkRefined() *record.Report {
	if len(dec.spec.Refines) == 0 {
		return nil
	}
	for i, ref := range dec.spec.Refines {
		switch target := dec.Related.Refined[i]; {
		case target == nil, target.IsDeleted:
			return dec.explainMissingTarget("refines", ref.Name, "is finished")
		case target.Phase == v1alpha1.PhaseCanceled, target.IsStopped && !target.Lifecycle.IsFinished():
			return dec.explain(textRefinesCanceled, "target", ref.Name)
		case !target.Lifecycle.IsFinished():
			return dec.explain(textNotFinished, "target", ref.Name)
		case target.Continues != nil:
			return dec.explain(textRefinesReply, "target", ref.Name, "job", target.Continues.Name)
		case target.State.Terminal():
		case target.CanRetry:
			return ExplainFailedDependency(target)
		case target.TaskID == "":
			return dec.explain(textNoTask, "target", ref.Name)
		default:
			return dec.explain(textLostTask, "target", ref.Name, "task", target.TaskID)
		}
	}
	for _, target := range dec.Related.Refined {
		if p := dec.checkSameAgent(target); p != nil {
			return p
		}
	}
	return dec.checkSameContext(dec.Related.First())
}

// ExplainFailedDependency returns why a message waits for a job that has failed: a person may still retry that job.
func ExplainFailedDependency(job *record.Summary) *record.Report {
	words := []string{"namespace", job.Namespace, "name", job.Name, "phase", string(job.Phase)}
	return textDependencyFailed.report(append(words, "retry", fill(describeRetryCommand(job.NeedsForce), words))...)
}

// checkSameAgent refuses a target that was sent to another agent. An agent doesn't know the tasks of another agent, and
// must not learn their ids.
func (dec *decision) checkSameAgent(target *record.Summary) *record.Report {
	if !dec.hasOtherAgent(target) {
		return nil
	}
	ref := "name: " + target.Agent.Name
	if target.Agent.Namespace != target.Namespace {
		ref += ", namespace: " + target.Agent.Namespace
	}
	return dec.explain(textOtherAgent, "target", target.Name, "agentRef", ref)
}

// checkSameContext refuses a contextId that differs from the target's, as agents must (A2A 1.0, section 3.4.3).
func (dec *decision) checkSameContext(target *record.Summary) *record.Report {
	given := dec.spec.ContextID
	if given == "" || given == target.ContextID || record.MapContextID(dec.Delegation) == target.ContextID {
		return nil
	}
	return dec.explain(textOtherContext, "target", target.Name, "given", given, "context", target.ContextID)
}
