// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file sends replies. A reply is one message to the question that has its digest. The reply checks that the agent
// still asks that question, and claims it in the job's status. Only then is it sent. The agent's response is written to
// the job, and the same write marks the question as replied. After that the reply is Completed, and only the job polls
// the task.

// FindQuestionOf returns the question that a reply is for; nil if the job is nil or doesn't show that question.
// A claim counts too, because the digest of a claimed question changes if the agent adds a result to it.
func FindQuestionOf(reply, job *v1alpha1.Delegation) *v1alpha1.Question {
	if job == nil {
		return nil
	}
	for i := range job.Status.Questions {
		if q := &job.Status.Questions[i]; q.Digest == reply.Spec.Continues.Digest || isClaimOf(q, reply) {
			return q
		}
	}
	return nil
}

// isQuestionOpen reports whether the job's status shows that the task waits for a reply to this reply's question.
func (dec *decision) isQuestionOpen() bool {
	job := dec.Related.Job
	if job == nil || job.Status.TaskID != dec.envelope.TaskID {
		return false
	}
	open := job.Status.OpenQuestion()
	return open != nil && open.Digest == dec.spec.Continues.Digest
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

// explainNoOpenTask says why a job has no task that takes the reply. The reply only waits if the job may still find the
// task that asked, after a restore or a rebuild.
func (dec *decision) explainNoOpenTask(job *v1alpha1.Delegation) *Problem {
	hasSeenQuestion := dec.attempt != nil || dec.status.Delivery.RepliesTo.TaskID != "" ||
		FindQuestionOf(dec.Delegation, job) != nil
	switch {
	case !StaysFinished(job) && (len(listTasks(job)) == 0 || (hasMissedTaskStart(job) && !hasSeenQuestion)):
		return dec.explain(textNotBound, "target", job.Name)
	case job.Status.Phase == v1alpha1.PhaseCompleted && job.Status.TaskID != "":
		return dec.explain(textTaskEnded, "task", job.Status.TaskID, "state", string(job.Status.State), "target", job.Name)
	}
	return dec.explain(textTaskGone, "target", job.Name)
}

// claimQuestion claims the question that the message replies to. It returns nil if the message may be sent.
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
	switch {
	case hasTaskEnded(job):
		return dec.explainNoOpenTask(job)
	case isCanceledOrDeleted(job):
		return dec.explain(textJobCanceled, "target", job.Name)
	case !dec.isQuestionOpen():
		return dec.explainClosed()
	case isClaimOf(job.Status.OpenQuestion(), dec.Delegation):
		return nil
	}
	return firstProblem(dec.checkSelfApproval, dec.checkClaim, dec.checkEarlierReplies)
}

// explainClosed says what the job does instead of asking the reply's question.
func (dec *decision) explainClosed() *Problem {
	job := dec.Related.Job
	if q := FindQuestionOf(dec.Delegation, job); q != nil && q.IsReplied() {
		return dec.explain(textLostQuestion, "other", q.Reply.Name)
	}
	if open := job.Status.OpenQuestion(); open != nil {
		return dec.explain(textOtherQuestion, "question", open.Preview, "target", job.Name)
	}
	return dec.explain(textNoQuestion, "state", string(job.Status.State))
}

// asksOtherQuestion reports whether the task has moved on to another question since the reply was attempted. If the
// first attempt never arrived, a copy would then reply to the wrong question.
func (dec *decision) asksOtherQuestion() bool {
	job := dec.Related.Job
	return job != nil && job.Status.TaskID == dec.envelope.TaskID && job.Status.OpenQuestion() != nil &&
		!dec.isQuestionOpen()
}

// checkSelfApproval enforces spec.preventSelfApproval of the RemoteAgent. An admission policy ensures that spec.author
// names the user who created a Delegation.
func (dec *decision) checkSelfApproval() *Problem {
	switch job := dec.Related.Job; {
	case !dec.Agent.PreventsSelfApproval:
		return nil
	case job.Spec.Author == "":
		return dec.explain(textJobWithoutAuthor, "target", job.Name)
	case dec.spec.Author == "" || dec.spec.Author == job.Spec.Author:
		return dec.explain(textSelfApproval, "author", job.Spec.Author, "target", job.Name)
	}
	return nil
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
	for _, other := range dec.Related.Replies {
		switch {
		case other.UID == dec.Delegation.UID:
		case hasOpenAttempt(other, job.Status.TaskID):
			return dec.explain(textReplied, "other", other.Name)
		case IsWaiting(other) && isOlder(other, oldest) && other.Spec.Continues.Digest == dec.spec.Continues.Digest:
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
	if r == nil || r.Task == nil || !r.Task.IsCutOff {
		return r
	}
	failed := *r
	failed.Exchange = wire.Exchange{Outcome: wire.Ambiguous, Code: wire.CodeResponseTooLarge}
	return &failed
}

// asksQuestion reports whether a polled task still asks exactly the reply's question.
func (dec *decision) asksQuestion(t *wire.Task) bool {
	if !dec.isQuestionOpen() || !t.State.Interrupted() {
		return false
	}
	job := dec.Related.Job
	open, shown := *job.Status.OpenQuestion(), fingerprintQuestion(t)
	switch {
	case t.HasMessageAfter(open.Fingerprint.LastUserMessageID, dec.envelope.MessageID):
		return false
	case open.Repeated && (knownToDiffer(shown.MessageID, open.Fingerprint.MessageID) || t.State != job.Status.State):
		return false // the agent didn't repeat the question; it was slow, and has moved on
	}
	open.Fingerprint = mergeFingerprints(shown, open.Fingerprint)
	return digestQuestion(t.ID, &open) == dec.spec.Continues.Digest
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
	q := FindQuestionOf(dec.Delegation, dec.Related.Job)
	asksNext := q != nil && polled.State.Interrupted() &&
		knownToDiffer(fingerprintQuestion(polled).Message, q.Fingerprint.Message)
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
	open := marked.Status.OpenQuestion()
	if q == nil && r.Operation == SendMessage && dec.isQuestionOpen() && open.Reply == nil {
		q, open.Reply = open, dec.describeReply() // a restore without the status has dropped the claim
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
