// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The promises that the simulation checks. Those with a number are the main ones. The others are what they depend on.
const (
	promiseEnds         = "P1: every Delegation ends, or says what it waits for"
	promiseOneTask      = "P2: one task for one intent"
	promiseOneInDoubt   = "P3: at most one send of unknown outcome"
	promiseOneBody      = "P4: one body under one messageId"
	promiseForward      = "P5: forward only"
	promiseQuiet        = "P6: quiet at rest"
	promiseWayOut       = "P7: a way out of every stop"
	promiseOneReply     = "one reply to one question"
	promiseFinalizer    = "an unfinished Delegation loses its finalizer only with an Event"
	promiseSwap         = "every write is a compare-and-swap"
	promiseJournalFirst = "the journal comes before the first byte"
	promiseTruth        = "what the status says is true"
	promiseInTime       = "nothing is sent after its deadline"
	promiseCanceled     = "a deleted Delegation's task is canceled"
	promiseQuestion     = "P9: a reply reaches only its question"
	promiseResult       = "P8: a result in the response to a reply is kept"
	promiseOnePoller    = "only the job follows its task"
	promiseNewID        = "a new messageId follows only a task that has ended, an outcome that the agent has lost, or force"
	promiseRetries      = "every retry is allowed by the spec or by one request"
	promiseStopped      = "P12: nothing begins after a cancel or a deletion"
	promiseClass        = "every reason has a class, which is final exactly if the Delegation is finished"
	promiseOwnResult    = "P4: no result of another message"
	promiseFound        = "no result that the agent shows is lost"
	promiseDeadline     = "a deadline alone ends no task"
	promiseContext      = "P13: no message enters a context in which another task is unfinished"
	promiseSucceeded    = "Succeeded is True exactly for completed work"
	promiseRealDoubt    = "a process that has sent nothing has no doubt"
)

// simViolation is a promise that was broken.
type simViolation struct {
	promise, what string
}

// violate ends the schedule. The first break is the one that counts.
func (s *sim) violate(promise, format string, args ...any) {
	if s.broken != nil || (s.hooks.checked != nil && !slices.Contains(s.hooks.checked, promise)) {
		return
	}
	s.broken = &simViolation{promise: promise, what: fmt.Sprintf(format, args...)}
	if s.telling {
		s.tell("", "", "BROKEN %s: %s", promise, s.broken.what)
	}
}

// simPace counts what a replica does for one Delegation at one moment, and in one second.
type simPace struct {
	at, second      time.Duration
	actions, hectic int
}

// simActionsPerSecond bounds what a replica does for one Delegation in a second. Each event of the API server is a reason
// to decide again; so is each call.
const simActionsPerSecond = 100

// checkPace is P1's other half: what goes round in circles does not end.
func (s *sim) checkPace(r *simReplica, id int, step Step) {
	p := &r.desk(id).pace
	if p.at != s.elapsed {
		p.at, p.actions = s.elapsed, 0
	}
	if p.second != s.elapsed/time.Second {
		p.second, p.hectic = s.elapsed/time.Second, 0
	}
	p.actions++
	p.hectic++
	// Concurrent replicas that got different responses contradict each other in the status.
	alone := len(s.replicas) == 1
	if p.actions > simMaxSteps || (alone && p.hectic > simActionsPerSecond) {
		s.violate(promiseEnds, "%s takes %d steps for %s at one moment and %d in one second, the last is %s",
			r.name, p.actions, s.server.objects[id].name, p.hectic, tellStep(step))
	}
}

// simCallsPerMinute bounds the calls for one Delegation: a poll every 2 seconds, a lookup every second, and attempts, by each of three
// replicas.
const simCallsPerMinute = 300

// checkCall watches over the pace of calls, and over P6: none for a finished Delegation.
func (s *sim) checkCall(r *simReplica, id int, decidedOn *v1alpha1.Delegation, call wire.Operation) {
	f := s.facts[id]
	f.calls++
	if minute := s.elapsed / time.Minute; f.paced != minute {
		f.paced, f.asked = minute, 0
	}
	if f.asked++; f.asked > simCallsPerMinute {
		s.violate(promiseEnds, "%d calls in a minute for %s", f.asked, s.server.objects[id].name)
	}
	if s.telling {
		s.tell(r.name, s.server.objects[id].name, "calls %s", call)
	}
	if d := s.server.now(id); s.quiet && d != nil && d.Status.Phase.Finished() && decidedOn == d {
		s.violate(promiseQuiet, "%s calls %s for %s, which is %s", r.name, call, d.Name, d.Status.Phase)
	}
}

// checkCaller checks that a reply never cancels the task, and asks about it only until the agent has accepted the reply.
func (s *sim) checkCaller(d *v1alpha1.Delegation, c Call) {
	if d.Spec.Continues != nil && (c.Operation == wire.CancelTask || d.Status.Delivery.State == v1alpha1.DeliveryAccepted) {
		s.violate(promiseOnePoller, "reply %s calls %s; it is %s", d.Name, c.Operation, tellStatus(d))
	}
}

// checkSend runs right before the first byte of an attempt is sent.
func (s *sim) checkSend(a *simAttempt) {
	d := s.server.objects[a.id].last()
	if s.telling {
		s.tell(a.r.name, d.Name, "sends %s, attempt %d", a.message.id, a.Number)
	}
	s.checkCall(a.r, a.id, a.decidedOn, wire.SendMessage)
	if !s.server.holdsAttempt(a.id, a.journal) {
		s.violate(promiseJournalFirst, "attempt %d of %s is sent and isn't in the journal", a.Number, d.Name)
	}
	s.checkOneBody(a)
	s.checkOneInDoubt(a, d)
	s.checkInTime(a, d)
	s.checkNewID(a, d)
	if record.Read(a.decidedOn).IsIDUnresolved() && a.message.id == a.decidedOn.Status.Delivery.MessageID {
		s.violate(promiseWayOut, "%s sends %s again, although the agent has said that it can't accept that id", d.Name, a.message.id)
	}
	if t, read := s.agents[a.endpoint].task(a.message.task), s.facts[a.id].read; t != nil && read.Repeated {
		t.isMiscounted = true
	}
}

// checkOneBody is P4. A messageId may get another body only if no agent has taken the first one, or if its Delegation is gone.
// Only the journal has the first body, so the promise ends if a user removes that, or forces a retry.
func (s *sim) checkOneBody(a *simAttempt) {
	for id, f := range s.facts {
		for _, other := range f.attempts {
			if other == a || other.message.id != a.message.id || other.message.body == a.message.body || !other.left {
				continue
			}
			isTaken := other.mayArrive() || slices.ContainsFunc(f.accepted, func(c *simAcceptance) bool { return c.message.sentBy == other })
			if s.server.now(id) != nil && isTaken && !s.plan.agent.liar && !f.hasLostJournal && !slices.Contains(f.forced, a.message.id) {
				s.violate(promiseOneBody, "%s is sent with body %s and was sent with body %s", a.message.id, a.message.body, other.message.body)
			}
		}
	}
}

// checkOneInDoubt is P3: to an agent that does not deduplicate, a reattempt goes only when the first was certainly not
// taken. The exceptions are the owner's, and an agent whose owner gave his word for it and was wrong.
func (s *sim) checkOneInDoubt(a *simAttempt, d *v1alpha1.Delegation) {
	f := s.facts[a.id]
	if s.plan.agent.deduplicates || s.plan.agent.liar || s.mayRepeat(a.id, a.message.id) {
		return
	}
	if c := f.findAccepted(a.message.id); c != nil {
		s.violate(promiseOneInDoubt, "attempt %d of %s is sent, and the agent accepted attempt %d", a.Number, d.Name, c.message.attempt)
	}
	if f.mayArrive(a.message.id, a) {
		s.violate(promiseOneInDoubt, "attempt %d of %s is sent while another is in progress", a.Number, d.Name)
	}
}

// checkInTime watches over notAfter and deliveryDeadline.
func (s *sim) checkInTime(a *simAttempt, d *v1alpha1.Delegation) {
	retry, before := s.findRetry(a.id, a.retry.Number), &a.decidedOn.Status
	isFirst := a.Number == a.retry.EarlierAttempts+1
	isUnsentRetry := a.retry.Number > 0 && before.Attempts == a.Number-1 && before.Delivery.State == v1alpha1.DeliveryNotAccepted
	if after := d.Spec.NotAfter; after != nil && !retry.isRequested && (isFirst || isUnsentRetry) && !a.Started.Before(after.Time) {
		s.violate(promiseInTime, "attempt %d of %s begins %s after notAfter", a.Number, d.Name, a.Started.Sub(after.Time))
	}
	end := countsFrom(earliest(retry.started, a.First), before).Add(d.Spec.DeliveryDeadline.Duration)
	if before.Delivery.DeadlinePaused {
		return // this attempt ends the wait
	}
	if !slices.Contains(s.facts[a.id].resent, a.message.id) && !a.Started.Before(end) {
		s.violate(promiseInTime, "attempt %d of %s begins %s after the deliveryDeadline", a.Number, d.Name, a.Started.Sub(end))
	}
}

// countsFrom returns when a deadline that first began at some time has last restarted.
func countsFrom(began time.Time, status *v1alpha1.DelegationStatus) time.Time {
	if status.Delivery.ResumeTime == nil {
		return began
	}
	return latest(began, status.Delivery.ResumeTime.Time)
}

// checkPause checks that only a wait for a user or another job stops a deadline, and that only the end of a wait restarts it.
func (s *sim) checkPause(old, next *v1alpha1.Delegation) {
	reason := next.Status.Reason()
	waitsForJob := len(next.Spec.Refines) > 0 || reason == v1alpha1.ReasonWaitingForContext || reason == v1alpha1.ReasonWaitingForDelegation
	mayPause := next.Spec.Continues == nil && next.Status.Delivery.State != v1alpha1.DeliveryInDoubt && (next.Spec.Suspend || waitsForJob)
	if next.Status.Delivery.DeadlinePaused && !old.Status.Delivery.DeadlinePaused && !mayPause {
		s.violate(promiseInTime, "the deliveryDeadline of %s stops while it is %s", next.Name, reason)
	}

	restarts := next.Status.Delivery.ResumeTime != nil && !next.Status.Delivery.ResumeTime.Equal(old.Status.Delivery.ResumeTime)
	hasWaited := old.Status.Delivery.DeadlinePaused || old.Status.OpenQuestion() != nil
	if restarts && !hasWaited && !record.Read(old).IsFromBackup() {
		s.violate(promiseInTime, "the deadlines of %s restart, although it wasn't waiting", next.Name)
	}
}

// findRetry returns a retry of a job by its number. Number 0 is the job's first run.
func (s *sim) findRetry(id int, number int32) simRetry {
	if number == 0 {
		return simRetry{started: s.server.objects[id].last().CreationTimestamp.Time}
	}
	return s.facts[id].retries[number-1]
}

// checkNewID checks in the agent's ledger that the task before a retry has ended, and that the job has no more tasks than it may.
func (s *sim) checkNewID(a *simAttempt, d *v1alpha1.Delegation) {
	f := s.facts[a.id]
	previous, n := record.SplitMessageID(a.message.id)
	if n == 0 {
		return
	}
	limit, requests := f.limit, f.requests
	for id, earlier := range s.server.objects[:a.id] { // the job continues the retries of a deleted one with its messageId
		if earlier.last().Spec.MessageID == previous {
			limit, requests = max(limit, s.facts[id].limit), requests+s.facts[id].requests
		}
	}
	if int(n) > int(limit)+requests+len(f.replaced) {
		s.violate(promiseRetries, "%s is sent with a limit of %d and %d requests", a.message.id, limit, requests)
	}
	if n > 1 {
		previous = fmt.Sprintf("%s-retry-%d", previous, n-1)
	}
	hasEnded := func(t *simTask) bool { return t.history[0] == previous && t.now().state.Terminal() }
	if !slices.Contains(f.forced, previous) && !slices.Contains(f.replaced, previous) &&
		!slices.ContainsFunc(s.agents, func(a *simAgent) bool { return slices.ContainsFunc(a.tasks, hasEnded) }) {
		s.violate(promiseNewID, "%s sends %s, and no task of %s has ended", d.Name, a.message.id, previous)
	}
}

// checkRetry runs when a retry is written to the journal. A finished job needs a request, and any other needs a failed task and spec.retry.
func (s *sim) checkRetry(id int, old *v1alpha1.Delegation, retry record.Retry) {
	f, request := s.facts[id], old.Spec.RetryRequest
	_, earlierTasks := record.SplitMessageID(old.Status.Delivery.MessageID)
	switch t := s.taskOf(old); {
	case !old.Status.Phase.Finished() && t != nil && s.findNextRetry(t) != nil:
		// The job follows a retry from before a restore.
	case old.Spec.Cancel || old.DeletionTimestamp != nil:
		s.violate(promiseStopped, "retry %d of %s begins after it was canceled or deleted", retry.Number, old.Name)
	case !old.Status.Phase.Finished() && old.Status.TaskID == "":
		s.checkReplacedID(id, old)
	case !old.Status.Phase.Finished():
		if t == nil || t.now().state != v1alpha1.TaskStateFailed || old.Spec.Retry == nil || earlierTasks >= old.Spec.Retry.Limit {
			s.violate(promiseRetries, "%s is retried with spec.retry %v; it is %s", old.Name, old.Spec.Retry, tellStatus(old))
		}
	case !old.Status.Phase.Retryable() || request == nil || request.MessageID != s.findLatestID(old):
		s.violate(promiseRetries, "%s is retried with request %v; it is %s", old.Name, request, tellStatus(old))
	case f.hasLostJournal && old.Status.ObservedGeneration < old.Generation:
		// Without the journal, any edit of a finished job looks like a new request.
	case slices.Contains(f.carriedOut, request.Number) && int(retry.Number) > len(f.retries):
		s.violate(promiseRetries, "request %d of %s is carried out twice", request.Number, old.Name)
	default:
		f.carriedOut = append(f.carriedOut, request.Number)
	}
	if messageID := old.Status.Delivery.MessageID; s.wasUnresolved(messageID) && old.Status.TaskID == "" {
		f.replaced = append(f.replaced, messageID)
	}
	// A retry begins again if its journal is removed before the status shows it.
	isRequested := old.Status.Phase.Finished() || record.Read(old).Delivery == record.Resending
	f.retries = append(f.retries[:retry.Number-1], simRetry{started: s.time(), isRequested: isRequested})
	s.extend()
}

// checkReplacedID runs when a job without a task begins a retry. That has to be a resend of a messageId whose outcome the agent
// has lost.
func (s *sim) checkReplacedID(id int, d *v1alpha1.Delegation) {
	f := s.facts[id]
	messageID := d.Status.Delivery.MessageID
	isAutomatic := !slices.Contains(f.resent, messageID)

	switch {
	case !s.wasUnresolved(messageID):
		s.violate(promiseNewID, "%s replaces %s, whose outcome the agent hasn't lost", d.Name, messageID)
	case isAutomatic && d.Spec.OnUnknown != v1alpha1.UnknownResend:
		s.violate(promiseRetries, "%s replaces %s, and nobody has asked for a resend", d.Name, messageID)
	case isAutomatic && len(f.replaced) >= maxResends+len(f.resent)+f.requests && !f.isRestored && !f.hasLostJournal:
		s.violate(promiseRetries, "%s replaces %s after it has replaced %v", d.Name, messageID, f.replaced)
	}
}

// wasUnresolved reports whether an agent has ever lost the outcome of a messageId.
func (s *sim) wasUnresolved(messageID string) bool {
	return slices.ContainsFunc(s.agents, func(a *simAgent) bool { return a.unresolved[messageID] != 0 })
}

// findLatestID returns the messageId that a request for a retry has to name. An id that was never sent follows the UID in a restore.
func (s *sim) findLatestID(d *v1alpha1.Delegation) string {
	if d.Spec.MessageID == "" && d.Status.TaskID == "" && s.facts[s.idOf(d.UID)].isRestored {
		return record.Read(d).SentMessageID()
	}
	return d.Status.Delivery.MessageID
}

// checkResultKept runs at the end of a reconcile that received a result in the response to a reply. The job has to have
// it. The reply may keep it instead if the job couldn't wait for the response.
func (s *sim) checkResultKept(a *simAttempt) {
	hasResult := func(id int) bool {
		return slices.ContainsFunc(s.server.objects[id].versions, func(v simVersion) bool {
			return v.d != nil && len(v.d.Status.Artifacts) > 0 && v.d.Status.Artifacts[0].ArtifactID == a.result
		})
	}
	jobID := slices.IndexFunc(s.server.objects, func(o *simObject) bool { return o.name == a.decidedOn.Spec.Continues.Name })
	reply, job := s.server.now(a.id), s.server.now(jobID)
	hasOtherSender := slices.ContainsFunc(s.facts[a.id].attempts, func(other *simAttempt) bool { return other.r != a.r && other.left })
	isReplay := s.facts[a.id].findAccepted(a.message.id).message.attempt != a.Number
	switch {
	case hasResult(jobID), reply == nil:
	case hasOtherSender, len(s.replicas) > 1 && (isReplay || !s.time().Before(a.Deadline)):
		// Another replica waits for the response only until the attempt's deadline, and only if it makes no attempt of its own.
	case !hasResult(a.id):
		s.violate(promiseResult, "%s received %s, which is in no status", reply.Name, a.result)
	case job != nil && job.Status.Phase == v1alpha1.PhaseCompleted && !isReplay &&
		(len(s.replicas) == 1 || job.Status.CompletionTime.Add(time.Second).Before(a.Deadline)):
		s.violate(promiseResult, "%s completed without %s while %s was being sent", job.Name, a.result, reply.Name)
	}
}

// checkAccepted runs when an agent accepts a message that it doesn't remember.
func (s *sim) checkAccepted(c *simAcceptance) {
	s.checkOneTask(c)
	for id, f := range s.facts {
		if id == c.message.object || slices.Contains(f.attempts, c.message.sentBy) { // a job may have inherited the attempt
			f.accepted = append(f.accepted, c)
		}
	}
	if c.task != nil {
		s.checkReply(c)
		return
	}
	s.checkContextIsFree(c)
}

// checkContextIsFree checks that an agent can't take a message for the reply to another task. Managers that run concurrently don't see
// each other's attempts in time. A task that no Delegation follows is only seen if the agent lists it with its history.
func (s *sim) checkContextIsFree(c *simAcceptance) {
	m, p := c.message, &s.plan.agent
	isListed := p.lookup != v1alpha1.LookupNone && p.listing == listComplete && p.history
	isRestored := slices.ContainsFunc(s.facts, func(f *simFacts) bool { return f.isRestored || f.hasLostJournal })
	for _, t := range c.agent.tasks {
		if t.context != m.context || !t.isOpen() || t.first.id == m.id || len(s.replicas) > 1 || len(s.agents) > 1 || isRestored || p.liar {
			continue
		}
		owner := s.server.now(t.first.object)
		isFollowed := owner != nil && !record.IsFinished(owner) && owner.Status.TaskID == t.id
		// The attempt of an abandoned or deleted message may arrive at any time.
		wasThere := t.states[0].at < m.sentBy.First.Sub(start)-time.Minute
		if isFollowed || (isListed && wasThere) {
			s.violate(promiseContext, "%s enters context %s while task %s of %s is unfinished", m.id, m.context, t.id, t.first.id)
		}
	}
}

// checkReply checks that a reply reaches the question that it is for, and that no question gets two replies.
func (s *sim) checkReply(c *simAcceptance) {
	t, f, d := c.task, s.facts[c.message.object], s.server.objects[c.message.object].last()
	if s.plan.agent.liar || len(f.accepted) > 1 {
		return
	}
	if f.read.Repeated && t.words == f.read.Preview && t.id == f.readTask && t.hasReply() {
		return // the operator can't tell a slow agent from an agent that repeats its question, so the user decides
	}
	if f.read.Repeated && start.Add(t.now().at).After(c.message.sentBy.Started) {
		// That agent was only slow, and has gone on while the reply was on its way: A2A has no conditional send.
		t.lateReplies = append(t.lateReplies, c.message.id)
		return
	}
	if f.read.Preview == t.words && s.hasUnseenReply(t) && s.excuse(exceptNoHistory) {
		return
	}
	for _, reply := range t.replies {
		if reply.question == t.asked && reply.message != c.message.id && !slices.Contains(t.lateReplies, reply.message) {
			s.violate(promiseOneReply, "question %d of task %s has the replies %s and %s", t.asked, t.id, reply.message, c.message.id)
		}
	}
	s.checkReplyNotReused(c)
	if f.readTask != t.id || (int(f.readNumber) != t.asked && !t.isMiscounted) || f.read.Preview != t.words {
		s.violate(promiseQuestion, "%s is for question %d of task %q, and reaches question %d of task %s",
			d.Name, f.readNumber, f.readTask, t.asked, t.id)
	}
}

// noteCancel notes that the agent was asked to cancel a task.
func (s *sim) noteCancel(id int, task string) {
	if f := s.facts[id]; !slices.Contains(f.canceled, task) {
		f.canceled = append(f.canceled, task)
	}
}

// checkWrite runs for every write that the API server makes.
func (s *sim) checkWrite(w *simWrite, old, next *v1alpha1.Delegation, same bool) {
	if w.by == nil {
		return
	}
	if s.telling {
		s.tell(w.by.name, old.Name, "%s is written: %s", w.verb, tellStatus(next))
	}
	if w.d.ResourceVersion != old.ResourceVersion {
		s.violate(promiseSwap, "%s of %s was decided on revision %s and overwrites revision %s",
			w.verb, old.Name, w.d.ResourceVersion, old.ResourceVersion)
	}
	if same {
		s.violate(promiseQuiet, "%s of %s changes nothing", w.verb, old.Name)
	}
	s.checkForward(w, &old.Status, &next.Status)
	switch w.verb {
	case verbRetry:
		s.checkRetry(w.id, old, w.step.(BeginRetry).Journal.Retry)
	case verbResume:
		s.inherit(w.id, w.predecessor)
	case verbJournal:
		w.attempt.rev = s.server.rev + 1
		s.checkStopped(w.attempt, old)
		s.checkEndKept(w.attempt, old)
	case verbPrepare:
		if j := w.step.(Update).Journal; j != nil && j.End != nil {
			ended := copyWithUpdate(old, w.step.(Update))
			s.checkNothingLost(w.id, old, ended)
			s.checkRecordedOutcome(ended)
		}
	case verbRecord, verbJob:
		s.checkTruth(w.id, next)
		s.checkDoubtIsReal(w, old, next)
		s.checkOwnResult(w, old, next)
		s.checkTaskEnd(w, old, next)
		s.checkWayOut(next)
		s.checkClass(next)
		s.checkSucceeded(next)
		s.checkPause(old, next)
	case verbRemoveFinalizer:
		s.checkFinalizer(w, old)
		s.checkOrphan(w, old)
	}
}

func countReplies(s *v1alpha1.DelegationStatus) int {
	n := 0
	for i := range s.Questions {
		if s.Questions[i].IsReplied() {
			n++
		}
	}
	return n
}

// checkForward is P5: what is certain stays so, until a retry.
func (s *sim) checkForward(w *simWrite, old, next *v1alpha1.DelegationStatus) {
	name := s.server.objects[w.id].name
	late := func(what string, was, is any) {
		s.violate(promiseForward, "%s of %s changes %s from %v to %v", w.verb, name, what, was, is)
	}
	switch {
	case next.Attempts < old.Attempts:
		late("attempts", old.Attempts, next.Attempts)
	case next.Delivery.Retry < old.Delivery.Retry || int(next.Delivery.Retry) > len(s.facts[w.id].retries):
		late("retries", old.Delivery.Retry, next.Delivery.Retry)
	case next.Delivery.Retry > old.Delivery.Retry:
		if old.Phase.Finished() && (!old.Phase.Retryable() || !s.findRetry(w.id, next.Delivery.Retry).isRequested) {
			late("a finished phase", old.Phase, next.Phase)
		}
	case old.Phase.Finished() && (next.Phase != old.Phase || next.State != old.State):
		late("a finished phase", old.Phase, next.Phase)
	case old.Phase.Finished() && !old.CompletionTime.Equal(next.CompletionTime):
		late("completionTime", old.CompletionTime, next.CompletionTime)
	case old.TaskID != "" && next.TaskID != old.TaskID:
		late("taskId", old.TaskID, next.TaskID)
	case countReplies(next) < countReplies(old):
		late("the number of replies", countReplies(old), countReplies(next))
	case old.Delivery.FirstAttemptTime != nil && !old.Delivery.FirstAttemptTime.Equal(next.Delivery.FirstAttemptTime):
		late("firstAttemptTime", old.Delivery.FirstAttemptTime, next.Delivery.FirstAttemptTime)
	case old.StartTime != nil && !old.StartTime.Equal(next.StartTime):
		late("startTime", old.StartTime, next.StartTime)
	case old.Delivery.Resolution != nil &&
		(next.Delivery.Resolution == nil || next.Delivery.Resolution.Attempt < old.Delivery.Resolution.Attempt):
		late("resolution", old.Delivery.Resolution, next.Delivery.Resolution)
	case old.StateTime != nil && next.StateTime != nil && next.StateTime.Time.Before(old.StateTime.Time):
		late("stateTime", old.StateTime, next.StateTime)
	}
}

// checkTruth compares what the status calls certain with what happened. It can't hold if the agent breaks its contract.
func (s *sim) checkTruth(id int, d *v1alpha1.Delegation) {
	cond := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionDelivered)
	switch phase, t := d.Status.Phase, s.taskOf(d); {
	case t != nil && d.Spec.MessageID == "" && s.facts[id].isRestored:
		// A lookup has found the task, so no attempt has written spec.messageId. A restore gives it another UID, and so another id.
	case t != nil && !slices.Contains(t.history, d.Status.Delivery.MessageID) && d.Status.Delivery.Resolution == nil,
		t != nil && d.Spec.Continues == nil && t.history[0] != d.Status.Delivery.MessageID:
		s.violate(promiseTruth, "%s has task %s, which doesn't have message %s", d.Name, t.id, d.Status.Delivery.MessageID)
	case s.plan.agent.liar, phase == v1alpha1.PhasePending && d.Status.State.Terminal():
	case s.isForcedRetry(id, d):
	case s.facts[id].hasLostJournal && s.facts[id].isRestored && d.Status.Reason() == v1alpha1.ReasonRetrying:
		// Neither a journal nor a status has recorded the retry. As after a rebuild, only the next lookup can show its task.
	case cond != nil && cond.Status == metav1.ConditionFalse:
		s.checkNotTaken(id, d, "Delivered is False")
	case phase == v1alpha1.PhasePending || phase == v1alpha1.PhaseUndelivered:
		s.checkNotTaken(id, d, "the phase is "+string(phase))
	case cond != nil && cond.Status == metav1.ConditionTrue && s.firstAcceptance(d.Status.Delivery.MessageID) == nil &&
		d.Spec.Resolution == nil:
		s.violate(promiseTruth, "Delivered of %s is True, and the agent accepted nothing", d.Name)
	}
}

// checkDoubtIsReal checks that a process doesn't put a message in doubt if the only attempts are its own unconfirmed journal writes.
func (s *sim) checkDoubtIsReal(w *simWrite, old, d *v1alpha1.Delegation) {
	f := s.facts[w.id]
	raisesDoubt := d.Status.Delivery.State == v1alpha1.DeliveryInDoubt && old.Status.Delivery.State != v1alpha1.DeliveryInDoubt
	if !raisesDoubt || f.isRestored || f.hasLostJournal || d.Spec.Resolution != nil {
		return
	}

	mayHaveLeft := func(a *simAttempt) bool { return a.rev != 0 && (!a.unconfirmed || a.Holder != w.by.name) }
	if !slices.ContainsFunc(f.attempts, mayHaveLeft) {
		s.violate(promiseRealDoubt, "%s puts %s in doubt, and knows that it has sent nothing", w.by.name, d.Name)
	}
}

// isForcedRetry reports whether a user has sent an abandoned message again. The status is then about the new attempts only.
func (s *sim) isForcedRetry(id int, d *v1alpha1.Delegation) bool {
	return d.Status.Delivery.Retry > 0 && slices.Contains(s.facts[id].forced, d.Status.Delivery.MessageID)
}

func (s *sim) checkNotTaken(id int, d *v1alpha1.Delegation, says string) {
	f := s.facts[id]
	if c := f.findAccepted(d.Status.Delivery.MessageID); c != nil {
		s.violate(promiseTruth, "%s of %s, and the agent accepted attempt %d", says, d.Name, c.message.attempt)
	}
	if f.mayArrive(d.Status.Delivery.MessageID, nil) {
		s.violate(promiseTruth, "%s of %s, and an attempt is in progress", says, d.Name)
	}
	cond := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionDelivered)
	if cond != nil && cond.Status == metav1.ConditionUnknown {
		s.violate(promiseTruth, "%s of %s, and Delivered is Unknown", says, d.Name)
	}
}

// checkWayOut is P7: describe has a step for what is stalled, and no condition has a command or an unfilled placeholder.
func (s *sim) checkWayOut(d *v1alpha1.Delegation) {
	for _, condition := range d.Status.Conditions {
		if strings.Contains(condition.Message, "kubectl ") || strings.Contains(condition.Message, "{cause}") {
			s.violate(promiseWayOut, "the condition %s of %s says: %s", condition.Type, d.Name, condition.Message)
		}
	}

	stalled := meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) && !d.Status.Phase.Finished()
	if stalled && state.NextStep(state.Prompt{}, d, nil).Advice == "" {
		s.violate(promiseWayOut, "%s is Stalled with reason %s, and describe suggests nothing", d.Name, d.Status.Reason())
	}
}

// checkClass checks that other programs can rely on the class of a reason.
func (s *sim) checkClass(d *v1alpha1.Delegation) {
	for _, c := range d.Status.Conditions {
		if v1alpha1.Reason(c.Reason).Class() == "" {
			s.violate(promiseClass, "%s of %s has the reason %q, which has no class", c.Type, d.Name, c.Reason)
		}
	}
	class := d.Status.Reason().Class()
	if isFinal := class == v1alpha1.ClassReady || class == v1alpha1.ClassFailed; isFinal != d.Status.Phase.Finished() {
		s.violate(promiseClass, "%s has a reason of class %q; it is %s", d.Name, class, tellStatus(d))
	}
}

func (s *sim) checkSucceeded(d *v1alpha1.Delegation) {
	want := metav1.ConditionUnknown
	switch {
	case len(d.Status.Conditions) == 0: // a reply that a lookup has found may write only recoveredBy at first
		return
	case d.Status.Phase == v1alpha1.PhaseCompleted:
		want = metav1.ConditionTrue
	case d.Status.Phase.Finished():
		want = metav1.ConditionFalse
	}
	if !meta.IsStatusConditionPresentAndEqual(d.Status.Conditions, v1alpha1.ConditionSucceeded, want) {
		s.violate(promiseSucceeded, "Succeeded of %s isn't %s; it is %s", d.Name, want, tellStatus(d))
	}
}

// isReadyMessage reports whether the message of Ready was made of a text. Several texts have the same reason.
func isReadyMessage(d *v1alpha1.Delegation, t reportTemplate) bool {
	ready := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady)
	isMissing := func(part string) bool { return !strings.Contains(ready.Message, part) }
	return d.Status.Reason() == t.reason && !slices.ContainsFunc(wordToFill.Split(t.message, -1), isMissing)
}

// checkFinalizer runs when a Delegation loses its finalizer. An Event has to name what may still run at the agent.
func (s *sim) checkFinalizer(w *simWrite, d *v1alpha1.Delegation) {
	f := s.facts[w.id]
	removal, _ := w.step.(RemoveFinalizer)
	if removal.Event != nil {
		return
	}
	if record.Read(d).Predecessor().Task != "" && d.Status.TaskID == "" && d.Status.Phase.Finished() {
		return // checkRecordedOutcome has checked that the job has no task to follow
	}
	sent := record.Read(d).SentMessageID()
	if d.Status.TaskID == "" && d.Status.Phase != v1alpha1.PhaseCompleted &&
		(f.findAccepted(sent) != nil || f.mayArrive(sent, nil)) && !s.plan.agent.liar && !s.isForcedRetry(w.id, d) {
		s.violate(promiseFinalizer, "%s loses its finalizer as %s %s without an Event, and its message may have been accepted",
			d.Name, d.Status.Phase, d.Status.Reason())
	}
	if d.Status.TaskID == "" || d.Spec.Continues != nil || d.Spec.DeletionPolicy == v1alpha1.DeletionOrphan ||
		d.Status.State.Terminal() || d.Status.Phase.Finished() {
		return
	}
	if !slices.Contains(f.canceled, d.Status.TaskID) {
		s.violate(promiseCanceled, "%s loses its finalizer, and the agent wasn't asked to cancel task %s", d.Name, d.Status.TaskID)
	}
}

// checkEnd runs after hours without a fault. An unfinished Delegation has to wait for something that is true, and a resting one has to
// stay as it is.
func (s *sim) checkEnd() {
	for id := range s.server.objects {
		d := s.server.now(id)
		if d == nil {
			continue
		}
		if why := s.unexplained(id, d); why != "" {
			s.violate(promiseEnds, "%s: %s; it is %s", d.Name, why, tellStatus(d))
		}
	}
	if s.broken == nil {
		s.checkQuiet()
	}
}

// checkQuiet is P6: each Delegation is polled and decided on again, and nothing is written.
func (s *sim) checkQuiet() {
	rest := s.resting()
	s.quiet = true
	for _, r := range s.replicas {
		for id, desk := range r.desks {
			if desk.poll.dormant {
				desk.poll.dormant, desk.poll.next = false, s.time()
			}
			r.enqueue(id)
		}
	}
	for s.broken == nil {
		if !s.step(s.plan.end + simQuietTime) {
			break
		}
	}
	for _, q := range rest {
		now := s.server.now(q.id)
		if now != nil && now.Generation != q.d.Generation {
			continue // a user has edited it
		}
		// The simulation leaves out the polls of a task at rest, so the one warning about that task comes only now.
		isWarning := now != nil && now.Status.Reason() == v1alpha1.ReasonNoProgress && q.d.Status.Reason() != v1alpha1.ReasonNoProgress
		if now != q.d && !isWarning {
			s.violate(promiseQuiet, "%s rested as %s and was written again as %s",
				q.d.Name, tellStatus(q.d), tellStatus(s.server.objects[q.id].last()))
		}
	}
}

// simQuietTime is longer than any interval after which the operator checks a Delegation again.
const simQuietTime = 12 * time.Minute

type simResting struct {
	id int
	d  *v1alpha1.Delegation
}

// resting lists the Delegations that don't change any more without a user: no deadline is near, also none of a Delegation with the same
// task, and no call is being made.
func (s *sim) resting() []simResting {
	var out []simResting
	timed := false
	for id := range s.server.objects {
		d := s.server.now(id)
		if d != nil && !d.Status.Phase.Finished() {
			expires := d.Status.TaskID == "" && d.Status.Phase != v1alpha1.PhaseUnknown && s.left(d) <= 2*simQuietTime
			expires = expires || (d.Status.TaskID == "" && d.Spec.NotAfter != nil && d.Spec.NotAfter.After(s.time()))
			timed = timed || expires || d.Spec.ActiveDeadlineSeconds != nil || d.Status.Phase == v1alpha1.PhaseSending
		}
	}
	for id := range s.server.objects {
		d := s.server.now(id)
		// What has a next attempt is not at rest.
		if d == nil || d.DeletionTimestamp != nil || d.Status.Delivery.NextAttemptTime != nil {
			continue
		}
		over, t := d.Status.Phase.Finished(), s.taskOf(d)
		// A waiting Delegation notices only before its attempt that another one has its messageId.
		waits := d.Status.TaskID == "" && s.left(d) > 2*simQuietTime && !s.facts[id].shared
		if over || (!timed && (waits || (t != nil && !t.moving && !reportsFailedCalls(d)))) {
			out = append(out, simResting{id: id, d: d})
		}
	}
	return out
}

// left is how long the delivery of a message is tried still.
func (s *sim) left(d *v1alpha1.Delegation) time.Duration {
	if d.Status.Delivery.DeadlinePaused {
		return math.MaxInt64
	}
	return record.Read(d).DeliveryStart().Add(d.Spec.DeliveryDeadline.Duration).Sub(s.time())
}

// unexplained says what is wrong with the state that a Delegation is in at the end; "" if nothing is.
func (s *sim) unexplained(id int, d *v1alpha1.Delegation) string {
	view := s.view()
	reason := d.Status.Reason()
	switch {
	case d.DeletionTimestamp != nil:
		return "its deletion doesn't end"
	case d.Status.Phase.Finished():
		return s.unexplainedEnd(id, d)
	case view.problem != nil && (reason == view.problem.Reason || view.problem.Transient):
		return ""
	}
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		return s.unexplainedUnknown(id, d, view)
	}
	again := d.Status.Delivery.Resolution != nil && d.Status.Delivery.Resolution.Action == v1alpha1.ResolutionResend
	// A deleted job has sent the message, so it can't become Undelivered while the job waits for an input to compare.
	wasSentBefore := NeedsReceipt(d) && s.server.receipt(record.ReceiptName(d)).object != nil
	if d.Status.TaskID == "" && s.left(d) < -time.Minute && !again && !wasSentBefore {
		return "its deliveryDeadline has passed"
	}
	switch d.Status.Phase {
	case v1alpha1.PhasePending:
		return s.unexplainedPending(id, d)
	case v1alpha1.PhaseSending:
		return s.unexplainedSending(id, d)
	case "":
		return "it has no phase"
	}
	return s.unexplainedTask(d)
}

// unexplainedEnd says what is wrong with a finished Delegation; "" if nothing is.
func (s *sim) unexplainedEnd(id int, d *v1alpha1.Delegation) string {
	switch {
	case slices.ContainsFunc(d.Status.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool { return t.Cancellation == "" }):
		return "a duplicate task isn't canceled"
	case record.IsRetryPending(d):
		return "a request for a retry isn't carried out"
	case d.Status.State == v1alpha1.TaskStateFailed && s.isRetryOwed(id, d):
		return "spec.retry allows a further task"
	}
	return ""
}

// isRetryOwed reports whether spec.retry has allowed a further task at all times.
func (s *sim) isRetryOwed(id int, d *v1alpha1.Delegation) bool {
	_, earlierTasks := record.SplitMessageID(d.Status.Delivery.MessageID)
	return !slices.ContainsFunc(s.server.objects[id].versions, func(v simVersion) bool {
		if v.d == nil {
			return false
		}
		spec := &v.d.Spec
		return spec.Retry == nil || spec.Retry.Limit <= earlierTasks || spec.Cancel || spec.NotAfter != nil
	})
}

// hasClosedQuestion reports whether the job or the agent is past the question of a reply. P9 then forbids any replay of the reply.
func (s *sim) hasClosedQuestion(d *v1alpha1.Delegation) bool {
	if d.Spec.Continues == nil {
		return false
	}
	if job := s.jobOf(d); job != nil {
		if open := job.Status.OpenQuestion(); open == nil || open.Digest != d.Spec.Continues.Digest {
			return true
		}
	}
	f := s.facts[s.idOf(d.UID)]
	t := s.agents[s.view().endpoint].task(f.readTask)
	return t == nil || !t.isAsking() || t.asked != int(f.readNumber)
}

// unexplainedUnknown: what can be found is found.
func (s *sim) unexplainedUnknown(id int, d *v1alpha1.Delegation, view simView) string {
	p := &s.plan.agent
	asked, done := d.Spec.Resolution, d.Status.Delivery.Resolution
	switch {
	case d.Status.Reason() == v1alpha1.ReasonJournalInvalid && s.hasLostTask(d):
		return ""
	case asked != nil && done == nil && !isReadyMessage(d, textRefusedResolution):
		return "a user's resolution isn't carried out"
	case done != nil && done.Action == v1alpha1.ResolutionResend && !s.attemptedAfter(id, done.Attempt) && s.facts[id].source == 1 &&
		!s.hasClosedQuestion(d) && !s.isWithdrawn(d):
		return "a user's Resend sent nothing"
	}
	searched := !s.hasLostTask(d) && p.history &&
		(d.Spec.Continues != nil || p.listing == listComplete || p.listing == listLagging) && p.lookup != v1alpha1.LookupNone
	oldest := s.firstAcceptance(d.Status.Delivery.MessageID) // a lookup returns its task; if that has another content, a user decides
	for _, c := range s.facts[id].accepted {
		if searched && c.message.id == d.Status.Delivery.MessageID && c.message.content == oldest.message.content &&
			c.isListed() && c.agent.n == view.endpoint && asked == nil {
			return "the agent shows task " + c.task.id
		}
	}
	if t := s.findOnlyTask(id, d); t != nil && asked == nil {
		return "its own context has only task " + t.id
	}
	return ""
}

// findOnlyTask returns the task that a job has to bind at an agent that lists tasks without their history, or nil if there is none.
func (s *sim) findOnlyTask(id int, d *v1alpha1.Delegation) *simTask {
	p := &s.plan.agent
	f := s.facts[id]
	lists := p.lookup != v1alpha1.LookupNone && (p.listing == listComplete || p.listing == listLagging)
	ownsContext := d.Spec.Continues == nil && d.Spec.ContextID == "" && len(d.Spec.Refines) == 0 && !p.namesContexts
	if p.history || p.promisesDeduplication || !lists || !ownsContext || len(f.forced) > 0 {
		return nil
	}

	t := s.agents[s.view().endpoint].onlyTaskIn(record.GenerateContextID(d.Namespace, d.Status.Delivery.MessageID))
	if t == nil || !slices.Contains(f.attempts, t.first.sentBy) {
		return nil
	}
	return t
}

// attemptedAfter reports whether an attempt after the n-th was made.
func (s *sim) attemptedAfter(id int, n int32) bool {
	return slices.ContainsFunc(s.facts[id].attempts, func(a *simAttempt) bool { return a.Number > n && a.state != attemptQueued })
}

func (s *sim) unexplainedSending(id int, d *v1alpha1.Delegation) string {
	p := &s.plan.agent
	journal, _ := readJournal(d)
	a := journal.Attempt
	switch reason := d.Status.Reason(); {
	case reason == v1alpha1.ReasonInputChanged && a == nil:
		// Without its journal a reply doesn't know its task once the Delegation that it continues is gone.
		return ""
	case reason == v1alpha1.ReasonInputChanged && s.body(id, address(d, relatedObjects{}, p.namesContexts)).Digest != a.Body:
		return ""
	case s.lacksInput(id, d), reason == v1alpha1.ReasonJournalInvalid && s.hasLostTask(d),
		reason == v1alpha1.ReasonSuspended && d.Spec.Suspend:
		return ""
	case s.hasFailingListing(d):
		return ""
	case isReadyMessage(d, textReplied):
		return s.unexplainedReply(d)
	case reason == v1alpha1.ReasonRecovering && (p.liar || d.Spec.OnUnknown == v1alpha1.UnknownResend) && d.Spec.Continues != nil:
		// The agent accepted the message and refuses each replay.
		return ""
	case d.Spec.Continues != nil && a != nil && a.Number < maxBusyAttempts && s.time().Sub(a.Started) < time.Minute:
		// The reply got a call slot shortly before the end, and the agent refuses it for now.
		return ""
	}
	return "its message isn't being sent or recovered"
}

// unexplainedTask: the status is what the agent says.
func (s *sim) unexplainedTask(d *v1alpha1.Delegation) string {
	t := s.taskOf(d)
	switch reason := d.Status.Reason(); {
	case t != nil && t.a.n != s.view().endpoint && isReadyMessage(d, textTaskElsewhere):
	case t == nil || t.gone:
		return "its task is gone"
	case d.Status.State != t.now().state:
		return "its task is " + string(t.now().state)
	case t.isAsking() && (d.Status.OpenQuestion() == nil || d.Status.Question != t.words):
		return "it doesn't show its task's question"
	case reportsFailedCalls(d) && s.plan.apiErrors > 0:
		// The API server may apply a write that its client gave up on, long after a later poll succeeded.
		return ""
	case !slices.Contains([]v1alpha1.Reason{
		reasonOfPhase(d.Status.Phase),
		v1alpha1.ReasonNoProgress,
		v1alpha1.ReasonCanceling,
		v1alpha1.ReasonCancelRefused,
	}, reason):
		return "its reason is out of date"
	case s.worksPastDeadline(d):
		return "its activeDeadlineSeconds have passed"
	case d.Spec.Cancel && !isReadyMessage(d, textCancelAccepted) && reason != v1alpha1.ReasonCancelRefused:
		return "its task wasn't asked to cancel"
	}
	return ""
}

// worksPastDeadline reports whether a job should have ended, because its task has worked for too long without a question.
func (s *sim) worksPastDeadline(d *v1alpha1.Delegation) bool {
	if d.Spec.ActiveDeadlineSeconds == nil || s.taskOf(d).isAsking() {
		return false
	}
	worked := s.time().Sub(countsFrom(d.Status.StartTime.Time, &d.Status))
	return worked > time.Duration(*d.Spec.ActiveDeadlineSeconds)*time.Second+2*deadlineGrace
}

// taskOf is the task that a Delegation is bound to.
func (s *sim) taskOf(d *v1alpha1.Delegation) *simTask {
	for _, a := range s.agents {
		if t := a.task(d.Status.TaskID); t != nil {
			return t
		}
	}
	return nil
}

// unexplainedPending checks that a Pending Delegation waits for something that is true.
func (s *sim) unexplainedPending(id int, d *v1alpha1.Delegation) string {
	so := false
	switch reason := d.Status.Reason(); {
	case reason == v1alpha1.ReasonSuspended:
		so = d.Spec.Suspend
	case isReadyMessage(d, textNotFound), isReadyMessage(d, textNotFoundPerhapsSent):
		so = (d.Spec.Continues != nil && s.jobOf(d) == nil) ||
			slices.ContainsFunc(d.Spec.Refines, func(ref v1alpha1.DelegationReference) bool { return s.byName(ref.Name) == nil })
	case s.lacksInput(id, d):
		so = true
	case s.hasFailingListing(d):
		so = true
	case isReadyMessage(d, textContextTaken), isReadyMessage(d, textContextHasQuestion):
		var others []*v1alpha1.Delegation
		for other := range s.server.objects {
			o := s.server.now(other)
			if o != nil && slices.Contains(ContextKeys(record.Summarize(o)), wire.NormalizeContextID(d.Status.ContextID)) {
				others = append(others, o)
			}
		}
		so = ContextBlocker(record.Read(d),
			record.Envelope{MessageID: d.Status.Delivery.MessageID, ContextID: d.Status.ContextID}, summarize(others...)) != nil
	case isReadyMessage(d, textContextBusy):
		so = slices.ContainsFunc(s.agents[s.view().endpoint].tasks, func(t *simTask) bool {
			return t.context == d.Status.ContextID && t.isOpen()
		})
	case isReadyMessage(d, textTaskNotShown):
		job := s.jobOf(d)
		so = job != nil && job.Status.Reason() == v1alpha1.ReasonWrongEndpoint // any other job that has lost its task has ended
	case isReadyMessage(d, textNotFinished):
		for _, ref := range d.Spec.Refines {
			target := s.byName(ref.Name)
			so = so || (target != nil && !record.IsFinished(target))
		}
	case reason == v1alpha1.ReasonDependencyFailed:
		hasFailed := func(target *v1alpha1.Delegation) bool { return target != nil && record.CanRetry(target) }
		so = slices.ContainsFunc(d.Spec.Refines, func(ref v1alpha1.DelegationReference) bool { return hasFailed(s.byName(ref.Name)) })
	default:
		return s.unexplainedReply(d)
	}
	if !so {
		return "its reason isn't true"
	}
	return ""
}

func reportsFailedCalls(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonAgentUnreachable || d.Status.Reason() == v1alpha1.ReasonAgentFailing
}

// hasFailingListing reports whether a job says that the agent fails to list its tasks, and that is so.
func (s *sim) hasFailingListing(d *v1alpha1.Delegation) bool {
	isBlamed := d.Status.Reason() == v1alpha1.ReasonAgentError || reportsFailedCalls(d)
	return isBlamed && s.plan.agent.listing == listFailing && d.Spec.Continues == nil
}

// lacksInput reports whether a Delegation says why its input can't be read, and that is so.
func (s *sim) lacksInput(id int, d *v1alpha1.Delegation) bool {
	p := s.body(id, record.Envelope{}).Problem
	return p != nil && (p.Reason == d.Status.Reason() || (p.Phase.Finished() && d.Status.Phase == v1alpha1.PhaseSending))
}

// hasLostTask reports whether the job of an attempted reply has lost the reply's task in a restore.
func (s *sim) hasLostTask(d *v1alpha1.Delegation) bool {
	journal, _ := readJournal(d)
	job := s.jobOf(d)
	if d.Spec.Continues != nil && journal.Attempt == nil {
		return job == nil || job.Status.TaskID == "" // without its journal, a reply knows its task only from the job
	}
	return job != nil && journal.Attempt != nil && s.facts[s.idOf(job.UID)].isRestored &&
		!slices.Contains(record.TaskIDs(job), journal.Attempt.Task)
}

// isWithdrawn reports whether a user has canceled or deleted a Delegation, or the job that it replies to.
func (s *sim) isWithdrawn(d *v1alpha1.Delegation) bool {
	job := s.jobOf(d)
	return record.Read(d).IsStopped() || (d.Spec.Continues != nil && (job == nil || record.Read(job).IsStopped()))
}

// unexplainedReply checks why a reply waits for its question.
func (s *sim) unexplainedReply(d *v1alpha1.Delegation) string {
	job := s.jobOf(d)
	if job == nil || record.IsFinished(job) {
		return "it waits for nothing"
	}
	isUnfinished := func(other *v1alpha1.Delegation) bool {
		return other != nil && other != d && other.Spec.Continues != nil && !record.IsFinished(other)
	}
	so := false
	switch {
	case isReadyMessage(d, textNotBound):
		so = job.Status.TaskID == ""
	case isReadyMessage(d, textTaskBusy):
		so = job.Status.OpenQuestion() == nil
	case isReadyMessage(d, textOlderReply), isReadyMessage(d, textReplied):
		so = slices.ContainsFunc(s.server.objects, func(o *simObject) bool { return isUnfinished(o.asOf(s.server.rev)) })
	}
	if !so {
		return "its reason isn't true"
	}
	return ""
}

func (s *sim) byName(name string) *v1alpha1.Delegation {
	for id, o := range s.server.objects {
		if d := s.server.now(id); o.name == name && d != nil {
			return d
		}
	}
	return nil
}

// jobOf returns the Delegation that a reply continues, or nil if there is none.
func (s *sim) jobOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	if d.Spec.Continues == nil {
		return nil
	}
	return s.byName(d.Spec.Continues.Name)
}

// wordToFill matches a placeholder that a text should no longer have.
var wordToFill = regexp.MustCompile(`\{[a-zA-Z]+\}`)
