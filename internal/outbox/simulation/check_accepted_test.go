// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks run when an agent accepts a message that it doesn't remember. They compare it with the agents' ledger.

func (s *sim) checkAccepted(acceptance *acceptedMessage) {
	s.checkTaskCount(acceptance)

	attempt := acceptance.message.sentBy
	for _, facts := range s.facts {
		if slices.Contains(facts.attempts, attempt) { // a job may have inherited the attempt
			facts.accepted = append(facts.accepted, acceptance)
		}
	}

	if acceptance.task != nil {
		s.checkReply(acceptance)
		return
	}
	s.checkContextIsFree(acceptance)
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

// checkReply is P9: a reply reaches the question that its author has read, and no question gets two replies.
func (s *sim) checkReply(acceptance *acceptedMessage) {
	task := acceptance.task
	message := &acceptance.message
	read := s.facts[message.sentBy.id].readQuestion

	for _, earlier := range task.replies {
		if earlier.questionNumber == task.questionNumber {
			s.violate(promiseOneReply, "question %d of task %s has the replies %s and %s",
				task.questionNumber, task.id, earlier.messageID, message.id)
		}
	}

	isSameQuestion := read.taskID == task.id && read.realNumber == task.questionNumber && read.Preview == task.questionText
	if !isSameQuestion {
		s.violate(promiseQuestion, "%s is for question %d of task %q, and reaches question %d of task %s",
			message.sentBy.decidedOn.Name, read.realNumber, read.taskID, task.questionNumber, task.id)
	}
}
