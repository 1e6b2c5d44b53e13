// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file handles a Delegation that is being deleted. The finalizer holds the object until the operator has asked the
// agent to cancel its task.

// deletionTimeout is how long the finalizer holds a deleted Delegation while the operator waits for the agent.
const deletionTimeout = 5 * time.Minute

// planDeletion returns the step for an unfinished Delegation that is being deleted.
func (dec *decision) planDeletion() Step {
	switch step := dec.planFailedAttempt(); {
	case step != nil:
		return step
	case !dec.record.HasFinalizer():
		return Wait{}
	case dec.record.Delivery == record.Fresh, dec.record.Delivery == record.NotAccepted, dec.status.State.Terminal():
		return dec.releaseAfterDuplicates()
	}
	return dec.kind.finalizeSent()
}

// finalizeSent finds and cancels the task of a deleted job, and then removes the finalizer. After deletionTimeout it
// removes the finalizer anyway.
func (dec jobDecision) finalizeSent() Step {
	limit, hasTask := dec.releaseTime(), dec.record.Delivery == record.Accepted
	switch why := dec.explainKeptTask(); {
	case why != "":
		// Wait until the attempt has ended. Otherwise a new Delegation with the same messageId and another body could reach
		// the agent first.
		if !hasTask && dec.Now.Before(earliest(dec.attempt.Deadline, limit)) {
			return Wait{Until: earliest(dec.attempt.Deadline, limit)}
		}
		return dec.releaseAsOrphan(why)
	case dec.sharesTaskWithEarlier():
		return dec.releaseAfterDuplicates()
	case dec.hasPassed(limit):
		return dec.releaseAsOrphan(fmt.Sprintf("the agent couldn't be asked to cancel it within %s", deletionTimeout))
	case hasTask:
		return dec.cancelTaskOfDeleted(limit)
	}
	return dec.recoverBeforeRelease()
}

// explainKeptTask says why the deletion of a job leaves its task running; empty if it cancels the task. A renamed
// manifest has the same messageId, and nobody wants to stop its work.
func (dec jobDecision) explainKeptTask() string {
	if dec.spec.DeletionPolicy == v1alpha1.DeletionOrphan {
		return "spec.deletionPolicy is Orphan"
	}
	for _, other := range dec.Related.SameMessage {
		if other.Namespace == dec.Delegation.Namespace && !other.IsStopped {
			return "Delegation " + other.Name + " has the same messageId"
		}
	}
	return ""
}

// finalizeSent keeps the finalizer of a deleted reply until its outcome is known. The reply's claim ends with the
// object, and then another reply could go to the same question. It cancels nothing, since the task belongs to the job.
func (dec replyDecision) finalizeSent() Step {
	if dec.hasPassed(dec.releaseTime()) {
		return dec.releaseAsOrphan(fmt.Sprintf("its outcome wasn't found out within %s", deletionTimeout))
	}
	return dec.recoverBeforeRelease()
}

// recoverBeforeRelease finds out the outcome of a deleted Delegation's open attempt, if that is possible.
func (dec *decision) recoverBeforeRelease() Step {
	if dec.status.Phase == v1alpha1.PhaseUnknown {
		return dec.releaseAsOrphan("its outcome isn't known")
	}
	return limitWait(dec.planRecovery(), dec.releaseTime())
}

// releaseTime is when a deletion stops waiting for the agent; zero if the Delegation isn't being deleted. The time
// counts from when this process first saw the deletion, so that an outage of the operator doesn't use it up.
func (dec *decision) releaseTime() time.Time {
	if dec.Delegation.DeletionTimestamp == nil {
		return time.Time{}
	}
	return latest(dec.Delegation.DeletionTimestamp.Time, dec.DeletionSeen).Add(deletionTimeout)
}

// sharesTaskWithEarlier reports whether another Delegation has the same task and was sent first. Some agents add a
// message to the task that is running in its context. Only the deletion of that first Delegation cancels the task.
func (dec jobDecision) sharesTaskWithEarlier() bool {
	return slices.ContainsFunc(dec.Related.SameTask, func(other *record.Summary) bool {
		return !other.Lifecycle.IsFinished() && !other.IsDeleted &&
			!dec.record.FirstAttemptTime().Before(other.Record.FirstAttemptTime())
	})
}

// cancelTaskOfDeleted asks the agent to cancel the task of a deleted Delegation, and repeats the request until the
// agent responds.
func (dec jobDecision) cancelTaskOfDeleted(limit time.Time) Step {
	switch p := dec.Agent.Problem; {
	case p != nil && p.IsTransient:
		return Wait{Until: limit}
	case p != nil:
		p = &record.Report{Reason: p.Reason, Message: "the task can't be canceled: " + p.Message}
		return dec.reportTask(p, Wait{Until: limit})
	}
	call := Call{Operation: wire.CancelTask, TaskID: dec.status.TaskID, Until: limit}
	r, step := dec.planCall(call, func(r *CallResult) time.Time {
		if r.isDefiniteResponse() {
			return time.Time{}
		}
		return nextCancelTime(r)
	})
	switch {
	case step != nil:
		return step
	case r.Outcome == wire.Absent && dec.hasTaskElsewhere():
		return dec.releaseAsOrphan("the RemoteAgent names another endpoint now")
	case r.isDefiniteResponse():
		return dec.releaseAfterDuplicates()
	case r.IsErrorResponse():
		return dec.reportTask(dec.explainFailedCancel(r.CallResult), r.untilNext)
	}
	p := dec.explain(textCantCancel, "task", dec.status.TaskID, "code", r.Code, "until", limit.UTC().Format(time.RFC3339))
	return dec.reportTask(dec.explainFailedCall(r.CallResult, p), r.untilNext)
}

// releaseAfterDuplicates removes the finalizer, unless a request to cancel a duplicate task still has to be repeated.
func (dec *decision) releaseAfterDuplicates() Step {
	if dec.nextDuplicateCancel().IsZero() {
		return RemoveFinalizer{}
	}
	return Wait{Until: earliest(dec.nextDuplicateCancel(), dec.releaseTime())}
}

// releaseAsOrphan removes the finalizer although the message or its task may still be at the agent. A warning Event
// names them.
func (dec *decision) releaseAsOrphan(why string) Step {
	return releaseAsOrphan(dec.envelope.MessageID, dec.status.TaskID, why)
}

func releaseAsOrphan(messageID, taskID, why string) Step {
	what := "message " + messageID
	if taskID != "" {
		what = fmt.Sprintf("task %s of message %s", taskID, messageID)
	}
	message := what + " may live on at the agent: " + why
	return RemoveFinalizer{Event: &record.Event{IsWarning: true, Reason: "Orphaned", Message: message}}
}
