// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The checks of this file compare the cluster with the agents' ledger, which no restore changes. Where the operator can't keep a promise,
// they name the exception. "What isn't promised" in docs/contributing/promises.md lists the same ones.

// simException is why a promise doesn't hold in one case; empty if it has to hold.
type simException string

const (
	exceptLiar          simException = "the agent breaks its contract"
	exceptResend        simException = "a user accepts a second task, with Resend or force"
	exceptNewID         simException = "a Delegation without a messageId has got a new UID"
	exceptNoLookup      simException = "the agent doesn't list its tasks with their histories"
	exceptForgotten     simException = "the agent doesn't show the task any more, or has made none"
	exceptNotListedYet  simException = "the agent doesn't list the task yet"
	exceptOtherEndpoint simException = "the RemoteAgent names another endpoint than the one that has the task"
	exceptOtherContext  simException = "the message has another context than its earlier delivery"
	exceptFailedLookup  simException = "the last lookup has failed"
	exceptNoHistory     simException = "the agent shows no history"
	exceptNoDigests     simException = "the agent drops the digests, and the text can't be compared"
	exceptOtherTask     simException = "the job has lost the task that got the reply"
	exceptLaterRetry    simException = "the retry began after the backup"
	exceptLostJournal   simException = "a user has removed the journal"
)

// excuse reports whether there is an exception, and names it in the transcript.
func (s *sim) excuse(e simException) bool {
	if e != "" {
		s.tell("", "", "not promised: %s", e)
	}
	return e != ""
}

// ledger returns all messages that the agents have accepted.
func (s *sim) ledger() []*simAcceptance {
	var accepted []*simAcceptance
	for _, a := range s.agents {
		accepted = append(accepted, a.accepted...)
	}
	return accepted
}

// firstAcceptance returns the first message with an id that an agent has accepted, or nil if there is none.
func (s *sim) firstAcceptance(messageID string) *simAcceptance {
	for _, c := range s.ledger() {
		if c.message.id == messageID {
			return c
		}
	}
	return nil
}

// findNextRetry returns the message of the retry that followed a task; nil if no agent has it.
func (s *sim) findNextRetry(t *simTask) *simAcceptance {
	id, n := record.SplitMessageID(t.first.id)
	return s.firstAcceptance(id + "-retry-" + strconv.Itoa(int(n)+1))
}

// checkOneTask is P2: the work of a manifest is done once, by all Delegations that were ever made of it, at all endpoints.
// The messageId of a deleted job gets no second task either, whatever the message.
func (s *sim) checkOneTask(c *simAcceptance) {
	m, name := &c.message, s.server.objects[c.message.object].name
	for _, earlier := range s.ledger() {
		e := &earlier.message
		isSameWork := e.content.Message == m.content.Message && e.earlierTasks == m.earlierTasks
		isUsedID := e.id == m.id && s.isRemembered(e.sentBy)
		if earlier != c && (isSameWork || isUsedID) && !s.excuse(s.explainSecondTask(earlier, c)) {
			s.violate(promiseOneTask, "the agent accepts attempt %d of %s, and accepted attempt %d %s before",
				m.attempt, name, e.attempt, s.elapsed-earlier.at)
		}
	}
}

// explainSecondTask returns why an agent may get the work of an earlier delivery again.
func (s *sim) explainSecondTask(earlier, c *simAcceptance) simException {
	id, a := c.message.object, c.message.sentBy
	f, d := s.facts[id], a.decidedOn
	isOnRecord := slices.Contains(f.attempts, earlier.message.sentBy) || s.isRemembered(earlier.message.sentBy)
	isResent := d.Spec.OnUnknown == v1alpha1.UnknownResend && (earlier.message.sentBy.decidedOn.UID == d.UID || f.hasLostJournal)
	switch {
	case s.plan.agent.liar:
		return exceptLiar
	case isResent && a.Number > a.retry.EarlierAttempts+1, slices.Contains(f.resent, c.message.id), slices.Contains(f.forced, c.message.id):
		return exceptResend
	case isOnRecord:
		return ""
	case earlier.message.id != c.message.id && f.manifest.MessageID == "":
		return exceptNewID
	case a.job != nil && !slices.Contains(record.TaskIDs(a.job), earlier.task.id):
		return exceptOtherTask
	case earlier.agent != c.agent:
		return exceptOtherEndpoint
	case earlier.message.context != c.message.context:
		return exceptOtherContext
	case d.Spec.Continues == nil && f.manifest.MessageID == "" && f.hasFailedLookup:
		return exceptFailedLookup // it holds back a messageId from the UID only for a minute
	}
	return s.explainHidden(f, earlier)
}

// explainHidden returns why a lookup doesn't find a message of which the Delegation has no record.
func (s *sim) explainHidden(f *simFacts, c *simAcceptance) simException {
	switch p := &s.plan.agent; {
	case c.task == nil || c.task.gone:
		return exceptForgotten
	case !p.history:
		return exceptNoHistory
	case c.message.task != "": // a reply is looked up in its task
		return ""
	case p.lookup == v1alpha1.LookupNone || p.listing == listUnsupported:
		return exceptNoLookup
	case c.task.listed > f.born:
		return exceptNotListedYet
	case !c.isListed():
		return exceptForgotten
	}
	return ""
}

// explainMissed returns why a Delegation may end although a lookup should find a message.
func (s *sim) explainMissed(f *simFacts, c *simAcceptance) simException {
	switch {
	case len(s.agents) > 1:
		return exceptOtherEndpoint
	case f.hasFailedLookup, slices.ContainsFunc(s.views, func(v simView) bool { return v.problem != nil && !v.problem.Transient }):
		return exceptFailedLookup
	}
	return s.explainHidden(f, c)
}

// checkReplyNotReused is P9 for a manifest that is applied again: it must not reply to a later question of the same task, even under a new
// messageId. Only a job that was never created again can't tell such a reply from a new one.
func (s *sim) checkReplyNotReused(c *simAcceptance) {
	t, m := c.task, &c.message
	isSameJob := m.sentBy.job != nil && t.first.sentBy.decidedOn.UID == m.sentBy.job.UID
	for _, earlier := range t.a.accepted {
		if earlier != c && earlier.task == t && earlier.message.object == m.object &&
			earlier.message.id != m.id && (!isSameJob || !s.excuse(exceptNewID)) {
			s.violate(promiseQuestion, "%s has replied to task %s before, and reaches its question %d", m.sentBy.decidedOn.Name, t.id, t.asked)
		}
	}
}

// hasUnseenReply reports whether a task has accepted a reply that neither its history nor the cluster shows.
func (s *sim) hasUnseenReply(t *simTask) bool {
	return !t.a.p.history && slices.ContainsFunc(t.a.accepted, func(c *simAcceptance) bool {
		return c.task == t && c.message.task != "" && !slices.Contains(s.facts[c.message.object].attempts, c.message.sentBy)
	})
}

// checkStopped is P12. It runs when an attempt is written to the journal. A cancel of the job after a reply has read it comes too late.
func (s *sim) checkStopped(a *simAttempt, d *v1alpha1.Delegation) {
	if record.Read(d).IsStopped() || (d.Spec.Continues != nil && (a.job == nil || record.Read(a.job).IsStopped())) {
		s.violate(promiseStopped, "attempt %d of %s begins after a cancel or a deletion", a.Number, d.Name)
	}
}

// checkEndKept is P5 for a restore without the status: a message that had ended without a task isn't sent, unless a user retries it.
func (s *sim) checkEndKept(a *simAttempt, d *v1alpha1.Delegation) {
	f := s.facts[a.id]
	if f.backedUp == nil {
		return
	}
	saved := &f.backedUp.Status
	hasEnded := saved.Phase.Finished() && saved.TaskID == "" && saved.Phase != v1alpha1.PhaseCompleted
	if hasEnded && a.retry.Number == saved.Delivery.Retry && (!f.hasLostJournal || !s.excuse(exceptLostJournal)) {
		s.violate(promiseForward, "attempt %d of %s begins, and the backup has it as %s", a.Number, d.Name, tellStatus(f.backedUp))
	}
}

// checkNothingLost runs when a job is about to end as Undelivered. If the agent shows its task, the job has to follow
// it. If the agent can't tell, the job has to say that an earlier Delegation may have delivered the message.
func (s *sim) checkNothingLost(id int, old, d *v1alpha1.Delegation) {
	f := s.facts[id]
	c := s.firstAcceptance(d.Status.Delivery.MessageID)
	if c == nil || d.Status.Phase != v1alpha1.PhaseUndelivered || d.Spec.Continues != nil || len(d.Spec.Refines) > 0 || s.plan.agent.liar {
		return
	}
	e := s.explainMissed(f, c)
	isAdmitted := d.Status.Reason() == v1alpha1.ReasonEarlierDeliveryUnknown || isReadyMessage(d, textUndeliveredUnasked)
	switch {
	case !s.excuse(e):
		s.violate(promiseFound, "%s is Undelivered, and the agent shows task %s", d.Name, c.task.id)
	case e == exceptNoLookup && f.manifest.MessageID != "" && !wasAttempted(old) && !isAdmitted:
		s.violate(promiseTruth, "%s is Undelivered and doesn't say that an earlier Delegation may have delivered it", d.Name)
	}
}

// checkOwnResult is P4. It runs when a job binds a task. Inputs count if they can be read, unless the task is this
// Delegation's own or has no result.
func (s *sim) checkOwnResult(w *simWrite, old, d *v1alpha1.Delegation) {
	f, t := s.facts[w.id], s.taskOf(d)
	if t == nil || old.Status.TaskID != "" || d.Spec.Continues != nil {
		return
	}
	state := cmp.Or(d.Status.State, t.now().state) // the status has no state while the results can't be stored
	hasFailed := state.Terminal() && state != v1alpha1.TaskStateCompleted
	hasOtherInputs := knownToDiffer(t.first.content.Inputs, w.content.Inputs) && !hasFailed && !wasAttempted(old)
	if t.first.content.Message == w.content.Message && !hasOtherInputs {
		return
	}
	var e simException
	switch p := &s.plan.agent; {
	case !p.history && d.Status.RecoveredBy == v1alpha1.RecoveredByLookup:
		// The only task in the job's context has to be the job's own.
	case !p.history, f.hasMissedHistory:
		e = exceptNoHistory
	case p.respondsWithoutHistory && d.Status.Attempts > 0 &&
		(!p.promisesDeduplication || s.lackedPromises()) && !s.firstAcceptance(t.first.id).isListed():
		e = exceptForgotten // the agent deduplicates without a promise, and the lookup has said that it has no such message
	case p.dropsMetadata && (d.Status.Attempts > 0 || w.content.Text == "" || (hasFailed && len(d.Spec.Message.Parts) > 1)):
		e = exceptNoDigests
	}
	if !s.excuse(e) {
		s.violate(promiseOwnResult, "%s takes task %s, which was made of the text %q", d.Name, t.id, t.first.content.Text)
	}
}

// lackedPromises reports whether the contract has promised nothing at any time.
func (s *sim) lackedPromises() bool {
	return slices.ContainsFunc(s.views, func(v simView) bool { return v.promisesNothing })
}

// checkTaskEnd runs when a job with a task ends without completing. The agent has to say so, and has to show no later retry.
func (s *sim) checkTaskEnd(w *simWrite, old, d *v1alpha1.Delegation) {
	f, t := s.facts[w.id], s.taskOf(d)
	if t == nil || d.Spec.Continues != nil || old.Status.Phase.Finished() || !d.Status.Phase.Retryable() {
		return
	}
	switch next := s.findNextRetry(t); {
	case d.Status.Reason() == v1alpha1.ReasonTaskNotFound:
		if !t.gone && (!f.hasLostJournal || !s.excuse(exceptLostJournal)) {
			s.violate(promiseFound, "%s has lost task %s, which its agent has", d.Name, t.id)
		}
	case !d.Status.State.Terminal():
		if record.Read(old).End == nil && s.elapsed-w.by.started < deadlineGrace { // another process may have decided it
			s.violate(promiseDeadline, "%s gives up task %s of %s %s after its start", w.by.name, t.id, d.Name, s.elapsed-w.by.started)
		}
	case next == nil || !f.isRestored:
	case d.Status.RecoveredBy != v1alpha1.RecoveredByLookup && s.excuse(exceptLaterRetry):
	case f.backedUp != nil && f.backedUp.Status.TaskID == t.id && s.excuse(exceptLaterRetry):
	case !s.excuse(s.explainMissed(f, next)):
		s.violate(promiseFound, "%s ends with task %s, and the agent shows its retry %s", d.Name, t.id, next.task.id)
	}
}

// checkOrphan runs when a Delegation loses its finalizer. A process that has just started must not give up a task without asking the agent.
func (s *sim) checkOrphan(w *simWrite, d *v1alpha1.Delegation) {
	t := s.taskOf(d)
	if t == nil || d.Spec.Continues != nil || d.Spec.DeletionPolicy == v1alpha1.DeletionOrphan ||
		d.Status.State.Terminal() || d.Status.Phase.Finished() {
		return
	}
	if !slices.Contains(s.facts[w.id].canceled, t.id) && s.elapsed-w.by.started < deletionTimeout-time.Second {
		s.violate(promiseDeadline, "%s removes the finalizer of %s without a request to cancel, %s after its start",
			w.by.name, d.Name, s.elapsed-w.by.started)
	}
}

// wasAttempted reports whether a Delegation has one of the fields that are written together with the first attempt.
func wasAttempted(d *v1alpha1.Delegation) bool {
	return d.Spec.Attempted || slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) || d.Status.Attempts > 0
}
