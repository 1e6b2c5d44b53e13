// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks run when an agent accepts a message that it doesn't remember. They compare it with the agents' ledger.

func (s *sim) checkAccepted(acceptance *simAcceptance) {
	s.checkOneTask(acceptance)

	attempt := acceptance.message.sentBy
	for id, facts := range s.facts {
		if id == attempt.id || slices.Contains(facts.attempts, attempt) { // a job may have inherited the attempt
			facts.accepted = append(facts.accepted, acceptance)
		}
	}

	if acceptance.task != nil {
		s.checkReply(acceptance)
		return
	}
	s.checkContextIsFree(acceptance)
}

// checkOneTask is P2: the work of a manifest is done once, by all Delegations that were ever made of it, at all endpoints.
// The messageId of a deleted job gets no second task either, whatever the message.
func (s *sim) checkOneTask(acceptance *simAcceptance) {
	message := &acceptance.message
	attempt := message.sentBy

	for _, earlier := range s.ledger() {
		earlierAttempt := earlier.message.sentBy
		isSameRun := earlierAttempt.call.Retry.EarlierTasks == attempt.call.Retry.EarlierTasks
		isSameWork := isSameRun && earlier.message.content.Message == message.content.Message
		isUsedID := earlier.message.id == message.id && s.isRemembered(earlierAttempt)

		if earlier != acceptance && (isSameWork || isUsedID) {
			s.violateUnless(s.excuseForSecondTask(earlier, acceptance), simPromiseOneTask,
				"the agent accepts attempt %d of %s, and accepted attempt %d %s before",
				attempt.Number, s.server.nameOf(attempt.id), earlierAttempt.Number, s.elapsed-earlier.at)
		}
	}
}

// excuseForSecondTask returns why an agent may get the work of an earlier delivery again.
func (s *sim) excuseForSecondTask(first, second *simAcceptance) simException {
	attempt := second.message.sentBy
	firstAttempt := first.message.sentBy
	facts := s.facts[attempt.id]
	d := attempt.decidedOn

	ownsFirstAttempt := firstAttempt.decidedOn.UID == d.UID || facts.lostJournal
	isAutomaticResend := d.Spec.OnUnknown == v1alpha1.UnknownResend && ownsFirstAttempt && attempt.numberInRetry() > 1
	isOnRecord := slices.Contains(facts.attempts, firstAttempt) || s.isRemembered(firstAttempt)
	hasGeneratedID := facts.manifest.MessageID == ""

	// A user who forces another message under a used messageId also takes over the ids of its retries.
	isOtherMessage := first.message.content.Message != second.message.content.Message
	tookOverID := isOtherMessage && slices.Contains(facts.forcedIDs, facts.manifest.MessageID)

	switch {
	case s.plan.agent.breaksContract:
		return simExceptBrokenContract
	case isAutomaticResend || tookOverID || facts.allowsDuplicate(second.message.id):
		return simExceptResend
	case isOnRecord:
		return ""
	case hasGeneratedID && first.message.id != second.message.id:
		return simExceptNewID
	case attempt.job != nil && !slices.Contains(record.TaskIDs(attempt.job), first.task.id):
		return simExceptOtherTask
	case first.agent != second.agent:
		return simExceptOtherEndpoint
	case first.message.contextID != second.message.contextID:
		return simExceptOtherContext
	case !simIsReply(d) && hasGeneratedID && facts.failedLookup:
		return simExceptFailedLookup // it holds back a messageId from the UID only for a minute
	default:
		return s.excuseForHiddenMessage(facts, first)
	}
}

// excuseForHiddenMessage returns why a lookup doesn't find a message of which the Delegation has no record.
func (s *sim) excuseForHiddenMessage(facts *simFacts, acceptance *simAcceptance) simException {
	plan := &s.plan.agent

	switch {
	case acceptance.task == nil || acceptance.task.gone:
		return simExceptForgotten
	case !plan.showsHistory:
		return simExceptNoHistory
	case acceptance.message.taskID != "": // a reply is looked up in its task
		return ""
	case plan.lookup == v1alpha1.LookupNone || plan.listing == simListUnsupported:
		return simExceptNoLookup
	case acceptance.task.listedAt > facts.createdAt:
		return simExceptNotListedYet
	case !acceptance.isListed():
		return simExceptForgotten
	default:
		return ""
	}
}

// checkContextIsFree is P13: an agent must not be able to take a message for the reply to another task.
func (s *sim) checkContextIsFree(acceptance *simAcceptance) {
	plan := &s.plan.agent
	if len(s.replicas) > 1 {
		return // concurrent managers don't see each other's attempts in time
	}
	if len(s.agents) > 1 || plan.breaksContract || slices.ContainsFunc(s.facts, (*simFacts).hasLostRecords) {
		return
	}

	// A task that no Delegation follows is only seen if the agent lists it with its history.
	listsEveryTask := plan.lookup != v1alpha1.LookupNone && plan.listing == simListComplete && plan.showsHistory

	message := &acceptance.message
	for _, task := range acceptance.agent.tasks {
		if task.contextID != message.contextID || !task.isUnfinished() || task.firstMessage.id == message.id {
			continue
		}

		owner := s.server.current(task.firstMessage.sentBy.id)
		isFollowed := owner != nil && !record.IsFinished(owner) && owner.Status.TaskID == task.id
		// The attempt of an abandoned or deleted message may arrive at any time.
		existedLongBefore := task.states[0].at < message.sentBy.First.Sub(simStart)-time.Minute
		if isFollowed || (listsEveryTask && existedLongBefore) {
			s.violate(simPromiseContext, "%s enters context %s while task %s of %s is unfinished",
				message.id, message.contextID, task.id, task.firstMessage.id)
		}
	}
}

// checkReply checks that a reply reaches the question that it is for, and that no question gets two replies.
func (s *sim) checkReply(acceptance *simAcceptance) {
	task := acceptance.task
	attempt := acceptance.message.sentBy
	facts := s.facts[attempt.id]
	if s.plan.agent.breaksContract || len(facts.accepted) > 1 {
		return
	}

	read := facts.readQuestion
	hasSameText := read.Preview == task.questionText
	looksLikeSameQuestion := hasSameText && read.taskID == task.id
	if read.Repeated && looksLikeSameQuestion && task.hasReply() {
		return // the operator can't tell a slow agent from an agent that repeats its question, so the user decides
	}
	if read.Repeated && simStart.Add(task.current().at).After(attempt.Started) {
		// That agent was only slow, and has continued while the reply was on its way: A2A has no conditional send.
		task.lateReplies = append(task.lateReplies, acceptance.message.id)
		return
	}
	if hasSameText && s.hasUnseenReply(task) {
		s.traceException(simExceptNoHistory)
		return
	}

	s.checkOneReply(task, acceptance.message.id)
	s.checkReplyNotReused(acceptance)

	hasSameNumber := read.realNumber == task.questionNumber || task.miscounted
	if !looksLikeSameQuestion || !hasSameNumber {
		s.violate(simPromiseQuestion, "%s is for question %d of task %q, and reaches question %d of task %s",
			s.server.nameOf(attempt.id), read.realNumber, read.taskID, task.questionNumber, task.id)
	}
}

// hasUnseenReply reports whether a task has accepted a reply that neither its history nor the cluster shows.
func (s *sim) hasUnseenReply(task *simTask) bool {
	if s.plan.agent.showsHistory {
		return false
	}

	return slices.ContainsFunc(task.agent.accepted, func(acceptance *simAcceptance) bool {
		attempt := acceptance.message.sentBy
		isReplyToTask := acceptance.task == task && acceptance.message.taskID != ""
		return isReplyToTask && !slices.Contains(s.facts[attempt.id].attempts, attempt)
	})
}

func (s *sim) checkOneReply(task *simTask, messageID string) {
	for _, earlier := range task.replies {
		isOtherReply := earlier.messageID != messageID && !slices.Contains(task.lateReplies, earlier.messageID)
		if isOtherReply && earlier.questionNumber == task.questionNumber {
			s.violate(simPromiseOneReply, "question %d of task %s has the replies %s and %s",
				task.questionNumber, task.id, earlier.messageID, messageID)
		}
	}
}

// checkReplyNotReused is P9 for a manifest that is applied again: it must not reply to a later question of the same task, even under a new
// messageId. Only a job that was never created again can't tell such a reply from a new one.
func (s *sim) checkReplyNotReused(acceptance *simAcceptance) {
	task := acceptance.task
	attempt := acceptance.message.sentBy
	isSameJob := attempt.job != nil && task.firstMessage.sentBy.decidedOn.UID == attempt.job.UID

	for _, earlier := range task.agent.accepted {
		isSameReply := earlier.task == task && earlier.message.sentBy.id == attempt.id
		if isSameReply && earlier.message.id != acceptance.message.id {
			s.violateUnless(simExceptIf(isSameJob, simExceptNewID), simPromiseQuestion,
				"%s has replied to task %s before, and reaches its question %d", attempt.decidedOn.Name, task.id, task.questionNumber)
		}
	}
}
