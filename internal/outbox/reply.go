// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// replyDecision is the decision about a reply. A reply is one message to the question that has its digest. The reply
// checks that the agent still asks that question, and claims it in the job's status. Only then is it sent. The agent's
// response is written to the job, and the same write marks the question as replied. After that the reply is Completed,
// and only the job polls the task.
type replyDecision struct{ *decision }

func (replyDecision) mayHavePredecessor() bool { return false } // a reply starts no task

// listLookups looks the reply up in the task that has asked its question, since a digest belongs to one task. If the
// latest task doesn't show the question, that may be any task of the job.
func (dec replyDecision) listLookups() (calls []Call) {
	job := dec.Related.Job
	if !isJob(job) || dec.hasOtherAgent(job) {
		return nil
	}
	tasks := job.Tasks
	if dec.findQuestion() != nil {
		tasks = []string{job.TaskID}
	}
	for _, task := range tasks {
		calls = append(calls, Call{
			Operation: wire.SearchTask, TaskID: task, Query: wire.Query{MessageID: dec.envelope.MessageID},
			Until: dec.capAtDeadline(time.Time{}),
		})
	}
	return calls
}

func (dec replyDecision) isWithdrawn() bool {
	return dec.record.IsStopped() || dec.Related.Job == nil || dec.Related.Job.IsStopped
}

// isOutdated reports whether the task has moved on to another question since the reply was attempted. If the first
// attempt never arrived, a copy would then reply to the wrong question.
func (dec replyDecision) isOutdated() bool {
	job := dec.Related.Job
	return job != nil && job.TaskID == dec.envelope.TaskID && job.OpenQuestion() != nil && !dec.isQuestionOpen()
}

// isQuestionOpen reports whether the job's status shows that the task waits for a reply to this reply's question.
func (dec replyDecision) isQuestionOpen() bool {
	job := dec.Related.Job
	if job == nil || job.TaskID != dec.envelope.TaskID {
		return false
	}
	open := job.OpenQuestion()
	return open != nil && open.Digest == dec.spec.Continues.Digest
}

// hasOpenQuestionClaim reports whether this reply has claimed the job's open question.
func (dec replyDecision) hasOpenQuestionClaim() bool {
	claim := dec.Related.Job.OpenQuestion().Reply
	return claim != nil && claim.UID == dec.Delegation.UID
}

func (dec replyDecision) requireOpenQuestion() Step {
	return dec.holdOrEnd(firstProblem(dec.checkJob, dec.checkQuestion))
}

// requireQuestionForResend requires that the question is still open, because the agent may take a second copy for a
// further reply. A task that has ended can take no reply.
func (dec replyDecision) requireQuestionForResend() Step {
	switch {
	case dec.Related.Job.HasTaskEnded():
		return nil
	case !dec.isQuestionOpen():
		return dec.makeReplyUnknown()
	}
	return dec.holdOrEnd(dec.checkQuestion())
}

// checkQuestion returns why the job's task doesn't accept the reply now, as far as the job's status shows.
func (dec replyDecision) checkQuestion() *record.Report {
	switch job := dec.Related.Job; {
	case job.HasTaskEnded():
		return dec.explainNoOpenTask(job)
	case job.IsStopped:
		return dec.explain(textJobCanceled, "target", job.Name)
	case !dec.isQuestionOpen():
		return dec.explainClosed()
	case dec.hasOpenQuestionClaim():
		return nil
	}
	return firstProblem(dec.checkSelfApproval, dec.checkClaim, dec.checkEarlierReplies)
}

// explainClosed says what the job does instead of asking the reply's question.
func (dec replyDecision) explainClosed() *record.Report {
	job := dec.Related.Job
	if q := dec.findQuestion(); q != nil && q.IsReplied() {
		return dec.explain(textLostQuestion, "other", q.Reply.Name)
	}
	if open := job.OpenQuestion(); open != nil {
		return dec.explain(textOtherQuestion, "question", open.Preview, "target", job.Name)
	}
	return dec.explain(textNoQuestion, "state", spellState(job.State))
}

// checkSelfApproval enforces spec.preventSelfApproval of the RemoteAgent. An admission policy ensures that spec.author
// names the user who created a Delegation.
func (dec replyDecision) checkSelfApproval() *record.Report {
	switch job := dec.Related.Job; {
	case !dec.Agent.PreventsSelfApproval:
		return nil
	case job.Author == "":
		return dec.explain(textJobWithoutAuthor, "target", job.Name)
	case dec.spec.Author == "" || dec.spec.Author == job.Author:
		return dec.explain(textSelfApproval, "author", job.Author, "target", job.Name)
	}
	return nil
}

// checkClaim blocks the reply while another reply has a claim and may still arrive, even for an earlier question.
func (dec replyDecision) checkClaim() *record.Report {
	claim, replier := dec.Related.Job.LatestClaim(), dec.Related.Replier
	isPending := claim != nil && claim.Time == nil && replier != nil && !replier.Lifecycle.IsFinished()
	if !isPending || claim.UID == dec.Delegation.UID {
		return nil
	}
	return dec.explain(textReplied, "other", claim.Name)
}

// checkEarlierReplies blocks the reply if another reply without a claim goes first: a reply that may have been sent, or
// else the oldest waiting reply to the same question. A sent reply has no claim if the job was restored without its
// status.
func (dec replyDecision) checkEarlierReplies() *record.Report {
	oldest := dec.record.Summarize()
	for _, other := range dec.Related.Replies {
		switch {
		case other.UID == dec.Delegation.UID, other.Lifecycle.IsFinished():
		case hasOpenAttempt(other, dec.Related.Job.TaskID):
			return dec.explain(textReplied, "other", other.Name)
		case other.Record.IsWaiting() && other.IsOlderThan(oldest) && other.Continues.Digest == dec.spec.Continues.Digest:
			oldest = other
		}
	}
	if oldest.UID == dec.Delegation.UID {
		return nil
	}
	return dec.explain(textOlderReply, "other", oldest.Name)
}

// yieldToOtherClaim sends no copy if another reply has the claim. A restore without the status drops this reply's
// claim.
func (dec replyDecision) yieldToOtherClaim() Step {
	if dec.Related.Job.OpenQuestion() != nil && dec.checkClaim() != nil {
		return dec.makeReplyUnknown()
	}
	return nil
}

// verifyQuestion polls the task and compares the reply's question with what the agent asks now. The job's status isn't
// enough, since it is as old as the job's last poll, or as a restored backup.
func (dec replyDecision) verifyQuestion() Step {
	call := Call{Operation: wire.GetTask, TaskID: dec.envelope.TaskID, Until: dec.capAtDeadline(time.Time{})}
	r, step := dec.planCall(call, dec.beforeEachAttempt)
	switch {
	case step != nil:
		return step
	case r.Task == nil || r.Task.IsCutOff:
		return dec.requireReadableTask(r)
	case dec.asksQuestion(r.Task):
		return nil
	case dec.record.IsUnsent():
		return dec.holdOrEnd(dec.explainOtherState(r.Task))
	case r.Task.State.Interrupted(), !r.Task.State.Terminal() && len(r.Task.History) > 0:
		return dec.makeReplyUnknown() // if the first copy never arrived, this one would reply to another question
	}
	return nil
}

// beforeEachAttempt is the pace of the poll that verifies the question. Each attempt needs a poll of its own.
func (dec replyDecision) beforeEachAttempt(r *CallResult) time.Time {
	switch a := dec.attempt; {
	case dec.isTaskLost(r):
		return time.Time{}
	case r.Outcome != wire.Accepted, r.Task != nil && r.Task.IsCutOff:
		return afterFailure(r)
	case a != nil && r.Started.Before(a.Started) && dec.hasPassed(a.Started):
		return dec.Now // if the attempt's start is in the future, no poll can be newer
	}
	return dec.inEachPass(r)
}

// isTaskLost reports whether the agent has denied for a while that it has the task to which the reply may have gone.
func (dec replyDecision) isTaskLost(r *CallResult) bool {
	return r.Outcome == wire.Absent && !dec.record.IsUnsent() && r.At.Sub(r.Since) >= taskLostAfter
}

// requireReadableTask holds the reply back after a poll that can't confirm its question.
func (dec replyDecision) requireReadableTask(r freshResult) Step {
	switch {
	case dec.isTaskLost(r.CallResult):
		return dec.makeReplyUnknown() // a person's Resend has no deadline, and would wait for ever
	case dec.keepsFailing(r.CallResult):
		return dec.reportHold(dec.explainLastingFailure(textCanNeverAsk, r.CallResult), r.untilNext)
	case !dec.record.IsUnsent():
		return r.untilNext
	case r.Outcome == wire.Absent:
		return dec.reportNotSent(dec.explain(textTaskNotShown, "target", dec.spec.Continues.Name), r.untilNext)
	case r.Task != nil:
		return dec.reportNotSent(dec.explain(textCantVerify, "code", wire.CodeResponseTooLarge), r.untilNext)
	}
	return dec.reportNotSent(dec.explainFailedCall(r.CallResult, dec.explain(textCantVerify, "code", r.Code)), r.untilNext)
}

// asksQuestion reports whether a polled task still asks exactly the reply's question.
func (dec replyDecision) asksQuestion(t *wire.Task) bool {
	if !dec.isQuestionOpen() || !t.State.Interrupted() {
		return false
	}
	job := dec.Related.Job
	open, shown := *job.OpenQuestion(), fingerprintQuestion(t)
	switch {
	case t.HasMessageAfter(open.Fingerprint.LastUserMessageID, dec.envelope.MessageID):
		return false
	case open.Repeated && (knownToDiffer(shown.MessageID, open.Fingerprint.MessageID) || t.State != job.State):
		return false // the agent didn't repeat the question; it was slow, and has moved on
	}
	open.Fingerprint = mergeFingerprints(shown, open.Fingerprint)
	return digestQuestion(t.ID, &open) == dec.spec.Continues.Digest
}

// explainOtherState says what a polled task does instead of asking the reply's question.
func (dec replyDecision) explainOtherState(t *wire.Task) *record.Report {
	switch job := dec.Related.Job; {
	case t.State.Interrupted():
		return dec.explain(textOtherQuestion, "question", quoteQuestion(t, job.Store), "target", job.Name)
	case t.State.Terminal():
		return dec.explain(textTaskEnded, "state", spellState(t.State), "target", job.Name)
	}
	return dec.explain(textNoQuestion, "state", spellState(t.State))
}

// makeReplyUnknown makes a reply Unknown instead of sending a copy: the agent may have the reply, and its question is
// closed. It first waits for the deadline of the attempt.
func (dec replyDecision) makeReplyUnknown() Step {
	if end := dec.attempt.Deadline; dec.Now.Before(end) {
		return Wait{Until: end}
	}
	return dec.recordUnknown(textUnknownReply)
}

// claimQuestion reserves the job's open question for this reply.
func (dec replyDecision) claimQuestion() Step {
	if !dec.isQuestionOpen() || dec.hasOpenQuestionClaim() {
		return nil
	}
	job := dec.Related.Job.Record.Delegation
	status := job.Status.DeepCopy()
	status.LatestQuestion().Reply = dec.describeReply()
	return UpdateJob{Job: job, Update: Update{Status: *status}}
}

// describeReply returns the reply's entry in the job's status.questions. It sets HasMore if the reply has metadata or
// parts that the preview doesn't show, since an agent may read an approval from those.
func (dec replyDecision) describeReply() *v1alpha1.Reply {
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

// recordRefusal depends on the state of the task, because agents use different errors to refuse a reply.
func (dec replyDecision) recordRefusal(s *statusDraft, r *CallResult) {
	switch t := r.Task; {
	case t != nil && t.State.Terminal():
		target := dec.spec.Continues.Name
		s.report(dec.explain(textTaskEnded, "state", spellState(t.State), "target", target))
	case t != nil && isRefusedWhileBusy(r):
		dec.planNextAttempt(s, r, attemptBackoff)
		p := dec.explain(textTaskBusy, "code", r.Code)
		if s.Delivery.State == v1alpha1.DeliveryOpen {
			p.Phase = v1alpha1.PhaseSending
		}
		s.report(p)
	default:
		dec.recordFinalRefusal(s, r)
	}
}

// maxBusyAttempts is how often the operator sends a reply that the agent refuses although its task asks. With the
// backoff, these attempts take about five minutes.
const maxBusyAttempts = 16

// isRefusedWhileBusy reports whether the agent has refused a reply only because it was still working. A task may show
// its question a moment before it accepts replies. The refusal of a task that asks is final if it is about the content
// of the reply, and after maxBusyAttempts.
func isRefusedWhileBusy(r *CallResult) bool {
	isAboutContent := r.Code == wire.CodeInvalidParams || r.Code == wire.CodeContentTypeNotSupported
	return !r.Task.State.Interrupted() || (!isAboutContent && r.Attempt.Number < maxBusyAttempts)
}

// findAcceptance also counts a poll whose history has the reply.
func (dec replyDecision) findAcceptance() *CallResult {
	if found := dec.findAcceptedOrListed(); found != nil || dec.crossNamespaceIDs || dec.envelope.TaskID == "" {
		return found
	}
	r := dec.Calls[CallKey{wire.GetTask, dec.envelope.TaskID}]
	if r != nil && r.Task != nil && slices.Contains(r.Task.History, dec.envelope.MessageID) &&
		!dec.awaitsResponse(r.Task) {
		return r
	}
	return nil
}

// awaitsResponse reports whether another process may still receive a response to the reply that has more than the
// polled task. Some agents return the result only in that response. If the poll marked the question as replied, the job
// could finish without the result.
func (dec replyDecision) awaitsResponse(polled *wire.Task) bool {
	a := dec.attempt
	if a == nil || a.Holder == dec.Self || !dec.Now.Before(a.Deadline) {
		return false
	}
	q := dec.findQuestion()
	asksNext := q != nil && polled.State.Interrupted() &&
		knownToDiffer(fingerprintQuestion(polled).Message, q.Fingerprint.Message)
	return len(polled.Artifacts) == 0 && !asksNext
}

// accept completes the reply if a call or the job's status shows that the agent has accepted it.
func (dec replyDecision) accept(found *CallResult) Step {
	switch want := dec.findResolution(); {
	case found == nil && dec.isAcceptedInJob() && (want == nil || want.Action != v1alpha1.ResolutionDone):
		return dec.bindTask(dec.newDraft(), nil)
	case found == nil:
		return nil
	case found.Operation == wire.SendMessage && found.StoreError != "":
		return dec.reportUnstoredResponse(found)
	}
	s := dec.draftAcceptance(found)
	isInEarlierTask := found.Operation == wire.SearchTask && found.Task.ID != dec.envelope.TaskID
	if isInEarlierTask {
		dec.envelope.TaskID, dec.envelope.ContextID = found.Task.ID, found.Task.ContextID
	}
	if found.Operation != wire.SendMessage && dec.status.RecoveredBy == "" && dec.mayMissConcurrentAttempt() {
		// Write the reply first: unlike a write of the job, this conflicts if the cached reply is stale.
		return dec.planUpdate(s, nil)
	}
	return dec.bindTask(s, found)
}

// findOwnClaim returns this reply's claim on a question of the job; nil if it has none.
func (dec replyDecision) findOwnClaim() *record.Claim {
	if dec.Related.Job == nil {
		return nil
	}
	return dec.Related.Job.FindClaimOf(dec.Delegation.UID)
}

// isAcceptedInJob reports whether the job's status says that the agent has accepted this reply.
func (dec replyDecision) isAcceptedInJob() bool {
	claim := dec.findOwnClaim()
	return claim != nil && claim.Time != nil
}

// mayMissConcurrentAttempt reports whether the reply has its claim but no attempt that may have arrived. If the task
// shows the reply anyway, most likely another process is making an attempt that this version of the object doesn't show
// yet.
func (dec replyDecision) mayMissConcurrentAttempt() bool {
	return dec.findOwnClaim() != nil && !dec.isAcceptedInJob() && dec.record.IsUnsent()
}

// bindTask finishes a reply that the agent has accepted. r is nil if only the job's status shows the acceptance.
func (dec replyDecision) bindTask(s *statusDraft, r *CallResult) Step {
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
	case job != nil && job.TaskID == s.TaskID:
		s.State = job.State
	}
	t, task := textReplyAccepted, s.TaskID
	if r != nil && r.DirectMessage != nil && len(r.Others) > 0 {
		t, task = textReplyStartedTask, r.Others[0]
	}
	s.report(dec.explain(t, "task", task, "target", dec.spec.Continues.Name))
	switch {
	case r != nil && r.DirectMessage != nil:
		return dec.planUpdateWithContent(s, r) // the job has the response too, until its task shows artifacts
	case r != nil && r.Operation == wire.SendMessage && len(r.Task.Artifacts) > 0 && !dec.isAcceptedInJob():
		return dec.planUpdateWithContent(s, r) // the job has finished or is gone, and the results would be lost
	}
	return dec.planUpdateWithOutcome(s)
}

// markDone marks the question as replied, as an empty response to the reply would.
func (dec replyDecision) markDone(*statusDraft) Step {
	return dec.passResponseToJob(&CallResult{Operation: wire.SendMessage})
}

// passResponseToJob writes a response to the job like the result of a poll, and marks the question as replied. It
// returns nil if the job has both already, or doesn't follow that task any more.
func (dec replyDecision) passResponseToJob(r *CallResult) Step {
	job := dec.Related.Job
	if job == nil || job.Lifecycle.IsFinished() || job.TaskID != dec.envelope.TaskID || job.HasTaskEnded() ||
		dec.isAcceptedInJob() {
		return nil
	}
	marked := job.Record.DeepCopy()
	q := record.FindQuestionOf(dec.Delegation, marked)
	switch {
	case dec.findOwnClaim() != nil:
	case r.Operation == wire.SendMessage && dec.isQuestionOpen() && q.Reply == nil:
		q.Reply = dec.describeReply() // a restore without the status has dropped the claim
	default:
		return nil
	}
	q.Reply.Time = stampTime(dec.Now)

	forJob := jobDecision{newDecision(State{Now: dec.Now, Self: dec.Self, Delegation: marked, Agent: dec.Agent})}
	s, isStored := forJob.newDraft(), false
	// The response to a copy may be about an earlier question. Content that can't be stored now is left to the job's next
	// poll.
	isCurrent := q == marked.Status.LatestQuestion() && r.StoreError == ""
	if isCurrent && r.Task != nil && forJob.isTaskUpdate(r) {
		isStored = forJob.recordTask(s, r, dec.envelope.MessageID)
	} else {
		s.report(forJob.describeTask(s))
	}
	update := Update{Status: s.DelegationStatus, Event: describeChange(&job.Record.Status, &s.DelegationStatus)}
	if isStored || (isCurrent && r.hasResults()) {
		update.Returned = r
	}
	return UpdateJob{Job: job.Record.Delegation, Update: update}
}
