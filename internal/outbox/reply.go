// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file sends replies. A reply is one message to one question of a job's task. The reply waits for that question,
// checks that the agent still asks it, and claims it in the job's status. Only then is it sent. The agent's response is
// written to the job, and the same write marks the question as replied. After that the reply is Completed, and only the
// job polls the task.

// findQuestion returns the number and the task of the question that a reply is for. If the spec names no question, that
// is the open question, or else the next question. The reply's claim or its first status write fixes the number. The
// task is only fixed once it has asked that question, so a reply that was created in advance can wait for the task of a
// retry.
func findQuestion(reply, job *v1alpha1.Delegation) v1alpha1.QuestionPosition {
	position := reply.Status.Delivery.RepliesTo
	if position.TaskID != "" {
		return position
	}
	if q := findClaimOf(job, reply); q != nil {
		return v1alpha1.QuestionPosition{Number: q.Number, TaskID: job.Status.TaskID}
	}
	asked, open := countQuestions(&job.Status), job.Status.OpenQuestion()
	if hasTaskEnded(job) {
		asked = 0 // only the questions of a later task can get a reply
	}
	fallback := asked + 1
	if open != nil {
		fallback = open.Number
	}
	named := cmp.Or(reply.Spec.Continues.Question, position.Number)
	position.Number = cmp.Or(named, fallback)
	if open != nil && open.Number == position.Number && (named == 0 || acceptsReply(open, reply)) {
		position.TaskID = job.Status.TaskID
	}
	return position
}

// FindQuestionOf returns the question that a reply is for. If the job doesn't show it, only the number is set.
func FindQuestionOf(reply, job *v1alpha1.Delegation) v1alpha1.Question {
	if job == nil {
		return v1alpha1.Question{Number: reply.Spec.Continues.Question}
	}
	number, digest := findQuestion(reply, job).Number, reply.Spec.Continues.Digest
	for _, q := range job.Status.Questions {
		if q.Number == number && !knownToDiffer(q.Digest, digest) {
			return q
		}
	}
	return v1alpha1.Question{Number: number}
}

// acceptsReply reports whether a question accepts a reply. A repeated question only accepts a reply with a digest,
// since the author of any other reply may not have seen the repetition.
func acceptsReply(q *v1alpha1.Question, reply *v1alpha1.Delegation) bool {
	return !q.Repeated || reply.Spec.Continues.Digest != ""
}

// FindClaim returns the latest reply that has claimed a question of the job's task; nil if there is none.
func FindClaim(job *v1alpha1.Delegation) *v1alpha1.Reply {
	for _, q := range slices.Backward(job.Status.Questions) {
		if q.Reply != nil {
			return q.Reply
		}
	}
	return nil
}

// findClaimOf returns the question that a reply has claimed; nil if there is none.
func findClaimOf(job, reply *v1alpha1.Delegation) *v1alpha1.Question {
	for i := range job.Status.Questions {
		if q := &job.Status.Questions[i]; isClaimOf(q, reply) {
			return q
		}
	}
	return nil
}

// isClaimOf reports whether the reply has claimed the question.
func isClaimOf(q *v1alpha1.Question, reply *v1alpha1.Delegation) bool {
	return q.Reply != nil && q.Reply.UID == reply.UID
}

// checkJob checks that the job exists, and has a task or may still get one. A task that has ended passes, because its
// history may show the reply, as after a rebuild from Git.
func (dec *decision) checkJob() *Problem {
	job, name := dec.Related.Job, dec.spec.Continues.Name
	switch {
	case job == nil:
		return dec.explain(textNotFound, "field", "continues", "target", name, "event", "asks")
	case job.Spec.Continues != nil:
		return dec.explain(textTargetIsReply, "target", name, "job", job.Spec.Continues.Name)
	case dec.hasOtherAgent(job):
		return dec.checkSameAgent(job, name)
	case job.Status.TaskID == "":
		return dec.explainNoOpenTask(job)
	case hasTaskEnded(job):
		return nil
	}
	return dec.checkSameContext(job, name)
}

// explainNoOpenTask says why a job has no task that takes the reply, and whether a later task may take it.
func (dec *decision) explainNoOpenTask(job *v1alpha1.Delegation) *Problem {
	hasNoTask := dec.attempt == nil && findQuestion(dec.Delegation, job).TaskID == ""
	isInAdvance := hasNoTask && dec.spec.Continues.Digest == ""
	switch {
	case !StaysFinished(job) && (isInAdvance || (hasNoTask && hasMissedTaskStart(job)) || len(listTasks(job)) == 0):
		// After a restore or a rebuild, the job may still find the task that the reply is for.
		return dec.explain(textNotBound, "target", job.Name)
	case isInAdvance && CanRetry(job):
		return ExplainFailedDependency(job)
	case job.Status.Phase == v1alpha1.PhaseCompleted && job.Status.TaskID != "":
		return dec.explain(textTaskEnded, "task", job.Status.TaskID, "state", string(job.Status.State), "target", job.Name)
	case isInAdvance && job.Status.TaskID == "":
		return dec.explain(textNoTask, "target", job.Name)
	}
	return dec.explain(textTaskGone, "target", job.Name)
}

// claimQuestion waits for the question that the message replies to, and claims it. It returns nil if it may be sent.
func (dec *decision) claimQuestion() Step {
	if dec.spec.Continues == nil {
		return nil
	}
	if p := firstProblem(dec.checkJob, dec.checkQuestion); p != nil {
		return dec.reportNotSent(p, dec.waitForDeadline())
	}
	if dec.attempt == nil { // later attempts verify it when their backoff is over
		if step := dec.verifyQuestion(); step != nil {
			return step
		}
	}
	return dec.writeClaim()
}

// checkQuestion returns why the job's task doesn't accept the reply now, as far as the job's status shows.
func (dec *decision) checkQuestion() *Problem {
	job := dec.Related.Job
	position := findQuestion(dec.Delegation, job)
	switch {
	case hasTaskEnded(job):
		return dec.explainNoOpenTask(job)
	case isCanceledOrDeleted(job):
		return dec.explain(textJobCanceled, "target", job.Name)
	case dec.isQuestionAmbiguous():
		return dec.explain(textUnclearPosition, "target", job.Name)
	case dec.isQuestionClosed():
		return dec.explainClosed(position)
	case position.TaskID == "":
		return dec.explain(textNotAsking,
			"task", job.Status.TaskID, "state", string(job.Status.State), "number", fmt.Sprint(position.Number))
	case findClaimOf(job, dec.Delegation) != nil:
		return nil
	}
	return firstProblem(dec.checkClaim, dec.checkEarlierReplies)
}

// isQuestionAmbiguous reports whether the operator can't tell which question the reply is for. That happens if the
// reply has no digest and the operator hasn't seen all questions of the task. Such a reply may have been written before
// a restore or a rebuild, for an earlier question.
func (dec *decision) isQuestionAmbiguous() bool {
	job, to := dec.Related.Job, dec.spec.Continues
	asked, open := job.Status.Questions, job.Status.OpenQuestion()
	hasGap := len(asked) > 0 && len(asked) < maxQuestions && asked[0].Number > 1
	switch {
	case to.Digest != "":
		return false
	case open != nil && open.NumberUncertain:
		return true
	case dec.attempt != nil, !hasMissedTaskStart(job) && !hasGap:
		return false
	}
	// Without a messageId of its own, the reply can't be found in the earlier task that it may have gone to.
	return to.Question == 0 || dec.skipsOpenQuestion() || (dec.hasIDFromUID() && readRetry(job).EarlierTasks > 0)
}

// skipsOpenQuestion reports whether the reply names a later question than the open one, which is the first that the
// operator has seen and has no reply. A task's history doesn't show questions that ended without a message. So the
// operator's count may be too low, and the reply may be meant for the open question.
func (dec *decision) skipsOpenQuestion() bool {
	job := &dec.Related.Job.Status
	open := job.OpenQuestion()
	if open == nil || len(job.Questions) > 1 || open.Reply != nil || dec.spec.Continues.Question <= open.Number {
		return false
	}
	return !slices.ContainsFunc(dec.Related.Replies, func(other *v1alpha1.Delegation) bool {
		return other.Spec.Continues.Question == open.Number
	})
}

// isQuestionClosed reports whether the job has moved past the reply's question. A reply with a digest is never for a
// future question, because its author has already read the question.
func (dec *decision) isQuestionClosed() bool {
	job := dec.Related.Job
	position, open := findQuestion(dec.Delegation, job), job.Status.OpenQuestion()
	switch {
	case cmp.Or(position.TaskID, job.Status.TaskID) != job.Status.TaskID, dec.envelope.TaskID != job.Status.TaskID:
		return true // the reply stays with an earlier task
	case open != nil && open.Number == position.Number:
		// If it waited, the reply would go to the next question.
		return position.TaskID != "" && !acceptsReply(open, dec.Delegation)
	}
	return position.Number <= countQuestions(&job.Status) || position.TaskID != "" || dec.spec.Continues.Digest != ""
}

// asksOtherQuestion reports whether the task has moved on to another question since the reply was attempted. If the
// first attempt never arrived, a copy would then reply to the wrong question. It also compares the content of the
// questions, because a restore resets their numbers.
func (dec *decision) asksOtherQuestion() bool {
	job := dec.Related.Job
	if job == nil || job.Status.TaskID != dec.envelope.TaskID {
		return false
	}
	open := job.Status.OpenQuestion()
	return open != nil &&
		(dec.isQuestionClosed() || dec.isQuestionAmbiguous() || knownToDiffer(open.Fingerprint.Message, dec.attempt.Question))
}

// explainClosed says what the job does instead of asking the reply's question.
func (dec *decision) explainClosed(position v1alpha1.QuestionPosition) *Problem {
	job := dec.Related.Job
	for i := range job.Status.Questions {
		q := &job.Status.Questions[i]
		if q.Number == position.Number && q.IsReplied() && cmp.Or(position.TaskID, job.Status.TaskID) == job.Status.TaskID {
			return dec.explain(textLostQuestion, "other", q.Reply.Name)
		}
	}
	switch open := job.Status.OpenQuestion(); {
	case open != nil && !acceptsReply(open, dec.Delegation):
		return dec.explain(textRepeatedQuestion, "target", job.Name)
	case open != nil:
		return dec.explain(textOtherQuestion, "question", open.Preview, "target", job.Name)
	}
	return dec.explain(textNoQuestion, "state", string(job.Status.State))
}

// checkClaim blocks the reply while another reply has a claim and may still arrive, even for an earlier question.
func (dec *decision) checkClaim() *Problem {
	claim, replier := FindClaim(dec.Related.Job), dec.Related.Replier
	if claim == nil || claim.Time != nil || claim.UID == dec.Delegation.UID || replier == nil || StaysFinished(replier) {
		return nil
	}
	return dec.explain(textReplied, "other", claim.Name)
}

// checkEarlierReplies blocks the reply if another reply without a claim goes first: a reply that may have been sent, or
// else the oldest waiting reply to the same question. A sent reply has no claim if the job was restored without its
// status.
func (dec *decision) checkEarlierReplies() *Problem {
	job, oldest := dec.Related.Job, dec.Delegation
	position := findQuestion(dec.Delegation, job)
	for _, other := range dec.Related.Replies {
		switch {
		case other.UID == dec.Delegation.UID:
		case hasOpenAttempt(other, job.Status.TaskID):
			return dec.explain(textReplied, "other", other.Name)
		case IsWaiting(other) && isOlder(other, oldest) && findQuestion(other, job) == position:
			oldest = other
		}
	}
	if oldest == dec.Delegation {
		return nil
	}
	return dec.explain(textOlderReply, "other", oldest.Name)
}

// IsWaiting reports whether d waits for its first attempt, and is neither suspended nor being deleted.
func IsWaiting(d *v1alpha1.Delegation) bool {
	return !StaysFinished(d) && !HasBegun(d) && d.DeletionTimestamp == nil && !d.Spec.Suspend
}

// hasOpenAttempt reports whether a reply may have reached a task, and the operator is still finding out.
func hasOpenAttempt(reply *v1alpha1.Delegation, task string) bool {
	isReleased := reply.DeletionTimestamp != nil && !slices.Contains(reply.Finalizers, v1alpha1.DeliveryFinalizer)
	if StaysFinished(reply) || isReleased {
		return false
	}
	journal, _ := ReadJournal(reply)
	attempt, s := journal.Attempt, &reply.Status
	if attempt == nil && wasAttempted(reply) {
		attempt = restoreAttempt(reply, Envelope{TaskID: task})
	}
	return attempt != nil && attempt.Task == task &&
		(s.Attempts < attempt.Number || s.Delivery.State != v1alpha1.DeliveryNotAccepted)
}

// verifyQuestion polls the task and compares the reply's question with what the agent asks now. The job's status isn't
// enough, since it is as old as the job's last poll, or as a restored backup. It returns nil if the reply may be sent.
func (dec *decision) verifyQuestion() Step {
	if dec.spec.Continues == nil {
		return nil
	}
	call := Call{Operation: GetTask, TaskID: dec.envelope.TaskID, Until: dec.capAtDeadline(time.Time{})}
	r, isUnsent := dec.readPoll(call.Key()), dec.isUnsent()
	// Ignore a start in the future: no poll could be newer.
	hasAttempt := dec.attempt != nil && dec.hasPassed(dec.attempt.Started)
	switch {
	case r == nil,
		r.Outcome == wire.Accepted && (r.isFromEarlierPass || (hasAttempt && r.Started.Before(dec.attempt.Started))):
		return call // each attempt needs a poll of its own
	case dec.spec.Continues.Digest == "" && (r.Outcome == wire.Absent || r.Outcome == wire.Refused):
		return nil // some agents accept replies to tasks that they don't show
	case r.Outcome == wire.Absent && !isUnsent && r.At.Sub(r.Since) >= taskLostAfter:
		return dec.makeReplyUnknown() // a person's Resend has no deadline, and would wait for ever
	case r.Task == nil:
		next := r.At.Add(max(lookupInterval(r.At.Sub(r.Since)), min(r.RetryAfter, maxRetryAfter)))
		if !dec.Now.Before(next) {
			return call
		}
		wait := Wait{Until: dec.capAtDeadline(next)}
		switch {
		case r.isFromEarlierPass || !isUnsent:
			return wait
		case r.Outcome == wire.Absent:
			return dec.reportNotSent(dec.explain(textTaskNotShown, "target", dec.spec.Continues.Name), wait)
		}
		return dec.reportNotSent(dec.explainFailedCall(r, dec.explain(textCantVerify, "code", r.Code)), wait)
	case dec.asksQuestion(r.Task):
		return nil
	case isUnsent && r.Task.State.Interrupted():
		question := quoteQuestion(r.Task, dec.Related.Job)
		p := dec.explain(textOtherQuestion, "question", question, "target", dec.spec.Continues.Name)
		return dec.reportNotSent(p, Wait{})
	case isUnsent && r.Task.State.Terminal():
		p := dec.explain(textTaskEnded, "task", r.Task.ID, "state", string(r.Task.State), "target", dec.spec.Continues.Name)
		return dec.reportNotSent(p, Wait{})
	case isUnsent:
		return dec.reportNotSent(dec.explain(textNoQuestion, "state", string(r.Task.State)), Wait{})
	case r.Task.State.Interrupted(), !r.Task.State.Terminal() && len(r.Task.History) > 0:
		return dec.makeReplyUnknown() // if the first copy never arrived, this one would reply to another question
	}
	return nil
}

// readPoll returns the poll that a reply's question is compared with. A task that was cut off can't confirm a digest,
// so it counts as a failed poll.
func (dec *decision) readPoll(key CallKey) *Result {
	r := dec.Calls[key]
	if r == nil || r.Task == nil || !r.Task.IsCutOff || dec.spec.Continues.Digest == "" {
		return r
	}
	failed := *r
	failed.Exchange = wire.Exchange{Outcome: wire.Ambiguous, Code: wire.CodeResponseTooLarge}
	return &failed
}

// asksQuestion reports whether a polled task still asks the reply's question. With a digest it has to show exactly that
// question. Without one, it must show no sign of a later question.
func (dec *decision) asksQuestion(t *wire.Task) bool {
	job := dec.Related.Job
	open, shown := job.Status.OpenQuestion(), fingerprintQuestion(t)
	switch {
	case dec.attempt != nil && t.HasMessageAfter(dec.attempt.After, dec.envelope.MessageID):
		return false
	case open == nil:
		return dec.spec.Continues.Digest == ""
	case t.HasMessageAfter(open.Fingerprint.LastUserMessageID, dec.envelope.MessageID):
		return false
	case open.Repeated && (knownToDiffer(shown.MessageID, open.Fingerprint.MessageID) || t.State != job.Status.State):
		return false // the agent didn't repeat the question; it was slow, and has moved on
	case dec.spec.Continues.Digest == "":
		hasMovedOn := knownToDiffer(shown.Message, open.Fingerprint.Message) || (dec.isUnsent() && !t.State.Interrupted())
		return !hasMovedOn || !isNewer(t, job.Status.StateTime)
	}
	now := *open
	now.Fingerprint = mergeFingerprints(shown, open.Fingerprint)
	return t.State.Interrupted() && !dec.isQuestionClosed() && digestQuestion(t.ID, &now) == dec.spec.Continues.Digest
}

// makeReplyUnknown makes a reply Unknown instead of sending a copy: the agent may have the reply, and its question is
// closed. It first waits for the deadline of the attempt.
func (dec *decision) makeReplyUnknown() Step {
	if end := dec.attempt.Deadline; dec.Now.Before(end) {
		return Wait{Until: end}
	}
	return dec.recordUnknown(textUnknownReply)
}

// writeClaim returns the write that reserves the job's open question for this reply; nil if the reply has the claim.
func (dec *decision) writeClaim() Step {
	job := dec.Related.Job
	if isClaimOf(job.Status.OpenQuestion(), dec.Delegation) {
		return nil
	}
	status := job.Status.DeepCopy()
	status.LatestQuestion().Reply = dec.describeReply()
	return UpdateJob{Job: job, Update: Update{Status: *status}}
}

// describeReply returns the reply's entry in the job's status.questions. It sets HasMore if the reply has metadata or
// parts that the preview doesn't show, since an agent may read an approval from those.
func (dec *decision) describeReply() *v1alpha1.Reply {
	var texts []string
	hasMore := dec.spec.Message.Metadata != nil
	for _, part := range dec.spec.Message.Parts {
		switch {
		case part.Text != nil:
			texts = append(texts, shorten(*part.Text))
		case part.Data != nil:
			texts = append(texts, shorten(string(part.Data.Raw)))
		}
		hasMore = hasMore || part.Metadata != nil || (part.Text == nil && part.Data == nil)
	}
	return &v1alpha1.Reply{
		Name: dec.Delegation.Name, UID: dec.Delegation.UID, Author: dec.spec.Author,
		Preview: shorten(strings.Join(texts, " ")), HasMore: hasMore,
	}
}

// isAcceptedInJob reports whether the job's status says that the agent has accepted this reply.
func (dec *decision) isAcceptedInJob() bool {
	if dec.Related.Job == nil {
		return false
	}
	q := findClaimOf(dec.Related.Job, dec.Delegation)
	return q != nil && q.IsReplied()
}

// awaitsResponse reports whether another process may still receive a response to the reply that has more than the
// polled task. Some agents return the result only in that response. If the poll marked the question as replied, the job
// could finish without the result.
func (dec *decision) awaitsResponse(polled *wire.Task) bool {
	a := dec.attempt
	if a == nil || a.Holder == dec.Self || !dec.Now.Before(a.Deadline) {
		return false
	}
	asksNext := polled.State.Interrupted() && knownToDiffer(fingerprintQuestion(polled).Message, a.Question)
	return len(polled.Artifacts) == 0 && !asksNext
}

// mayMissConcurrentAttempt reports whether the reply has its claim but no attempt that may have arrived. If the task
// shows the reply anyway, most likely another process is making an attempt that this version of the object doesn't show
// yet.
func (dec *decision) mayMissConcurrentAttempt() bool {
	job := dec.Related.Job
	return job != nil && findClaimOf(job, dec.Delegation) != nil && !dec.isAcceptedInJob() && dec.isUnsent()
}

// completeReply finishes a reply that the agent has accepted. r is nil if only the job's status shows the acceptance.
func (dec *decision) completeReply(s *statusDraft, r *Result) Step {
	if r != nil {
		if step := dec.passResponseToJob(r); step != nil {
			return step
		}
	}
	dec.recordAcceptance(s)
	s.TaskID, s.ContextID = dec.envelope.TaskID, dec.envelope.ContextID
	switch job := dec.Related.Job; {
	case r != nil && r.Task != nil:
		s.State = r.Task.State
	case job != nil && job.Status.TaskID == s.TaskID:
		s.State = job.Status.State
	}
	s.report(dec.explain(textReplyAccepted, "task", s.TaskID, "target", dec.spec.Continues.Name))
	switch {
	case r != nil && r.Response != nil:
		return dec.updateWithContent(s, r) // the job has the response too, until its task shows artifacts
	case r != nil && r.Operation == SendMessage && len(r.Task.Artifacts) > 0 && !dec.isAcceptedInJob():
		return dec.updateWithContent(s, r) // the job has finished or is gone, and the results would be lost
	}
	return dec.updateWithOutcome(s)
}

// passResponseToJob writes a response to the job like the result of a poll, and marks the question as replied. It
// returns nil if the job has both already, or doesn't follow that task any more.
func (dec *decision) passResponseToJob(r *Result) Step {
	job := dec.Related.Job
	if job == nil || job.Status.TaskID != dec.envelope.TaskID || hasTaskEnded(job) || dec.isAcceptedInJob() {
		return nil
	}
	marked := job.DeepCopy()
	q := findClaimOf(marked, dec.Delegation)
	if open := marked.Status.OpenQuestion(); q == nil && open != nil && dec.mayHaveReached(open, r) {
		q, open.Reply = open, dec.describeReply()
	}
	if q == nil {
		return nil
	}
	q.Reply.Time = stampTime(dec.Now)

	forJob, _ := newDecision(State{Now: dec.Now, Self: dec.Self, Delegation: marked, Agent: dec.Agent})
	forJob.sentID = dec.envelope.MessageID
	s, isStored := forJob.newDraft(), false
	// The response to a copy may be about an earlier question. Content that can't be stored now is left to the job's next
	// poll.
	isCurrent := q == marked.Status.LatestQuestion() && r.StoreError == ""
	if isCurrent && r.Task != nil && forJob.isTaskUpdate(r) {
		isStored = forJob.recordTask(s, r)
	} else {
		s.report(forJob.describeTask(s))
	}
	update := Update{Status: s.DelegationStatus, Event: describeChange(&job.Status, &s.DelegationStatus)}
	if isStored || (isCurrent && r.hasResults()) {
		update.Returned = r
	}
	return UpdateJob{Job: job, Update: update}
}

// mayHaveReached reports whether a reply that lost its claim in a restore may just have reached the open question.
func (dec *decision) mayHaveReached(open *v1alpha1.Question, r *Result) bool {
	return r.Operation == SendMessage && open.Reply == nil && !knownToDiffer(open.Fingerprint.Message, r.Attempt.Question)
}
