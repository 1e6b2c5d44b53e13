// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"reflect"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks run when a replica decides on a step, or calls the agent.

const (
	// maxStepsPerSecond bounds what a replica does for one Delegation. Each event of the API server is a reason to decide again, and
	// so is each call.
	maxStepsPerSecond = 100
	// maxCallsPerMinute bounds the calls for one Delegation: a poll every 2 seconds, a lookup every second, and attempts, by each of
	// three replicas.
	maxCallsPerMinute = 300
)

// windowCounter counts the events within a window of time.
type windowCounter struct {
	windowStart time.Duration
	count       int
}

// add counts an event, and returns how many its window has had.
func (c *windowCounter) add(windowStart time.Duration) int {
	if c.windowStart != windowStart {
		*c = windowCounter{windowStart: windowStart}
	}

	c.count++
	return c.count
}

// checkPace is a part of P1: a decision that loops doesn't end.
func (s *sim) checkPace(replica *fakeReplica, id int, step outbox.Step) {
	memory := replica.memory(id)
	atOnce := memory.stepsPerInstant.add(s.elapsed)
	perSecond := memory.stepsPerSecond.add(s.elapsed.Truncate(time.Second))

	if atOnce > maxSteps {
		s.violate(promiseNoLoop, "%s takes %d steps for %s at one moment, the last is %s",
			replica.name, atOnce, s.server.nameOf(id), formatStep(step))
	}
	if perSecond > maxStepsPerSecond {
		s.violate(promisePace, "%s takes %d steps for %s in one second", replica.name, perSecond, s.server.nameOf(id))
	}
}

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

// checkCall checks the rate of calls, and P6: there is none for a finished Delegation.
func (s *sim) checkCall(replica *fakeReplica, id int, decidedOn *v1alpha1.Delegation, operation wire.Operation) {
	name := s.server.nameOf(id)
	calls := s.facts[id].callsPerMinute.add(s.elapsed.Truncate(time.Minute))
	if calls > maxCallsPerMinute {
		s.violate(promiseNoLoop, "%d calls in a minute for %s", calls, name)
	}
	if s.tracing {
		s.trace(replica.name, name, "calls %s", operation)
	}

	isKnownToBeFinished := decidedOn == s.server.current(id) && decidedOn.Status.Phase.Finished()
	if s.quiet && isKnownToBeFinished {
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
	s.checkOneBody(attempt)
	s.checkOneInDoubt(attempt, d)
	s.checkNotAfter(attempt, d)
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

// checkOneBody is P4. A messageId may get another body only if no agent has accepted the first one, or if its Delegation is gone.
func (s *sim) checkOneBody(attempt *sendAttempt) {
	message := &attempt.message
	for id, facts := range s.facts {
		if s.server.current(id) == nil {
			continue
		}

		for _, other := range facts.attempts {
			sentOtherBody := other.transmitted && other.message.id == message.id && other.message.bodyDigest != message.bodyDigest
			wasAccepted := slices.ContainsFunc(facts.accepted, func(acceptance *acceptedMessage) bool { return acceptance.message.sentBy == other })
			if sentOtherBody && (wasAccepted || other.mayArrive()) {
				s.violateUnless(s.excuseForForcedID(message.id), promiseOneBody, "%s is sent with body %s and was sent with body %s",
					message.id, message.bodyDigest, other.message.bodyDigest)
			}
		}
	}
}

// checkOneInDoubt is P3: an agent that doesn't deduplicate gets a further attempt only if it certainly hasn't accepted an earlier one.
func (s *sim) checkOneInDoubt(attempt *sendAttempt, d *v1alpha1.Delegation) {
	if s.plan.agent.deduplicates {
		return
	}

	facts := s.facts[attempt.id]
	exception := exceptIf(d.Spec.SafeToRepeat || facts.allowsDuplicate(attempt.message.id), exceptConsent)

	if earlier := facts.acceptance(attempt.message.id); earlier != nil {
		s.violateUnless(exception, promiseOneInDoubt, "attempt %d of %s is sent, and the agent accepted attempt %d",
			attempt.Number, d.Name, earlier.message.sentBy.Number)
	}
	if facts.mayArrive(attempt.message.id, attempt) {
		s.violateUnless(exception, promiseOneInDoubt, "attempt %d of %s is sent while another is in progress", attempt.Number, d.Name)
	}
}

// checkNotAfter checks that no new work begins after spec.notAfter, unless a user has requested it.
func (s *sim) checkNotAfter(attempt *sendAttempt, d *v1alpha1.Delegation) {
	retryNumber := attempt.call.Retry.Number
	if d.Spec.NotAfter == nil || s.retryOf(attempt.id, retryNumber).requested {
		return
	}

	status := &attempt.decidedOn.Status
	isUnsentRetry := retryNumber > 0 && status.Attempts == attempt.Number-1 && status.Delivery.State == v1alpha1.DeliveryNotAccepted
	beginsWork := attempt.numberInRetry() == 1 || isUnsentRetry
	lateBy := attempt.decidedAt.Sub(d.Spec.NotAfter.Time)
	if beginsWork && lateBy >= 0 {
		s.violate(promiseInTime, "attempt %d of %s begins %s after notAfter", attempt.Number, d.Name, lateBy)
	}
}

// checkDeliveryDeadline checks that no attempt begins after spec.deliveryDeadline, unless a user has asked for a resend.
func (s *sim) checkDeliveryDeadline(attempt *sendAttempt, d *v1alpha1.Delegation) {
	status := &attempt.decidedOn.Status
	if status.Delivery.Internal.DeadlinePaused {
		return // this attempt ends the wait
	}
	if slices.Contains(s.facts[attempt.id].resentIDs, attempt.message.id) {
		return
	}

	retry := s.retryOf(attempt.id, attempt.call.Retry.Number)
	deadline := deadlineStart(earliest(retry.started, attempt.First), status).Add(d.Spec.DeliveryDeadline.Duration)
	lateBy := attempt.decidedAt.Sub(deadline)
	if lateBy >= 0 {
		s.violate(promiseInTime, "attempt %d of %s begins %s after the deliveryDeadline", attempt.Number, d.Name, lateBy)
	}
}

// checkRetryCount checks that a messageId has no more retries than its jobs allow. They continue each other's retries.
func (s *sim) checkRetryCount(attempt *sendAttempt) {
	baseID, earlierTasks := record.SplitMessageID(attempt.message.id)

	var limit, requests int
	for id, facts := range s.facts {
		if id == attempt.id || facts.manifest.MessageID == baseID {
			limit = max(limit, int(facts.highestRetryLimit))
			requests += facts.retryRequests + len(facts.replacedIDs)
		}
	}

	if int(earlierTasks) > limit+requests {
		s.violate(promiseRetries, "%s is sent with a limit of %d and %d requests", attempt.message.id, limit, requests)
	}
}

// checkNewID checks at the agents that the task before a retry has ended, or was lost and written off.
func (s *sim) checkNewID(attempt *sendAttempt, d *v1alpha1.Delegation) {
	baseID, earlierTasks := record.SplitMessageID(attempt.message.id)
	if earlierTasks == 0 {
		return
	}

	// A restore changes a messageId that comes from the UID, so for such a job only the number of the retry counts.
	facts := s.facts[attempt.id]
	isFromUID := facts.manifest.MessageID == ""
	isPreviousID := func(id string) bool {
		base, earlier := record.SplitMessageID(id)
		return earlier == earlierTasks-1 && (base == baseID || isFromUID)
	}
	if slices.ContainsFunc(facts.forcedIDs, isPreviousID) || slices.ContainsFunc(facts.replacedIDs, isPreviousID) {
		return
	}

	hasEnded := func(task *fakeTask) bool {
		isOwn := !isFromUID || task.firstMessage.sentBy.id == attempt.id
		isPrevious := isOwn && isPreviousID(task.firstMessage.id)
		return isPrevious && (task.current().state.Terminal() || task.writtenOff)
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

	// Another replica waits for the response only until the attempt's deadline, and only if it journals no attempt of its own.
	facts := s.facts[attempt.id]
	hasOtherReplicas := len(s.replicas) > 1
	isReplay := facts.acceptance(attempt.message.id).message.sentBy.Number != attempt.Number
	isLate := isReplay || !s.now().Before(attempt.Deadline)
	isFromOtherReplica := func(other *sendAttempt) bool { return other.replica != attempt.replica && other.revision != 0 }
	if slices.ContainsFunc(facts.attempts, isFromOtherReplica) || (hasOtherReplicas && isLate) {
		return
	}

	if !s.server.objects[attempt.id].hasVersion(hasResult) {
		s.violate(promiseResult, "%s received %s, which is in no status", reply.Name, attempt.artifactID)
		return
	}

	job := s.server.current(jobID)
	if job == nil || job.Status.Phase != v1alpha1.PhaseCompleted || isReplay {
		return
	}
	if !hasOtherReplicas || job.Status.CompletionTime.Add(time.Second).Before(attempt.Deadline) {
		s.violate(promiseResult, "%s completed without %s while %s was being sent", job.Name, attempt.artifactID, reply.Name)
	}
}
