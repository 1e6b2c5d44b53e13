// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks run when an agent accepts a message that it doesn't remember. They compare it with the agents' ledger.

func (s *sim) checkAccepted(acceptance *acceptedMessage) {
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
func (s *sim) checkOneTask(acceptance *acceptedMessage) {
	message := &acceptance.message
	attempt := message.sentBy

	for _, earlier := range s.ledger() {
		earlierAttempt := earlier.message.sentBy
		isSameRun := earlierAttempt.call.Retry.EarlierTasks == attempt.call.Retry.EarlierTasks
		isSameWork := isSameRun && earlier.message.content.Message == message.content.Message
		isUsedID := earlier.message.id == message.id && s.isRemembered(earlierAttempt)

		if earlier != acceptance && (isSameWork || isUsedID) {
			s.violateUnless(s.excuseForSecondTask(earlier, acceptance), promiseOneTask,
				"the agent accepts attempt %d of %s, and accepted attempt %d %s before",
				attempt.Number, s.server.nameOf(attempt.id), earlierAttempt.Number, s.elapsed-earlier.at)
		}
	}
}

// checkContextIsFree is P22: an agent must not be able to take a message for the reply to another task.
func (s *sim) checkContextIsFree(acceptance *acceptedMessage) {
	plan := &s.plan.agent

	// A task that no Delegation follows is only seen if the agent lists it with its history.
	listsEveryTask := plan.lookup != v1alpha1.LookupNone && plan.listing == listComplete && plan.showsHistory

	message := &acceptance.message
	for _, task := range acceptance.agent.tasks {
		if task.contextID != message.contextID || !task.isUnfinished() || task.firstMessage.id == message.id {
			continue
		}

		owner := s.server.current(task.firstMessage.sentBy.id)
		isFollowed := owner != nil && !record.IsFinished(owner) && owner.Status.TaskID == task.id
		// The attempt of an abandoned or deleted message may arrive at any time.
		existedLongBefore := task.states[0].at < message.sentBy.First.Sub(startOfTime)-time.Minute
		if isFollowed || (listsEveryTask && existedLongBefore) {
			s.violate(promiseContext, "%s enters context %s while task %s of %s is unfinished",
				message.id, message.contextID, task.id, task.firstMessage.id)
		}
	}
}

// checkReply checks that a reply reaches the question that it is for, and that no question gets two replies.
func (s *sim) checkReply(acceptance *acceptedMessage) {
	task := acceptance.task
	attempt := acceptance.message.sentBy
	read := s.facts[attempt.id].readQuestion
	if read.Repeated && acceptance.isOvertaken() {
		task.lateReplies = append(task.lateReplies, acceptance.message.id)
	}

	exception := s.excuseForReply(acceptance)
	s.checkOneReply(task, acceptance.message.id, exception)
	s.checkReplyNotReused(acceptance, exception)

	looksLikeSameQuestion := read.Preview == task.questionText && read.taskID == task.id
	hasSameNumber := read.realNumber == task.questionNumber || task.miscounted
	if !looksLikeSameQuestion || !hasSameNumber {
		s.violateUnless(exception, promiseQuestion, "%s is for question %d of task %q, and reaches question %d of task %s",
			s.server.nameOf(attempt.id), read.realNumber, read.taskID, task.questionNumber, task.id)
	}
}

func (s *sim) checkOneReply(task *fakeTask, messageID string, exception excuse) {
	for _, earlier := range task.replies {
		isOtherReply := earlier.messageID != messageID && !slices.Contains(task.lateReplies, earlier.messageID)
		if isOtherReply && earlier.questionNumber == task.questionNumber {
			s.violateUnless(exception, promiseOneReply, "question %d of task %s has the replies %s and %s",
				task.questionNumber, task.id, earlier.messageID, messageID)
		}
	}
}

// checkReplyNotReused is P9 for a manifest that is applied again: it must not reply to a later question of the same task, even under a new
// messageId. Only a job that was never created again can't tell such a reply from a new one.
func (s *sim) checkReplyNotReused(acceptance *acceptedMessage, exception excuse) {
	task := acceptance.task
	attempt := acceptance.message.sentBy
	isSameJob := attempt.job != nil && task.firstMessage.sentBy.decidedOn.UID == attempt.job.UID

	for _, earlier := range task.agent.accepted {
		isSameReply := earlier.task == task && earlier.message.sentBy.id == attempt.id
		if isSameReply && earlier.message.id != acceptance.message.id {
			s.violateUnless(cmp.Or(exception, exceptIf(isSameJob, exceptUntraceable)), promiseQuestion,
				"%s has replied to task %s before, and reaches its question %d", attempt.decidedOn.Name, task.id, task.questionNumber)
		}
	}
}
