// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps a message from reaching the tasks and contexts of another namespace.

// checkNamespace returns a problem if the message or its journal may reach into another namespace. It doesn't trust the
// journal, because users can edit it in a cluster without the admission policies.
func (dec *decision) checkNamespace() *record.Report {
	journaled := dec.attempt != nil
	shared := dec.isShared()

	if journaled && dec.namesUnrelatedTask() {
		return dec.explain(text.JournalForged, "task", dec.envelope.TaskID)
	}
	if (shared || !journaled) && !dec.mayUseContext() {
		return dec.explain(text.ContextIDOfOthers, "id", dec.envelope.ContextID)
	}

	if !shared {
		return nil
	}

	if journaled && dec.hasTargetAtOtherAgent() {
		return dec.explain(text.JournalForged, "task", dec.envelope.TaskID)
	}
	if !record.MayUseMessageID(dec.Delegation, dec.envelope.MessageID) {
		return dec.explain(text.MessageIDOfOthers, "id", dec.envelope.MessageID)
	}
	if journaled && !dec.namesTargetTasks() {
		return dec.explain(text.JournalUnconfirmed)
	}

	return nil
}

// distrustUnconfirmedReferences handles an attempted refinement whose journal fails checkNamespace after a job that it
// refines has been deleted. Nothing can confirm the ids that the message took from that job, so they must not reach the
// agent again. A lookup needs only the message's own id, so the task can still be found, and canceled.
func (dec *decision) distrustUnconfirmedReferences() {
	if dec.attempt == nil || dec.status.TaskID != "" || dec.checkNamespace() == nil {
		return
	}

	i := slices.IndexFunc(dec.Related.Refined, dec.isGoneSinceFirstAttempt)
	if i < 0 {
		return
	}

	dec.lostTarget = dec.spec.Refines[i].Name
	dec.envelope.References = nil
	if !record.MayUseContextID(dec.Delegation, dec.envelope.ContextID) {
		dec.envelope.ContextID = ""
	}
}

// isGoneSinceFirstAttempt reports whether a target is missing, or another object has taken its name.
func (dec *decision) isGoneSinceFirstAttempt(target *record.Summary) bool {
	return target == nil || target.Created.After(dec.attempt.First)
}

// checkReferences returns a problem if the message can't be sent again, because its references are unconfirmed.
func (dec *decision) checkReferences() *record.Report {
	if dec.lostTarget == "" {
		return nil
	}
	return dec.explain(text.RefinedJobGone, "target", dec.lostTarget)
}

// distrustCrossNamespaceIDs stops all calls for an attempted message that fails checkNamespace. It also keeps the
// message's ids out of the status, which the checks for other messages trust.
func (dec *decision) distrustCrossNamespaceIDs() {
	if dec.attempt == nil || dec.status.TaskID != "" {
		return
	}

	problem := dec.checkNamespace()
	if problem == nil {
		return
	}
	if problem.Phase.Finished() {
		// A message that may have been sent can't be rejected.
		problem = dec.explain(text.JournalCrossNamespace)
	}

	dec.Agent.Problem = problem
	dec.crossNamespaceIDs = true
	dec.envelope.TaskID = ""
	dec.envelope.ContextID = ""
	dec.envelope.References = nil

	// The ids that this process has sent itself can still be trusted.
	sent := dec.Calls.lastSend()
	if sent != nil && sent.Attempt.Context != nil {
		dec.envelope.TaskID = sent.Attempt.Task
		dec.envelope.ContextID = *sent.Attempt.Context
	}
}

// isShared reports whether the agent is used from more than one namespace.
func (dec *decision) isShared() bool {
	return dec.Agent.Shared || dec.Delegation.UsesCrossNamespaceAgent()
}

// namesUnrelatedTask reports whether the journal names a task that spec.continues doesn't lead to. The operator never
// produces such a journal. It would let a user who may create jobs, but not replies, answer a question.
func (dec *decision) namesUnrelatedTask() bool {
	if dec.envelope.TaskID == "" {
		return false
	}
	if !dec.record.IsReply() {
		return true
	}

	job := dec.Related.Job
	return job != nil && !isTaskOf(dec.envelope.TaskID, job)
}

// mayUseContext reports whether the message's context is allowed in its namespace, or is that of its target.
func (dec *decision) mayUseContext() bool {
	if record.MayUseContextID(dec.Delegation, dec.envelope.ContextID) {
		return true
	}

	// Before the first attempt, comparing the contexts is left to checkTargets.
	if dec.attempt == nil {
		return dec.record.HasTargets()
	}

	target := dec.Related.First()
	return isJob(target) && target.ContextID == dec.envelope.ContextID
}

func (dec *decision) hasTargetAtOtherAgent() bool {
	return dec.hasOtherAgent(dec.Related.Job) || slices.ContainsFunc(dec.Related.Refined, dec.hasOtherAgent)
}

// namesTargetTasks reports whether all tasks in the journal belong to the targets in the spec.
func (dec *decision) namesTargetTasks() bool {
	if dec.envelope.TaskID != "" && !isTaskOf(dec.envelope.TaskID, dec.Related.Job) {
		return false
	}

	for _, taskID := range dec.envelope.References {
		ownsTask := func(job *record.Summary) bool { return isTaskOf(taskID, job) }
		if !slices.ContainsFunc(dec.Related.Refined, ownsTask) {
			return false
		}
	}

	return true
}
