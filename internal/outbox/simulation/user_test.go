// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is what users do to a Delegation: they edit, cancel, delete, retry and resolve it, and reply to its questions.

const (
	// maxReplies bounds a conversation.
	maxReplies = 6
	// maxRetryRequests is how often users request a retry of one job.
	maxRetryRequests = 3
)

// planEdit schedules what a user does to a Delegation regardless of its status.
func (s *sim) planEdit(id int) {
	if !s.chance(s.plan.editPercent) {
		return
	}

	delay := s.between(time.Millisecond, s.plan.faultPeriod+10*time.Minute)
	undoDelay := s.between(time.Millisecond, s.plan.faultPeriod)

	switch s.IntN(5) {
	case 0:
		s.after(delay, s.cancelAction(id))
	case 1, 2:
		s.after(delay, s.deleteAction(id))
	case 3:
		s.after(0, s.editAction(id, "suspends", func(d *v1alpha1.Delegation) { d.Spec.Suspend = true }))
		if s.chance(80) {
			s.after(undoDelay, s.editAction(id, "lets go", func(d *v1alpha1.Delegation) { d.Spec.Suspend = false }))
		}
	default:
		s.after(delay, func() { s.setInput(id, s.IntN(3)) })
		if s.chance(70) {
			s.after(delay+undoDelay, func() { s.setInput(id, 1) })
		}
	}
}

// react schedules what users do about a change that they see.
func (s *sim) react(id int, old, next *v1alpha1.Delegation) {
	if s.plan.scripted {
		return
	}

	if hasNewQuestion(old, next) {
		for range 2 { // two users may reply to the same question
			s.planReply(next)
		}
	}

	if entersDoubt(old, next) && s.chance(s.plan.editPercent/2) {
		cancelFirstJob := s.cancelAction(0)
		changeInput := func() { s.setInput(id, 2) }
		delay := s.between(time.Millisecond, 10*time.Second)
		s.after(delay, pick(s, cancelFirstJob, s.cancelAction(id), s.deleteAction(id), changeInput))
	}

	becomesUnknown := next.Status.Phase == v1alpha1.PhaseUnknown && old.Status.Phase != v1alpha1.PhaseUnknown
	if becomesUnknown && s.faulty(40) {
		s.after(s.between(time.Second, time.Minute), func() { s.resolve(id) })
	}

	if !isReply(next) && old.Status.Reason() != next.Status.Reason() {
		s.reactToFailure(id, next)
	}
}

func hasNewQuestion(old, next *v1alpha1.Delegation) bool {
	before := old.Status.OpenQuestion()
	after := next.Status.OpenQuestion()
	return after != nil && (before == nil || before.Digest != after.Digest)
}

// reactToFailure schedules what users do if a job has failed, or waits for its automatic retry.
func (s *sim) reactToFailure(id int, job *v1alpha1.Delegation) {
	if job.Status.Phase.Retryable() && s.chance(40) {
		delay := s.between(time.Millisecond, 5*time.Minute)
		users := pick(s, 1, 2)
		for range users {
			s.after(delay+s.between(time.Microsecond, time.Second), func() { s.requestRetry(id) })
		}
	}

	if canBeOverruled(job) {
		s.planOverrule(id)
	}
	s.planDoneDuringRetry(id, job)

	isBetweenTasks := job.Status.Phase.Retryable() || job.Status.Reason() == v1alpha1.ReasonRetrying
	if isBetweenTasks && s.chance(s.plan.editPercent/2) {
		delay := s.between(time.Millisecond, time.Minute)
		newLimit := s.Int32N(4)
		s.after(delay, pick(s, s.cancelAction(id), s.deleteAction(id), s.retryLimitAction(id, newLimit)))
	}
}

// planReply schedules the reply of a user who has read the open question. The job may have moved on when the reply is created.
func (s *sim) planReply(job *v1alpha1.Delegation) {
	if !s.chance(s.plan.replyPercent) {
		return
	}

	question := job.Status.OpenQuestion()
	task := s.taskOf(job)

	// The agent may only be slow to leave a question that has a reply. The user checks that.
	isReallyAsked := task.isAsking() && task.questionText == question.Preview
	if question.Repeated && !isReallyAsked {
		return
	}

	read := questionAsRead{Question: question, taskID: task.id, realNumber: int(question.Number)}
	if question.Repeated || question.Internal.NumberUncertain || s.factsOf(job).restored {
		read.realNumber = task.questionNumber
	}

	s.after(s.between(10*time.Millisecond, 5*time.Minute), func() { s.submitReply(job.Name, read) })
}

func (s *sim) submitReply(jobName string, read questionAsRead) {
	if len(s.facts) > maxReplies {
		return
	}

	s.resumeSuspendedReplies()

	suspended := s.chance(20)
	id := s.submit(fmt.Sprintf("b%d", len(s.facts)), func(d *v1alpha1.Delegation) {
		d.Spec.Continues = &v1alpha1.QuestionReference{Name: jobName, Digest: read.Digest}
		d.Spec.SafeToRepeat = false
		d.Spec.Suspend = suspended
	})
	s.facts[id].readQuestion = read
	s.facts[id].rejects = s.expectationDice.chance(30)
	s.facts[id].createdSuspended = suspended
}

// resumeSuspendedReplies resumes the suspended replies, while another reply may be claiming their question.
func (s *sim) resumeSuspendedReplies() {
	for id, facts := range s.facts {
		if !facts.createdSuspended {
			continue
		}

		s.after(s.between(100*time.Microsecond, 20*time.Millisecond), func() {
			s.trace("user", s.server.nameOf(id), "resumes the reply")
			s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.Suspend = false })
		})
	}
}

// requestRetry reads a job and writes a request for it. Some users write late and without a resourceVersion, as a manifest does.
func (s *sim) requestRetry(id int) {
	read := s.server.current(id)
	facts := s.facts[id]
	if read == nil || facts.retryRequests == maxRetryRequests {
		return
	}
	facts.retryRequests++
	s.extend()

	blind := s.chance(30)
	request := record.Read(read).NextRetryRequest()
	request.Force = s.chance(40)
	delay := s.apiLatency()
	if blind {
		delay = s.between(time.Millisecond, 5*time.Minute)
	}

	s.after(delay, func() {
		s.extend()

		if blind || s.server.current(id) == read {
			s.writeRetryRequest(id, request)
		}
	})
}

func (s *sim) writeRetryRequest(id int, request v1alpha1.RetryRequest) {
	written := s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.RetryRequest = &request })
	s.trace("user", s.server.nameOf(id), "requests a retry %+v: %t", request, written)
	if !written {
		return
	}

	s.lastCause = s.events
	s.noteConsent(consentRetry, id, request.MessageID, request.Number)
	if request.Force {
		s.noteConsent(consentForce, id, request.MessageID, request.Number)
	}
}

// editAction returns an event in which a user edits a Delegation.
func (s *sim) editAction(id int, description string, edit func(*v1alpha1.Delegation)) func() {
	return func() {
		s.extend()
		written := s.server.edit(id, edit)
		s.trace("user", s.server.nameOf(id), "%s: %t", description, written)
	}
}

func (s *sim) cancelAction(id int) func() {
	return s.editAction(id, "cancels", func(d *v1alpha1.Delegation) { d.Spec.Cancel = true })
}

func (s *sim) retryLimitAction(id int, limit int32) func() {
	return s.editAction(id, fmt.Sprintf("sets the retry limit to %d", limit), func(d *v1alpha1.Delegation) {
		d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: limit, Backoff: metav1.Duration{Duration: time.Second}}
		s.facts[id].highestRetryLimit = max(s.facts[id].highestRetryLimit, limit)
	})
}

func (s *sim) deleteAction(id int) func() {
	return func() {
		if s.mayGiveUp(id) {
			s.delete(id)
		}
	}
}

// mayGiveUp reports whether a user may abandon or delete a Delegation. If that is a reply, only the task's history can tell its question
// from a later one with the same text.
func (s *sim) mayGiveUp(id int) bool {
	agent := &s.plan.agent
	return s.facts[id].manifest.Continues == nil || agent.showsHistory || agent.repeatPercent == 0
}

func (s *sim) delete(id int) {
	s.extend()
	s.trace("user", s.server.nameOf(id), "deletes")

	s.facts[id].deleted = true
	s.server.remove(id)
}

// setInput changes the ConfigMap that a part takes its content from. Version 0 removes it.
func (s *sim) setInput(id, version int) {
	s.facts[id].inputVersion = version
	s.extend()
	s.trace("user", s.server.nameOf(id), "changes the source to version %d", version)

	for _, replica := range s.replicas {
		s.after(s.watchLag(), func() {
			if replica.up {
				replica.enqueue(id)
			}
		})
	}
}

// planResolutions schedules when a user checks a Delegation, and resolves it if it is Unknown.
func (s *sim) planResolutions(id int) {
	if !s.chance(40) {
		return
	}

	for range 3 {
		s.after(s.between(time.Second, s.plan.faultPeriod+20*time.Minute), func() { s.resolve(id) })
	}
}

func (s *sim) resolve(id int) {
	d := s.server.current(id)
	if d == nil || d.Status.Phase != v1alpha1.PhaseUnknown || d.DeletionTimestamp != nil {
		return
	}
	facts := s.facts[id]
	messageID := d.Status.Delivery.MessageID

	action := pick(s, v1alpha1.ResolutionAdopt, v1alpha1.ResolutionResend, v1alpha1.ResolutionAbandon, v1alpha1.ResolutionDone)
	if action == v1alpha1.ResolutionDone && facts.acceptance(messageID) == nil { // the user has checked
		action = v1alpha1.ResolutionAbandon
	}

	// The copy of a reply that has arrived may reach the next question.
	hasArrived := facts.acceptance(messageID) != nil || facts.mayArrive(messageID)
	repeatsReply := action == v1alpha1.ResolutionResend && isReply(d) && hasArrived
	if repeatsReply || (action == v1alpha1.ResolutionAbandon && !s.mayGiveUp(id)) {
		return
	}

	// The next job takes over the context at once, so a late message would join its task there.
	if action.Ends() && s.plan.sharesContext && facts.mayArrive(messageID) {
		return
	}

	resolution := record.Read(d).NextResolution(action)
	if resolution.Action == v1alpha1.ResolutionAdopt {
		resolution.TaskID = s.drawTaskToAdopt(facts, messageID)
	}
	s.writeResolution(id, resolution)
}

func (s *sim) writeResolution(id int, resolution v1alpha1.Resolution) {
	s.extend()
	written := s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.Resolution = &resolution })
	s.trace("user", s.server.nameOf(id), "decides %s %s: %t", resolution.Action, resolution.TaskID, written)

	if written && resolution.Action == v1alpha1.ResolutionResend {
		s.noteConsent(consentResend, id, s.server.current(id).Status.Delivery.MessageID, resolution.Attempt)
	}
}

// drawTaskToAdopt returns the id of a task of the message, or a wrong id if there is none or the user overlooks it.
func (s *sim) drawTaskToAdopt(facts *groundTruth, messageID string) string {
	taskID := "t-wrong"
	for _, acceptance := range facts.accepted {
		isCandidate := acceptance.task != nil && acceptance.message.id == messageID
		if isCandidate && !s.chance(20) {
			taskID = acceptance.task.id
		}
	}
	return taskID
}
