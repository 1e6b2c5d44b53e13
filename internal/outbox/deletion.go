// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file handles a Delegation that is being deleted. The finalizer holds the object until the operator has asked the
// agent to cancel its task.

// deletionTimeout is how long the finalizer holds a deleted Delegation while the operator waits for the agent.
const deletionTimeout = 5 * time.Minute

// finalizeDeletion returns the step for an unfinished Delegation that is being deleted. It finds and cancels the task,
// if there is one, and then removes the finalizer. After deletionTimeout it removes the finalizer anyway.
func (dec *decision) finalizeDeletion() Step {
	limit := dec.releaseTime()
	isLate := !dec.Now.Before(limit)
	if step := dec.recordOutcome(); step != nil {
		return step
	}
	switch {
	case !slices.Contains(dec.Delegation.Finalizers, v1alpha1.DeliveryFinalizer):
		return Wait{}
	case dec.status.State.Terminal(), dec.status.TaskID == "" && dec.isUnsent():
		return dec.releaseAfterDuplicates()
	case dec.spec.Continues != nil:
		return dec.finalizeReply(limit)
	case dec.spec.DeletionPolicy == v1alpha1.DeletionOrphan:
		// Wait until the attempt has ended. Otherwise a new Delegation with the same messageId and another body could reach
		// the agent first.
		if dec.status.TaskID == "" && dec.Now.Before(dec.attempt.Deadline) && !isLate {
			return Wait{Until: earliest(dec.attempt.Deadline, limit)}
		}
		return dec.releaseAsOrphan("spec.deletionPolicy is Orphan")
	case dec.sharesTaskWithEarlier():
		return dec.releaseAfterDuplicates()
	case isLate:
		return dec.releaseAsOrphan(fmt.Sprintf("the agent couldn't be asked to cancel it within %s", deletionTimeout))
	case dec.status.TaskID != "":
		return dec.cancelTaskOfDeleted(limit)
	case dec.status.Phase == v1alpha1.PhaseUnknown:
		return dec.releaseAsOrphan("its outcome isn't known")
	}
	return limitWait(dec.recoverOpenAttempt(), limit)
}

// releaseTime is when a deletion stops waiting for the agent; zero if the Delegation isn't being deleted. The time
// counts from when this process first saw the deletion, so that an outage of the operator doesn't use it up.
func (dec *decision) releaseTime() time.Time {
	if dec.Delegation.DeletionTimestamp == nil {
		return time.Time{}
	}
	return latest(dec.Delegation.DeletionTimestamp.Time, dec.DeletionSeen).Add(deletionTimeout)
}

// finalizeReply keeps the finalizer of a deleted reply until its outcome is known. The reply's claim ends with the
// object, and then another reply could go to the same question. It cancels nothing, since the task belongs to the job.
func (dec *decision) finalizeReply(limit time.Time) Step {
	switch {
	case !dec.Now.Before(limit):
		return dec.releaseAsOrphan(fmt.Sprintf("its outcome wasn't found out within %s", deletionTimeout))
	case dec.status.Phase == v1alpha1.PhaseUnknown:
		return dec.releaseAsOrphan("its outcome isn't known")
	}
	return limitWait(dec.recoverOpenAttempt(), limit)
}

// sharesTaskWithEarlier reports whether another Delegation has the same task and was sent first. Some agents add a
// message to the task that is running in its context. Only the deletion of that first Delegation cancels the task.
func (dec *decision) sharesTaskWithEarlier() bool {
	return slices.ContainsFunc(dec.Related.SameTask, func(other *v1alpha1.Delegation) bool {
		isOtherOlder := !firstAttemptTime(dec.Delegation).Before(firstAttemptTime(other))
		return isOtherOlder && other.DeletionTimestamp == nil && !StaysFinished(other)
	})
}

// firstAttemptTime is when the first attempt was written to the journal. Without a journal it is the creation time of
// d.
func firstAttemptTime(d *v1alpha1.Delegation) time.Time {
	if journal, _ := ReadJournal(d); journal.Attempt != nil {
		return journal.Attempt.First
	}
	return d.CreationTimestamp.Time
}

// cancelTaskOfDeleted asks the agent to cancel the task of a deleted Delegation, and repeats the request until the
// agent responds.
func (dec *decision) cancelTaskOfDeleted(limit time.Time) Step {
	call := Call{Operation: CancelTask, TaskID: dec.status.TaskID, Until: limit}
	r, p := dec.Calls[call.Key()], dec.Agent.Problem
	switch {
	case p != nil && p.Transient:
		return Wait{Until: limit}
	case p != nil:
		p = &Problem{Reason: p.Reason, Message: "the task can't be canceled: " + p.Message}
		return dec.reportTask(p, Wait{Until: limit})
	case r == nil:
		return call
	case r.Outcome == wire.Absent && dec.hasTaskElsewhere():
		return dec.releaseAsOrphan("the RemoteAgent names another endpoint now")
	case r.isDefiniteResponse():
		return dec.releaseAfterDuplicates()
	case !dec.Now.Before(nextCancelTime(r)):
		return call
	case r.IsErrorResponse():
		return dec.reportTask(dec.explainFailedCancel(r), Wait{Until: earliest(nextCancelTime(r), limit)})
	}
	p = dec.explain(textCantCancel, "task", dec.status.TaskID, "code", r.Code, "until", limit.UTC().Format(time.RFC3339))
	return dec.reportTask(dec.explainFailedCall(r, p), Wait{Until: earliest(nextCancelTime(r), limit)})
}

// releaseAfterDuplicates removes the finalizer, unless a request to cancel a duplicate task still has to be repeated.
func (dec *decision) releaseAfterDuplicates() Step {
	if dec.nextDuplicateCancel().IsZero() {
		return Release{}
	}
	return Wait{Until: earliest(dec.nextDuplicateCancel(), dec.releaseTime())}
}

// releaseAsOrphan removes the finalizer although the message or its task may still be at the agent. A warning Event
// names them.
func (dec *decision) releaseAsOrphan(why string) Step {
	what := "message " + dec.envelope.MessageID
	if dec.status.TaskID != "" {
		what = fmt.Sprintf("task %s of message %s", dec.status.TaskID, dec.envelope.MessageID)
	}
	return Release{Event: &Event{IsWarning: true, Reason: "Orphaned", Message: what + " may live on at the agent: " + why}}
}
