// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps a message from using the ids of another Delegation or of another namespace. record/ids.go says how
// the ids are made.

const (
	// tieBreakWait is how long two Delegations with the same messageId and the same creation second wait before they
	// send. In that time each of them can see the other in the cache.
	tieBreakWait = 2 * time.Second
	// handoverWait is how long a new Delegation waits for the deletion of one that has its messageId and the
	// deletionPolicy Orphan. If a manifest is renamed, a GitOps tool may create the new object before it deletes the old.
	handoverWait = 20 * time.Second
)

// requireOwnIDs rejects a message whose messageId or contextId belongs to somebody else.
func (dec *decision) requireOwnIDs() Step {
	if end := dec.Delegation.CreationTimestamp.Add(handoverWait); dec.Now.Before(end) && dec.mayTakeOver() {
		return Wait{Until: end}
	}
	if p := firstProblem(dec.checkNamespace, dec.checkMessageID); p != nil {
		return dec.holdOrEnd(p)
	}
	if end := dec.findTieBreakEnd(); dec.Now.Before(end) {
		return Wait{Until: end}
	}
	return dec.holdOrEnd(dec.checkContextID())
}

// mayTakeOver reports whether the messageId belongs to a Delegation of the namespace whose deletion leaves its task.
func (dec *decision) mayTakeOver() bool {
	return slices.ContainsFunc(dec.listMessageIDRivals(), func(other *record.Summary) bool {
		return other.Namespace == dec.Delegation.Namespace && other.DeletionPolicy == v1alpha1.DeletionOrphan
	})
}

// checkMessageID refuses a messageId that another Delegation to the same endpoint uses.
func (dec *decision) checkMessageID() *record.Report {
	for _, other := range dec.listMessageIDRivals() {
		// If a job has ended without a task, another Delegation of the namespace may have taken its messageId. A retry
		// of the job is then refused.
		switch isSameNamespace := other.Namespace == dec.Delegation.Namespace; {
		case isSameNamespace && (dec.mustYieldTo(other) || dec.retry.Number > 0):
			return dec.explain(textMessageIDInUse, "holder", other.Name, "id", dec.envelope.MessageID)
		case dec.mustYieldTo(other):
			return dec.explain(textMessageIDInUseElsewhere, "id", dec.envelope.MessageID)
		}
	}
	return nil
}

// listMessageIDRivals returns the other Delegations that use the messageId, or want to.
func (dec *decision) listMessageIDRivals() []*record.Summary {
	if dec.retry.EarlierTasks > 0 { // a job that has had a task owns the ids of its retries
		return nil
	}
	return dec.listRivals(dec.Related.SameMessage, dec.envelope.MessageID)
}

// listRivals leaves out the Delegations that have never delivered a message with an id, and never will.
func (dec *decision) listRivals(others []*record.Summary, id string) []*record.Summary {
	d := dec.Delegation
	return slices.DeleteFunc(slices.Clone(others), func(other *record.Summary) bool {
		hasOwnPrefix := other.Namespace != d.Namespace && strings.HasPrefix(id, d.Namespace+"/") // the other can't send it
		return other.UID == d.UID || hasOwnPrefix || other.IDUse == record.IDUnused
	})
}

// findTieBreakEnd returns how long to wait for a possible attempt of other unsent Delegations with the same messageId;
// zero if they are younger and have to yield. Two Delegations of the same second may not have seen each other yet. An
// older Delegation of another namespace gets twice as long, so that it sends first.
func (dec *decision) findTieBreakEnd() (end time.Time) {
	for _, other := range dec.listMessageIDRivals() {
		switch own := dec.record.Summarize(); {
		case other.IsOlderThan(own):
			return own.Created.Add(2 * tieBreakWait)
		case other.Created.Equal(own.Created):
			end = own.Created.Add(tieBreakWait)
		}
	}
	return end
}

// checkContextID refuses a contextId of another namespace. Namespaces that share the operator's identity at the agent
// must not reach each other's tasks with a copied id.
func (dec *decision) checkContextID() *record.Report {
	if slices.ContainsFunc(dec.listRivals(dec.Related.SameContext, dec.envelope.ContextID), dec.mustYieldTo) {
		return dec.explain(textContextIDInUse, "id", dec.envelope.ContextID)
	}
	return nil
}

// mustYieldTo reports whether another Delegation with the same id has priority. The other has priority whenever the
// agent may have its message.
// Within a namespace it is also enough that the other was attempted, is older, or has the id as its UID.
// Across namespaces these rules would let a stranger block any id without ever reaching the agent.
func (dec *decision) mustYieldTo(other *record.Summary) bool {
	switch {
	case other.IDUse == record.IDDelivered:
		return true
	case other.Namespace != dec.Delegation.Namespace:
		return false
	}
	return other.IDUse == record.IDAttempted || other.HasIDFromUID ||
		(other.IsOlderThan(dec.record.Summarize()) && !dec.hasIDFromUID())
}

func (dec *decision) hasIDFromUID() bool { return record.HasIDFromUID(dec.Delegation) }

// isShared reports whether Delegations of several namespaces use the agent.
func (dec *decision) isShared() bool {
	return dec.Agent.IsShared || dec.Delegation.UsesCrossNamespaceAgent()
}

// checkNamespace returns why the message, or its journal, may reach beyond the namespace. The journal isn't trusted
// here, because without the admission policies users can write it.
func (dec *decision) checkNamespace() *record.Report {
	isJournalled := dec.attempt != nil
	switch {
	case isJournalled && dec.namesForeignTask():
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	case (dec.isShared() || !isJournalled) &&
		!record.MayUseContextID(dec.Delegation, dec.envelope.ContextID) && !dec.usesTargetContext():
		return dec.explain(textContextIDOfOthers, "id", dec.envelope.ContextID)
	case !dec.isShared():
		return nil
	case isJournalled && dec.hasOtherAgent(dec.Related.Job),
		isJournalled && slices.ContainsFunc(dec.Related.Refined, dec.hasOtherAgent):
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	case !record.MayUseMessageID(dec.Delegation, dec.envelope.MessageID):
		return dec.explain(textMessageIDOfOthers, "id", dec.envelope.MessageID)
	case isJournalled && !dec.namesTargetTasks():
		return dec.explain(textJournalUnconfirmed)
	}
	return nil
}

// distrustCrossNamespaceIDs stops all calls for an attempted message that fails checkNamespace. It also keeps its ids out of
// the status, which the checks of other messages trust. Only the ids that this process has sent itself remain.
func (dec *decision) distrustCrossNamespaceIDs() {
	if dec.attempt == nil || dec.status.TaskID != "" {
		return
	}
	p := dec.checkNamespace()
	if p == nil {
		return
	}
	if p.Phase.Finished() { // a message that may have been sent isn't rejected
		p = dec.explain(textJournalForeign)
	}
	dec.Agent.Problem, dec.crossNamespaceIDs = p, true
	dec.envelope.TaskID, dec.envelope.ContextID, dec.envelope.References = "", "", nil
	if sent := dec.Calls[CallKey{Operation: wire.SendMessage}]; sent != nil && sent.Attempt.Context != nil {
		dec.envelope.TaskID, dec.envelope.ContextID = sent.Attempt.Task, *sent.Attempt.Context
	}
}

// hasOtherAgent reports whether a target was sent to another agent. The ids of such a target can't be trusted, since a
// tenant's own agent can give its tasks any ids.
func (dec *decision) hasOtherAgent(target *record.Summary) bool {
	return target != nil && target.Agent != dec.Delegation.AgentKey()
}

// usesTargetContext reports whether the message's context is that of the Delegation that it continues or refines.
// Before the first attempt checkTargets compares them.
func (dec *decision) usesTargetContext() bool {
	if dec.attempt == nil {
		return dec.record.HasTargets()
	}
	target := dec.Related.First()
	return isJob(target) && target.ContextID == dec.envelope.ContextID
}

// namesForeignTask reports whether the journal names a task that spec.continues doesn't lead to. The operator never
// writes such a journal. It would let somebody reply to a question who may write Delegations but not replies.
func (dec *decision) namesForeignTask() bool {
	task, job := dec.envelope.TaskID, dec.Related.Job
	return task != "" && (!dec.record.IsReply() || (job != nil && !isTaskOf(task, job)))
}

// namesTargetTasks reports whether the tasks in the journal are those of the Delegations that the spec names.
func (dec *decision) namesTargetTasks() bool {
	return (dec.envelope.TaskID == "" || isTaskOf(dec.envelope.TaskID, dec.Related.Job)) &&
		(len(dec.envelope.References) == 0 || slices.EqualFunc(dec.envelope.References, dec.Related.Refined, isTaskOf))
}

// isTaskOf reports whether a task is the latest or an earlier task of a job.
func isTaskOf(task string, job *record.Summary) bool {
	return isJob(job) && slices.Contains(job.Tasks, task)
}

func isJob(d *record.Summary) bool { return d != nil && d.Continues == nil }
