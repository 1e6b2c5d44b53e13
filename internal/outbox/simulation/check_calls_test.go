// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"reflect"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks run when a replica decides on a step, or calls the agent.

// checkBodyIsUnused checks that a decision which hasn't asked for the message doesn't depend on it. That takes two more decisions, so
// only every fourth schedule does it.
func (s *sim) checkBodyIsUnused(state outbox.State, body outbox.Body) {
	if !state.Body.NotBuilt || state.Delegation.Status.TaskID != "" || s.seed%4 != 1 {
		return
	}

	withoutBody := outbox.Next(state)
	state.Body = body
	withBody := outbox.Next(state)

	if !reflect.DeepEqual(withBody, withoutBody) {
		s.violate(promiseOneBody, "without the message the step is %s, and with it %s", formatStep(withoutBody), formatStep(withBody))
	}
}

// checkCall is P6: there is no call for a finished Delegation.
func (s *sim) checkCall(replica *fakeReplica, id int, decidedOn *v1alpha1.Delegation, operation wire.Operation) {
	name := s.server.nameOf(id)
	if s.tracing {
		s.trace(replica.name, name, "calls %s", operation)
	}

	if s.quiet && decidedOn.Status.Phase.Finished() {
		s.violate(promiseQuiet, "%s calls %s for %s, which is %s", replica.name, operation, name, decidedOn.Status.Phase)
	}
}

// checkCaller checks that a reply never cancels the task, and asks about it only until the agent has accepted the reply.
func (s *sim) checkCaller(d *v1alpha1.Delegation, call outbox.Call) {
	isOnlyForJobs := call.Operation == wire.CancelTask || d.Status.Delivery.State == v1alpha1.DeliveryAccepted
	if isReply(d) && isOnlyForJobs {
		s.violate(promiseOnePoller, "reply %s calls %s; it is %s", d.Name, call.Operation, formatStatus(d))
	}
}

// checkSend runs right before the first byte of an attempt is sent.
func (s *sim) checkSend(attempt *sendAttempt) {
	d := s.server.objects[attempt.id].lastKnown()
	s.trace(attempt.replica.name, d.Name, "sends %s, attempt %d", attempt.message.id, attempt.Number)

	s.checkCall(attempt.replica, attempt.id, attempt.decidedOn, wire.SendMessage)
	s.checkJournaled(attempt, d)
	s.checkRejectionIsWithheld(attempt, d)
	s.checkBodyCount(attempt)
	s.checkSendsInDoubt(attempt)
	s.checkWindow(attempt)
	s.checkDeliveryDeadline(attempt, d)
	s.checkRetryCount(attempt)
	s.checkNewID(attempt, d)
	s.checkIDIsUsable(attempt, d)
}

func (s *sim) checkJournaled(attempt *sendAttempt, d *v1alpha1.Delegation) {
	hasAttempt := func(version *v1alpha1.Delegation) bool {
		return version.Annotations[v1alpha1.JournalAnnotation] == attempt.journal
	}
	if !s.server.objects[attempt.id].hasVersion(hasAttempt) {
		s.violate(promiseJournalFirst, "attempt %d of %s is sent and isn't in the journal", attempt.Number, d.Name)
	}
}

// checkDeliveryDeadline checks that no attempt begins after spec.deliveryDeadline, unless a user has asked for a resend.
func (s *sim) checkDeliveryDeadline(attempt *sendAttempt, d *v1alpha1.Delegation) {
	status := &attempt.decidedOn.Status
	if status.Delivery.Internal.DeadlinePaused {
		return // this attempt ends the wait
	}
	if s.countConsents(consentResend, attempt.message.id) > 0 {
		return
	}

	retry := s.retryOf(attempt.id, attempt.call.Retry.Number)
	began := latest(earliest(retry.started, attempt.First), awaitedStart(attempt.decidedOn, attempt.First))
	deadline := deadlineStart(began, status).Add(d.Spec.DeliveryDeadline.Duration)
	lateBy := attempt.decidedAt.Sub(deadline)
	if lateBy >= 0 {
		s.violate(promiseInTime, "attempt %d of %s begins %s after the deliveryDeadline", attempt.Number, d.Name, lateBy)
	}
}

// checkNewID checks at the agents that the task before a retry has ended, or was lost and written off.
func (s *sim) checkNewID(attempt *sendAttempt, d *v1alpha1.Delegation) {
	baseID, earlierTasks := record.SplitMessageID(attempt.message.id)
	if earlierTasks == 0 {
		return
	}

	isPreviousID := func(id string) bool {
		base, earlier := record.SplitMessageID(id)
		return base == baseID && earlier == earlierTasks-1
	}
	forcesPrevious := func(given consent) bool { return given.kind == consentForce && isPreviousID(given.messageID) }
	if slices.ContainsFunc(s.consents, forcesPrevious) || slices.ContainsFunc(s.facts[attempt.id].replacedIDs, isPreviousID) {
		return
	}

	hasEnded := func(task *fakeTask) bool {
		return isPreviousID(task.firstMessage.id) && (task.current().state.Terminal() || task.writtenOff)
	}
	for _, agent := range s.agents {
		if slices.ContainsFunc(agent.tasks, hasEnded) {
			return
		}
	}
	s.violate(promiseNewID, "%s sends %s, and the task before it hasn't ended", d.Name, attempt.message.id)
}

func (s *sim) checkIDIsUsable(attempt *sendAttempt, d *v1alpha1.Delegation) {
	isSameID := attempt.message.id == attempt.decidedOn.Status.Delivery.MessageID
	if isSameID && record.Read(attempt.decidedOn).IsIDUnresolved() {
		s.violate(promiseWayOut, "%s sends %s again, although the agent has said that it can't accept that id", d.Name, attempt.message.id)
	}
}

// checkResultKept runs at the end of a reconcile that received a result in the response to a reply. The job has to have it. The reply
// may keep it instead if the job couldn't wait for the response.
func (s *sim) checkResultKept(attempt *sendAttempt) {
	hasResult := func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Artifacts) > 0 && d.Status.Artifacts[0].ArtifactID == attempt.artifactID
	}
	jobID := slices.IndexFunc(s.server.objects, func(object *objectHistory) bool {
		return object.name == attempt.decidedOn.Spec.Continues.Name
	})
	reply := s.server.current(attempt.id)
	if reply == nil || s.server.objects[jobID].hasVersion(hasResult) {
		return
	}

	if !s.server.objects[attempt.id].hasVersion(hasResult) {
		s.violate(promiseResult, "%s received %s, which is in no status", reply.Name, attempt.artifactID)
		return
	}

	job := s.server.current(jobID)
	isFirstResponse := s.firstAcceptance(attempt.message.id).message.sentBy == attempt
	if isFirstResponse && job != nil && job.Status.Phase == v1alpha1.PhaseCompleted {
		s.violate(promiseResult, "%s completed without %s while %s was being sent", job.Name, attempt.artifactID, reply.Name)
	}
}
