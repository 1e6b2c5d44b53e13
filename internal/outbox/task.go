// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file follows an accepted task: it polls the task, decides whether a response shows a change, and writes that
// change to the status.

const (
	// maxClockLead is how far an agent's clock may be ahead. It is large enough to cover a wrong time zone.
	maxClockLead = 24 * time.Hour
	// minUpdateInterval is the minimum time between two status writes for the progress of a running task.
	minUpdateInterval = time.Second
	// oldQuestionAfter is how long polls must keep showing a question before it counts although its timestamp is older
	// than status.stateTime.
	oldQuestionAfter = 5 * time.Second
	// pollErrorsAfter is how long an agent may respond to polls with errors before a person is needed.
	pollErrorsAfter = 5 * time.Minute
	// noProgressAfter is how long a running task may show no change without a warning.
	noProgressAfter = time.Hour
	// taskLostAfter is how long an agent must report an accepted task as not found before the task counts as lost.
	taskLostAfter = time.Minute
)

// planTask polls an accepted task until it ends, and cancels it if the spec says so.
func (dec jobDecision) planTask() Step {
	wait := Wait{Until: dec.nextDeadline()}
	update := dec.findTaskUpdate()
	awaitsReply := update != nil && (update.Task.State.Terminal() || update.Task.State.Interrupted()) &&
		dec.isReplyInFlight()
	switch next := dec.LastTaskUpdate.Add(minUpdateInterval); {
	case update == nil, awaitsReply:
	case update.StoreError == "" && dec.isMinorUpdate(update.Task) && dec.Now.Before(next):
		return Wait{Until: next, Poll: true}
	case update.StoreError == "":
		return dec.applyTask(dec.newDraft(), update)
	case update.Task.State.Terminal():
		return dec.reportUnstoredTask(dec.newDraft(), update, wait)
	}
	if dec.Agent.Problem != nil {
		return dec.reportAgentProblem(wait)
	}
	if step := cmp.Or(dec.planCancel(), dec.endCanceledQuestion()); step != nil {
		return step
	}
	if update != nil && update.Operation == wire.SendMessage { // a later poll may not return this question again
		return dec.reportTask(nil, wait)
	}
	return dec.planPoll(update, awaitsReply, wait)
}

// reportAgentProblem writes why an accepted task can't be polled.
func (dec jobDecision) reportAgentProblem(wait Wait) Step {
	p := dec.Agent.Problem
	switch {
	case p.IsTransient:
		return wait
	case p.Reason == v1alpha1.ReasonAgentUnreachable && dec.isOverdue() && dec.record.Delivery == record.Accepted:
		p = dec.explain(textOverdue)
	}
	return dec.reportTask(&record.Report{Reason: p.Reason, Message: p.Message}, wait)
}

// planPoll polls the task when the next poll is due. update is an update of the task that can't be written yet, or nil.
// awaitsReply says that the update waits for the response to a reply.
func (dec jobDecision) planPoll(update *CallResult, awaitsReply bool, wait Wait) Step {
	poll := dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
	if dec.isAfterOverdueGrace(poll) && poll.Task != nil && update == nil {
		return dec.reportTask(dec.explain(textTooLong), Wait{})
	}
	if !dec.Now.Before(dec.NextPoll) {
		return Call{Operation: wire.GetTask, TaskID: dec.status.TaskID, Until: dec.nextDeadline()}
	}
	wait.Until = earliest(wait.Until, dec.NextPoll)
	due := dec.questionRepeatTime()
	if awaitsReply {
		due = dec.replyDeadline()
	}
	for _, due := range []time.Time{due, dec.overdueGraceEnd(), dec.canceledQuestionEnd()} {
		if due.After(dec.Now) && !due.After(wait.Until) {
			wait = Wait{Until: due, Poll: true}
		}
	}
	return dec.reportPolls(wait)
}

// reportPolls writes to the conditions whether polls succeed. A single failed poll doesn't change the status.
func (dec jobDecision) reportPolls(ifUnchanged Wait) Step {
	r := dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
	switch {
	case dec.status.ObservedGeneration != dec.Delegation.Generation:
		return dec.reportTask(nil, ifUnchanged)
	case r == nil || r.isFromEarlierPass:
		return ifUnchanged
	case r.Outcome == wire.Accepted, dec.isOverdueAndUnreachable(), dec.isPolledElsewhere():
		return dec.reportTask(nil, ifUnchanged)
	}
	switch {
	case dec.isTaskLost(r) && !dec.isReplyInFlight():
		detail := ""
		if r.Code == wire.CodeTaskMismatch {
			detail = ": " + r.Detail
		}
		return dec.reportTask(dec.explain(textTaskLost, "task", dec.status.TaskID, "detail", detail), ifUnchanged)
	case dec.hasPollErrors():
		return dec.reportTask(nil, ifUnchanged)
	case r.At.Sub(r.Since) >= taskLostAfter/2 && dec.status.Delivery.Cancellation == "":
		p := dec.explain(textCantPoll, "code", r.Code)
		return dec.reportTask(dec.explainFailedCall(r, p), ifUnchanged)
	}
	return ifUnchanged
}

// isTaskLost reports whether a poll of this pass, which may be nil, shows that the agent has lost the task.
func (dec jobDecision) isTaskLost(poll *CallResult) bool {
	return poll != nil && !poll.isFromEarlierPass && poll.Outcome == wire.Absent &&
		poll.At.Sub(poll.Since) >= taskLostAfter && !dec.hasTaskElsewhere()
}

// hasPollErrors reports whether the agent has responded to polls only with errors for pollErrorsAfter. It stays true
// until a poll shows the task, even across a restart. Rejected credentials don't count, since they have their own
// reason.
func (dec jobDecision) hasPollErrors() bool {
	poll := cmp.Or(dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}], &CallResult{})
	switch {
	case poll.Outcome == wire.Accepted, poll.Outcome == wire.Unauthorized && poll.At.Sub(poll.Since) >= taskLostAfter/2:
		return false
	case dec.waitsFor(v1alpha1.WaitsForPoll):
		return true
	}
	return poll.IsErrorResponse() && !poll.FailingSince.IsZero() && poll.At.Sub(poll.FailingSince) >= pollErrorsAfter
}

// showsNoProgress reports whether a running task hasn't changed for noProgressAfter. It stays true until a poll shows a
// change, even across a restart.
func (dec jobDecision) showsNoProgress(s *statusDraft) bool {
	poll := cmp.Or(dec.Calls[CallKey{wire.GetTask, s.TaskID}], &CallResult{})
	if s.State.Interrupted() || s.State != dec.status.State || s.StateMessage != dec.status.StateMessage ||
		poll.hasChanged {
		return false
	}
	return dec.waitsFor(v1alpha1.WaitsForProgress) ||
		(poll.Outcome == wire.Accepted && !poll.shownSince.IsZero() && poll.At.Sub(poll.shownSince) >= noProgressAfter)
}

// hasTaskElsewhere reports whether the RemoteAgent names another endpoint than the one that has shown the task.
func (dec jobDecision) hasTaskElsewhere() bool {
	return knownToDiffer(dec.taskEndpoint(), dec.Agent.Endpoint)
}

// isPolledElsewhere reports whether the last poll didn't find the task because the RemoteAgent names another endpoint
// now.
func (dec jobDecision) isPolledElsewhere() bool {
	poll := dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
	return poll != nil && poll.Outcome == wire.Absent && dec.hasTaskElsewhere()
}

// reportTask writes the conditions of an accepted task. They show p, or the task's state if p is nil. If p has a
// terminal phase, the job ends although its task hasn't.
func (dec jobDecision) reportTask(p *record.Report, ifUnchanged Step) Step {
	s := dec.newDraft()
	if p == nil {
		p = dec.describeTask(s)
	}
	s.isOwnEnd = p.Phase.Finished()
	s.report(inPhase(p, cmp.Or(p.Phase, s.Phase)))
	return dec.planUpdate(s, ifUnchanged)
}

// findTaskUpdate returns the latest response that shows a change of the task which the status lacks; nil if there is
// none.
func (dec jobDecision) findTaskUpdate() *CallResult {
	var latest *CallResult
	keys := []CallKey{{wire.GetTask, dec.status.TaskID}, {wire.CancelTask, dec.status.TaskID}}
	if dec.status.State == "" || dec.record.Delivery == record.Storing { // its content may still wait to be stored
		keys = append(keys, CallKey{Operation: wire.SendMessage})
	}
	for _, key := range keys {
		r := dec.Calls[key]
		isUpdate := r != nil && r.Task != nil && r.Task.ID == dec.status.TaskID && dec.isTaskUpdate(r)
		if isUpdate && (latest == nil || r.At.After(latest.At)) {
			latest = r
		}
	}
	return latest
}

// isTaskUpdate reports whether a response shows a change of the task which the status lacks. Outdated and repeated
// responses don't. A terminal state always counts, regardless of its timestamp, because it is final and the clocks of
// an agent's replicas differ.
func (dec jobDecision) isTaskUpdate(r *CallResult) bool {
	t, seen := r.Task, dec.status.StateTime
	switch {
	case t.State.Terminal():
		return true
	case dec.status.State.Terminal(), dec.isStale(t, seen) && !dec.keepsShowingNewQuestion(r):
		return false
	case t.State.Interrupted():
		return dec.hasQuestionUpdate(r)
	case t.State == dec.status.State:
		return dec.readStateMessage(t) != dec.status.StateMessage
	case t.State == v1alpha1.TaskStateSubmitted && !isNewer(t, seen):
		return false
	}
	return true
}

// isStale reports whether the task's timestamp is older than seen, the timestamp in the status. If seen is far in the
// future, it would hide all later updates. It is then ignored, unless the task's timestamp is far in the future too.
func (dec jobDecision) isStale(t *wire.Task, seen *metav1.MicroTime) bool {
	if seen == nil || t.Timestamp.IsZero() {
		return false
	}
	limit := dec.Now.Add(maxClockLead)
	return t.Timestamp.Truncate(time.Microsecond).Before(seen.Time) && (!seen.After(limit) || t.Timestamp.After(limit))
}

// keepsShowingNewQuestion reports whether polls have shown, for oldQuestionAfter, a question that the task hasn't asked
// before. That question counts even with an old timestamp, since an agent's clock may have been set back or may lack
// its time zone. A question that the status already has doesn't count: it may come from a replica that lags behind.
func (dec jobDecision) keepsShowingNewQuestion(r *CallResult) bool {
	shown := fingerprintQuestion(r.Task)
	isRecorded := slices.ContainsFunc(dec.status.Questions, func(q v1alpha1.Question) bool {
		return !knownToDiffer(q.Fingerprint.Message, shown.Message)
	})
	return r.Task.State.Interrupted() && !isRecorded && dec.status.OpenQuestion() == nil &&
		!r.shownSince.IsZero() && r.At.Sub(r.shownSince) >= oldQuestionAfter
}

// isNewer reports whether the task's timestamp is after seen. It is false if seen is nil.
func isNewer(t *wire.Task, seen *metav1.MicroTime) bool {
	return seen != nil && t.Timestamp.Truncate(time.Microsecond).After(seen.Time)
}

// isMinorUpdate reports whether writing an update of the task may be delayed by minUpdateInterval. The end of a task
// and a new question are written immediately.
func (dec jobDecision) isMinorUpdate(t *wire.Task) bool {
	return !t.State.Terminal() && (!t.State.Interrupted() || dec.status.OpenQuestion() != nil)
}

// applyTask returns the Update that writes the task in a response to the status.
func (dec jobDecision) applyTask(s *statusDraft, r *CallResult) Step {
	if dec.recordTask(s, r, dec.envelope.MessageID) {
		return dec.planUpdateWithContent(s, r)
	}
	return dec.planUpdateWithOutcome(s)
}

// recordTask copies the task in a response into a draft. It reports whether the response has content to store.
// If it is the response to a message, sentID is the id of that message, which may be a reply.
func (dec jobDecision) recordTask(s *statusDraft, r *CallResult, sentID string) bool {
	t := r.Task
	// A question keeps its first time, since some agents put the current time on each response.
	if isFurtherQuestion := dec.recordQuestion(s, r, sentID); isFurtherQuestion || !t.State.Interrupted() {
		s.StateTime = nil
		if !t.Timestamp.IsZero() {
			s.StateTime = &metav1.MicroTime{Time: t.Timestamp.Truncate(time.Microsecond)}
		}
	}
	s.State, s.StateMessage = t.State, dec.readStateMessage(t)
	if !t.State.Terminal() {
		s.report(dec.describeTask(s))
	} else if !dec.scheduleRetry(s) {
		s.report(dec.noteMissingResult(s, r, dec.describeEnd(s)))
	}
	return t.State.Terminal() || t.State.Interrupted()
}

// noteMissingResult returns end, or a warning if the job completes although the agent has returned nothing at all. Some
// frameworks complete a task in this way when a tool needs an approval.
func (dec jobDecision) noteMissingResult(s *statusDraft, r *CallResult, end *record.Report) *record.Report {
	hasEarlierResults := len(s.Artifacts) > 0 || s.OmittedArtifacts != nil
	if end.Phase != v1alpha1.PhaseCompleted || hasEarlierResults || r.IsContentLost || !r.IsEmpty() {
		return end
	}
	return dec.explain(textNoResult)
}

// readStateMessage returns the value of status.stateMessage. It is empty for a task that asks, because status.questions
// has that text. It is also empty if results go to a bucket, because the text may quote them.
func (dec jobDecision) readStateMessage(t *wire.Task) string {
	if t.State.Interrupted() || dec.spec.Output.Store == v1alpha1.OutputBucket {
		return ""
	}
	return t.Message
}

// describeState returns the phase, the reason and the sentence for the state of the task.
func describeState(s *statusDraft) *record.Report {
	p := classifyState(s.State)
	p.Message = "the task " + spellState(s.State)
	if s.StateMessage != "" {
		p.Message += ": " + s.StateMessage
	}
	return p
}

// describeEnd returns how a job ends whose task has ended. A task that was canceled at its deadline is a failure, so
// that a person can retry the job.
func (dec jobDecision) describeEnd(s *statusDraft) *record.Report {
	p := describeState(s)
	switch {
	case p.Phase != v1alpha1.PhaseCanceled:
	case dec.spec.Cancel:
		p.Reason = v1alpha1.ReasonCanceled
	case dec.isOverdue():
		return dec.explain(textCanceledAtDeadline, "state", p.Message)
	case dec.wasCanceledEarlier(s):
		return dec.explain(textCanceledEarlier, "task", s.TaskID)
	}
	return p
}

// wasCanceledEarlier reports whether the task is that of an earlier Delegation, and was canceled before this one found
// it. Most likely a person has canceled it, and Git doesn't show that.
func (dec jobDecision) wasCanceledEarlier(s *statusDraft) bool {
	hasSeenItRun := dec.record.Delivery == record.Accepted
	return !hasSeenItRun && dec.mayHavePredecessor() &&
		(dec.record.IsUnsent() || (s.StateTime != nil && s.StateTime.Time.Before(dec.attempt.First)))
}

// describeTask returns the phase, reason and message for an unfinished task, and for a request to cancel it.
func (dec jobDecision) describeTask(s *statusDraft) *record.Report {
	p := describeState(s)
	switch q := s.LatestQuestion(); {
	case !s.State.Interrupted():
	case q != nil && q.IsReplied():
		p.Phase, p.Reason = v1alpha1.PhaseWorking, v1alpha1.ReasonWorking
		p.Message = "the agent has accepted the reply " + q.Reply.Name
	// A reply to a canceled job would be rejected, so the message doesn't ask for one.
	case !dec.record.IsStopped():
		t := textQuestion
		if q != nil && q.Repeated {
			t = textRepeatedQuestion
		}
		p.Message = dec.fill(t.message, "number", fmt.Sprint(countQuestions(&s.DelegationStatus)),
			"digest", cmp.Or(q, &v1alpha1.Question{}).Digest, "content", replyContent(s.State))
	}
	obstacle := cmp.Or(dec.findPollProblem(), dec.findTaskProblem(s, p.Message), p)
	if update := dec.findTaskUpdate(); update != nil && update.StoreError != "" {
		obstacle = dec.explainUnstored(update)
	}
	p.Reason, p.Message = obstacle.Reason, obstacle.Message
	return p
}

// findPollProblem returns why polls don't show the task; nil if they do, or may soon.
func (dec jobDecision) findPollProblem() *record.Report {
	switch task := dec.status.TaskID; {
	case dec.isPolledElsewhere():
		return dec.explain(textTaskElsewhere, "task", task)
	case dec.hasPollErrors():
		poll := cmp.Or(dec.Calls[CallKey{wire.GetTask, task}], &CallResult{})
		return dec.keepFirstMessage(dec.explain(textPollErrors, "task", task, "error", dec.quoteError(poll)))
	}
	return nil
}

// findTaskProblem returns a problem of an unfinished task that the conditions show instead of its state; nil if there
// is none. state is the sentence that describes the state.
func (dec jobDecision) findTaskProblem(s *statusDraft, state string) *record.Report {
	switch {
	case dec.isOverdueAndUnreachable():
		return dec.explain(textOverdue)
	case s.Delivery.Cancellation != "":
		return dec.explainCancellation(s, state)
	case dec.showsNoProgress(s):
		return dec.explain(textNoProgress, "state", state)
	}
	return nil
}

// replyContent returns the argument for the suggested reply command. Credentials must come from a Secret, since
// everybody who can read a Delegation can read its text.
func replyContent(state v1alpha1.TaskState) string {
	if state == v1alpha1.TaskStateAuthRequired {
		return "--from-secret SECRET/KEY"
	}
	return "TEXT"
}

// classifyState returns the phase and the reason of a task in a state, if there is no request to cancel it. A state
// that A2A doesn't define is neither an end nor a success.
func classifyState(state v1alpha1.TaskState) *record.Report {
	switch state {
	case v1alpha1.TaskStateSubmitted:
		return &record.Report{Phase: v1alpha1.PhaseSubmitted, Reason: v1alpha1.ReasonWorking}
	case v1alpha1.TaskStateInputRequired:
		return &record.Report{Phase: v1alpha1.PhaseInputRequired, Reason: v1alpha1.ReasonInputRequired}
	case v1alpha1.TaskStateAuthRequired:
		return &record.Report{Phase: v1alpha1.PhaseAuthRequired, Reason: v1alpha1.ReasonInputRequired}
	case v1alpha1.TaskStateCompleted:
		return &record.Report{Phase: v1alpha1.PhaseCompleted, Reason: v1alpha1.ReasonCompleted}
	case v1alpha1.TaskStateCanceled:
		return &record.Report{Phase: v1alpha1.PhaseCanceled, Reason: v1alpha1.ReasonCanceledByAgent}
	case v1alpha1.TaskStateFailed:
		return &record.Report{Phase: v1alpha1.PhaseFailed, Reason: v1alpha1.ReasonFailed}
	case v1alpha1.TaskStateRejected:
		return &record.Report{Phase: v1alpha1.PhaseRejected, Reason: v1alpha1.ReasonRejected}
	}
	return &record.Report{Phase: v1alpha1.PhaseWorking, Reason: v1alpha1.ReasonWorking}
}
