// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has agents that report unfinished work as completed, as LangGraph's Agent Server does, and the check for them.

// completesUnreliably is true in every seventeenth random schedule.
func (s *sim) completesUnreliably() bool {
	return s.seed%17 == 4 && !s.plan.scripted
}

// hasOtherClient reports whether questions may be answered at the agent, whose reports are reliable.
func (s *sim) hasOtherClient() bool {
	return s.seed%17 == 9 && !s.plan.scripted
}

// maySkipQuestion may let another run or client complete the task while it is still asking its latest question.
func (t *fakeTask) maySkipQuestion() {
	s := t.agent.sim
	if (!s.completesUnreliably() && !s.hasOtherClient()) || !s.chance(30) {
		return
	}

	number := t.questionNumber
	s.after(s.between(time.Second, time.Minute), func() {
		if t.isAsking() && t.questionNumber == number {
			t.skippedQuestion = true
			t.moveTo(v1alpha1.TaskStateCompleted)
		}
	})
}

// mislead may show a task that was canceled, or that asks, as completed. A further poll gets the truth.
func (a *fakeAgent) mislead(result wire.Result) wire.Result {
	if !a.sim.completesUnreliably() || result.Task == nil {
		return result
	}

	state := result.Task.State
	maySeemCompleted := state == v1alpha1.TaskStateCanceled || state.Interrupted()
	if maySeemCompleted && a.sim.faulty(30) {
		shown := *result.Task
		shown.State = v1alpha1.TaskStateCompleted
		shown.UnreliableCompletion = true
		shown.MessageParts = answerParts(answerPaid, true)
		result.Task = &shown
	}
	return result
}

// confirm makes the further poll of the product, which may fail.
func (a *fakeAgent) confirm(operation wire.Operation, result wire.Result) wire.Result {
	if !caller.NeedsConfirmation(result) {
		return result
	}

	polled := a.getTask(result.Task.ID)
	if a.sim.faulty(a.sim.plan.callErrorPercent) {
		polled = a.sim.drawCallFailure()
	}
	if operation == wire.GetTask {
		return polled
	}

	result.Task = caller.ConfirmedTask(result.Task, polled.Task)
	return result
}

// checkCompletion runs when a status is written. A job completes only if its task has, and not by leaving the job's question.
func (s *sim) checkCompletion(old, next *v1alpha1.Delegation) {
	task := s.taskOf(next)
	completes := old.Status.Phase != v1alpha1.PhaseCompleted && next.Status.Phase == v1alpha1.PhaseCompleted
	if (!s.completesUnreliably() && !s.hasOtherClient()) || !completes || task == nil {
		return
	}

	isInherited := record.Read(next).Predecessor().Phase == v1alpha1.PhaseCompleted
	isMarkedDone := isResolvedAsDone(next) || hasJournaledDone(next)
	if isReply(next) || isMarkedDone || isInherited {
		return
	}

	if state := task.current().state; state != v1alpha1.TaskStateCompleted {
		s.violate(promiseEvidence, "%s completes, and its task %s is %s", next.Name, task.id, state)
	}
	if question := old.Status.OpenQuestion(); task.skippedQuestion && question != nil && question.Reply == nil {
		if s.completesUnreliably() || !strings.Contains(next.Status.Summary, "closed without a reply") {
			s.violate(promiseEvidence, "%s completes, and its question has no reply", next.Name)
		}
	}
}
