// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file prevents a message from using the ids of another Delegation or another namespace. See package record for
// how the ids are generated.

const (
	// tieBreakWait is how long two Delegations with the same messageId wait before sending if they were created in the
	// same second. It gives each of them time to see the other in the cache.
	tieBreakWait = 2 * time.Second

	// handoverWait is how long a new Delegation waits for the deletion of one with the same messageId. When a manifest
	// is renamed, a GitOps tool may create the new object before the old one is gone.
	handoverWait = 20 * time.Second
)

// requireOwnIDs rejects a message whose messageId or contextId belongs to someone else.
func (dec *decision) requireOwnIDs() Step {
	if step := dec.planHandover(); step != nil {
		return step
	}

	if problem := firstProblem(dec.checkNamespace, dec.checkMessageID); problem != nil {
		return dec.planHoldOrEnd(problem)
	}

	tieBreakEnd := dec.tieBreakEnd()
	if dec.Now.Before(tieBreakEnd) {
		return Wait{Until: tieBreakEnd}
	}

	return dec.planHoldOrEnd(dec.checkContextID())
}

// planHandover waits for the holder of the messageId to disappear: for handoverWait until its deletion begins, and then
// until it has left its receipt. It returns nil if there is nothing to wait for.
func (dec *decision) planHandover() Step {
	end := dec.Delegation.CreationTimestamp.Add(handoverWait)

	holder := dec.holderWithReceipt()
	if holder == nil || dec.spec.Cancel {
		if dec.Now.Before(end) && slices.ContainsFunc(dec.messageIDRivals(), dec.isAboutToLeave) {
			return Wait{Until: end}
		}
		return nil
	}

	if holder.Deleted && holder.HasFinalizer {
		end = dec.Now.Add(handoverWait) // no event announces the end of the deletion
	}
	if dec.hasPassed(end) {
		return nil
	}

	return dec.planHold(dec.explain(textHandover, "holder", holder.Name), Wait{Until: end})
}

// holderWithReceipt returns a holder of the messageId whose receipt this job would find, or nil. Outwaiting any other
// holder that has sent the message could repeat its work.
func (dec *decision) holderWithReceipt() *record.Summary {
	for _, other := range dec.messageIDRivals() {
		if other.LeavesReceipt && dec.hasSameAgentRef(other) && NeedsReceipt(dec.Delegation) {
			return other
		}
	}
	return nil
}

// isAboutToLeave reports whether a holder of the messageId, such as an unsent job, shows the signs of a rename.
func (dec *decision) isAboutToLeave(other *record.Summary) bool {
	return dec.hasSameAgentRef(other) && (other.Deleted || other.DeletionPolicy == v1alpha1.DeletionOrphan)
}

// hasSameAgentRef reports whether another Delegation has the same namespace and RemoteAgent.
func (dec *decision) hasSameAgentRef(other *record.Summary) bool {
	return other.Namespace == dec.Delegation.Namespace && !dec.hasOtherAgent(other)
}

// checkMessageID rejects a messageId that another Delegation uses at the same endpoint.
func (dec *decision) checkMessageID() *record.Report {
	// If a job ended without a task, another Delegation in the namespace may have taken its messageId since. A retry of
	// the job therefore always yields.
	isRetry := dec.retry.Number > 0

	for _, other := range dec.messageIDRivals() {
		sameNamespace := other.Namespace == dec.Delegation.Namespace
		mustYield := dec.mustYieldTo(other)

		if sameNamespace && (mustYield || isRetry) {
			return dec.explainMessageIDInUse(other)
		}
		if mustYield {
			return dec.explain(textMessageIDInUseElsewhere, "id", dec.envelope.MessageID)
		}
	}

	return nil
}

// explainMessageIDInUse advises recreating the Delegation only if that doesn't repeat the holder's work.
func (dec *decision) explainMessageIDInUse(holder *record.Summary) *record.Report {
	sentWithoutReceipt := isJob(holder) && holder.IDUse == record.IDDelivered && !holder.LeavesReceipt

	template := textMessageIDInUse
	if sentWithoutReceipt || dec.hasOtherAgent(holder) {
		template = textHolderLeavesNoReceipt
	}
	return dec.explain(template, "holder", holder.Name, "id", dec.envelope.MessageID)
}

// checkContextID rejects a contextId that another namespace uses. Namespaces that share the operator's identity at the
// agent must not be able to reach each other's tasks by copying an id.
func (dec *decision) checkContextID() *record.Report {
	rivals := dec.rivals(dec.Related.SameContext, dec.envelope.ContextID)
	if slices.ContainsFunc(rivals, dec.mustYieldTo) {
		return dec.explain(textContextIDInUse, "id", dec.envelope.ContextID)
	}
	return nil
}

// messageIDRivals returns the other Delegations that use the messageId, or intend to.
func (dec *decision) messageIDRivals() []*record.Summary {
	// A job that has had a task owns the ids of its retries.
	if dec.retry.EarlierTasks > 0 {
		return nil
	}
	return slices.DeleteFunc(dec.rivals(dec.Related.SameMessage, dec.envelope.MessageID), dec.hasHandedOver)
}

// hasHandedOver reports whether a deleted job has left its receipt, and only other controllers' finalizers keep it.
func (dec *decision) hasHandedOver(other *record.Summary) bool {
	finalized := other.Deleted && !other.HasFinalizer
	return finalized && dec.hasSameAgentRef(other) && dec.Related.Receipt != nil
}

// rivals returns the candidates that have delivered a message with the given id, or still might.
func (dec *decision) rivals(candidates []*record.Summary, id string) []*record.Summary {
	own := dec.Delegation

	return slices.DeleteFunc(slices.Clone(candidates), func(other *record.Summary) bool {
		if other.UID == own.UID || other.IDUse == record.IDUnused {
			return true
		}

		// No other namespace can send an id that has this namespace as its prefix.
		return other.Namespace != own.Namespace && strings.HasPrefix(id, own.Namespace+"/")
	})
}

// tieBreakEnd returns until when to wait for an attempt by another unsent Delegation with the same messageId. It
// returns zero if all rivals are newer, and therefore have to yield.
func (dec *decision) tieBreakEnd() time.Time {
	var end time.Time
	for _, other := range dec.messageIDRivals() {
		own := dec.record.Summarize()

		// Wait twice as long for an older rival in another namespace, so that it sends first.
		if other.IsOlderThan(own) {
			return own.Created.Add(2 * tieBreakWait)
		}

		// Two Delegations from the same second may not have seen each other yet.
		if other.Created.Equal(own.Created) {
			end = own.Created.Add(tieBreakWait)
		}
	}

	return end
}

// mustYieldTo reports whether another Delegation with the same id has priority. It always does if the agent may have
// its message.
func (dec *decision) mustYieldTo(other *record.Summary) bool {
	if other.IDUse == record.IDDelivered {
		return true
	}

	// Across namespaces, the remaining rules would let a tenant block any id without ever reaching the agent.
	if other.Namespace != dec.Delegation.Namespace {
		return false
	}

	if other.IDUse == record.IDAttempted || other.HasIDFromUID {
		return true
	}
	return other.IsOlderThan(dec.record.Summarize()) && !dec.hasIDFromUID()
}

func (dec *decision) hasIDFromUID() bool {
	return record.HasIDFromUID(dec.Delegation)
}

// isShared reports whether the agent is used from more than one namespace.
func (dec *decision) isShared() bool {
	return dec.Agent.Shared || dec.Delegation.UsesCrossNamespaceAgent()
}

// checkNamespace returns a problem if the message or its journal may reach into another namespace. It doesn't trust the
// journal, because users can edit it in a cluster without the admission policies.
func (dec *decision) checkNamespace() *record.Report {
	journaled := dec.attempt != nil
	shared := dec.isShared()

	if journaled && dec.namesUnrelatedTask() {
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	}
	if (shared || !journaled) && !dec.mayUseContext() {
		return dec.explain(textContextIDOfOthers, "id", dec.envelope.ContextID)
	}

	if !shared {
		return nil
	}

	if journaled && dec.hasTargetAtOtherAgent() {
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	}
	if !record.MayUseMessageID(dec.Delegation, dec.envelope.MessageID) {
		return dec.explain(textMessageIDOfOthers, "id", dec.envelope.MessageID)
	}
	if journaled && !dec.namesTargetTasks() {
		return dec.explain(textJournalUnconfirmed)
	}

	return nil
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
		problem = dec.explain(textJournalCrossNamespace)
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

func (dec *decision) hasTargetAtOtherAgent() bool {
	return dec.hasOtherAgent(dec.Related.Job) || slices.ContainsFunc(dec.Related.Refined, dec.hasOtherAgent)
}

// hasOtherAgent reports whether a target was sent to a different agent. The ids of such a target can't be trusted,
// because a tenant's own agent can assign arbitrary ids to its tasks.
func (dec *decision) hasOtherAgent(target *record.Summary) bool {
	return target != nil && target.Agent != dec.Delegation.AgentKey()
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

// namesTargetTasks reports whether all tasks in the journal belong to the targets in the spec.
func (dec *decision) namesTargetTasks() bool {
	if dec.envelope.TaskID != "" && !isTaskOf(dec.envelope.TaskID, dec.Related.Job) {
		return false
	}

	references := dec.envelope.References
	return len(references) == 0 || slices.EqualFunc(references, dec.Related.Refined, isTaskOf)
}

// isTaskOf reports whether the task is the job's current task or one of its earlier ones.
func isTaskOf(taskID string, job *record.Summary) bool {
	return isJob(job) && slices.Contains(job.Tasks, taskID)
}

func isJob(summary *record.Summary) bool {
	return summary != nil && summary.Continues == nil
}
