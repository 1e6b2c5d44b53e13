// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// The promises that the simulation checks. P1 to P7 are the main ones. The others are what they depend on.
const (
	promiseEnds      = "P1: every Delegation ends, or says what it waits for"
	promiseOneTask   = "P2: one task for one intent"
	promiseOneOpen   = "P3: at most one send of unknown outcome"
	promiseOneBody   = "P4: one body under one messageId"
	promiseForward   = "P5: forward only"
	promiseQuiet     = "P6: quiet at rest"
	promiseWayOut    = "P7: a way out of every stop"
	promiseOneReply  = "one reply to one question"
	promiseFinalizer = "an open Delegation is released only with an Event"
	promiseSwap      = "every write is a compare-and-swap"
	promiseFence     = "the journal comes before the first byte"
	promiseTruth     = "what the status says is true"
	promiseInTime    = "nothing is sent after its deadline"
	promiseCanceled  = "a deleted Delegation's task is canceled"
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
		s.violate(promiseEnds, "%s takes %d steps for %s at one moment and %d in one second, the last is %s", r.name, p.actions, s.server.objects[id].name, p.hectic, tellStep(step))
	}
}

// simCallsPerMinute bounds the calls for one Delegation: a poll every 2 seconds, a lookup every second, and attempts, by each of three
// replicas.
const simCallsPerMinute = 300

// checkCall watches over the pace of calls, and over P6: none for a finished Delegation.
func (s *sim) checkCall(r *simReplica, id int, call Operation) {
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
	if d := s.server.now(id); s.quiet && d != nil && d.Status.Phase.Finished() {
		s.violate(promiseQuiet, "%s calls %s for %s, which is %s", r.name, call, d.Name, d.Status.Phase)
	}
}

// checkSend runs right before the first byte of an attempt is sent.
func (s *sim) checkSend(j *simJob) {
	d := s.server.objects[j.id].last()
	if s.telling {
		s.tell(j.r.name, d.Name, "sends %s, attempt %d", j.message.id, j.number)
	}
	s.checkCall(j.r, j.id, SendMessage)
	if !s.server.holdsAttempt(j.id, j.journal) {
		s.violate(promiseFence, "attempt %d of %s is sent and isn't in the journal", j.number, d.Name)
	}
	s.checkOneBody(j)
	s.checkOneOpen(j, d)
	s.checkInTime(j, d)
}

// checkOneBody is P4. A Delegation has one body for ever; another of the same messageId may have its own if no agent ever
// took the first, or the first is gone.
func (s *sim) checkOneBody(j *simJob) {
	for id, f := range s.facts {
		for _, other := range f.jobs {
			if other == j || other.message.id != j.message.id || other.message.body == j.message.body || !other.left {
				continue
			}
			if id == j.id || (s.server.now(id) != nil && (len(f.accepted) > 0 || f.open(nil))) {
				s.violate(promiseOneBody, "%s is sent with body %s and was sent with body %s", j.message.id, j.message.body, other.message.body)
			}
		}
	}
}

// checkOneOpen is P3: to an agent that does not deduplicate, a second copy goes only when the first was certainly not
// taken. The exceptions are the owner's, and an agent whose owner gave his word for it and was wrong.
func (s *sim) checkOneOpen(j *simJob, d *v1alpha1.Delegation) {
	f := s.facts[j.id]
	if s.plan.agent.deduplicates || s.plan.agent.liar || f.resends {
		return
	}
	if len(f.accepted) > 0 {
		s.violate(promiseOneOpen, "attempt %d of %s is sent, and the agent accepted attempt %d", j.number, d.Name, f.accepted[0].message.attempt)
	}
	if f.open(j) {
		s.violate(promiseOneOpen, "attempt %d of %s is sent while another is in progress", j.number, d.Name)
	}
}

// checkInTime watches over notAfter and deliveryDeadline.
func (s *sim) checkInTime(j *simJob, d *v1alpha1.Delegation) {
	begun := j.attempt.Started
	if after := d.Spec.NotAfter; after != nil && j.number == 1 && !begun.Before(after.Time) {
		s.violate(promiseInTime, "the first attempt of %s begins %s after notAfter", d.Name, begun.Sub(after.Time))
	}
	end := d.CreationTimestamp.Add(d.Spec.DeliveryDeadline.Duration)
	if resolution := d.Spec.Resolution; resolution == nil && !begun.Before(end) {
		s.violate(promiseInTime, "attempt %d of %s begins %s after the deliveryDeadline", j.number, d.Name, begun.Sub(end))
	}
}

// checkAccepted runs when an agent accepts a message that it doesn't remember.
func (s *sim) checkAccepted(a *simAgent, c *simCopy) {
	id := c.message.object
	f := s.facts[id]
	s.checkOneTask(a, c)
	f.accepted = append(f.accepted, c)
	if c.task != nil {
		s.checkOneReply(c)
	}
}

// checkOneTask is P2: an agent that deduplicates makes one task of one message, and one intent is one message.
func (s *sim) checkOneTask(a *simAgent, c *simCopy) {
	f := s.facts[c.message.object]
	if !a.p.deduplicates || f.resends {
		return
	}
	for _, other := range a.copies {
		if other.message.object == c.message.object && other != c {
			s.violate(promiseOneTask, "the agent accepts attempt %d of %s, and accepted attempt %d %s before",
				c.message.attempt, s.server.objects[c.message.object].name, other.message.attempt, s.elapsed-other.at)
		}
	}
}

// checkOneReply checks that an agent never accepts two replies to one question. Without timestamps, concurrent replicas can't tell a late
// response from a new question.
func (s *sim) checkOneReply(c *simCopy) {
	t := c.task
	if !s.plan.agent.stamps && s.plan.replicas > 1 {
		return
	}
	if s.plan.agent.takesWhileWorking || s.plan.agent.liar || t.asked == 0 {
		return
	}
	for _, reply := range t.replies {
		if reply.question == t.asked && reply.message != c.message.id {
			s.violate(promiseOneReply, "question %d of task %s has the replies %s and %s", t.asked, t.id, reply.message, c.message.id)
		}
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
		s.violate(promiseSwap, "%s of %s was decided on revision %s and overwrites revision %s", w.verb, old.Name, w.d.ResourceVersion, old.ResourceVersion)
	}
	if same {
		s.violate(promiseQuiet, "%s of %s changes nothing", w.verb, old.Name)
	}
	s.checkForward(w, &old.Status, &next.Status)
	switch w.verb {
	case verbRecord:
		if next.Status.Interruptions > old.Status.Interruptions {
			s.asked()
		}
		s.checkTruth(w.id, next)
		s.checkWayOut(next)
	case verbRelease:
		s.checkFinalizer(w, old)
	}
}

// checkForward is P5: what is certain stays so.
func (s *sim) checkForward(w *simWrite, old, next *v1alpha1.DelegationStatus) {
	name := s.server.objects[w.id].name
	late := func(what string, was, is any) {
		s.violate(promiseForward, "%s of %s changes %s from %v to %v", w.verb, name, what, was, is)
	}
	switch {
	case old.Phase.Finished() && (next.Phase != old.Phase || next.State != old.State):
		late("a finished phase", old.Phase, next.Phase)
	case old.Phase.Finished() && !old.CompletionTime.Equal(next.CompletionTime):
		late("completionTime", old.CompletionTime, next.CompletionTime)
	case old.TaskID != "" && next.TaskID != old.TaskID:
		late("taskId", old.TaskID, next.TaskID)
	case next.Attempts < old.Attempts:
		late("attempts", old.Attempts, next.Attempts)
	case next.Interruptions < old.Interruptions:
		late("interruptions", old.Interruptions, next.Interruptions)
	case old.FirstAttemptTime != nil && !old.FirstAttemptTime.Equal(next.FirstAttemptTime):
		late("firstAttemptTime", old.FirstAttemptTime, next.FirstAttemptTime)
	case old.BodyDigest != "" && next.BodyDigest != old.BodyDigest:
		late("bodyDigest", old.BodyDigest, next.BodyDigest)
	case old.StartTime != nil && !old.StartTime.Equal(next.StartTime):
		late("startTime", old.StartTime, next.StartTime)
	case old.Resolution != nil && (next.Resolution == nil || *next.Resolution != *old.Resolution):
		late("resolution", old.Resolution, next.Resolution)
	case old.StateTimestamp != nil && next.StateTimestamp != nil && next.StateTimestamp.Time.Before(old.StateTimestamp.Time):
		late("stateTimestamp", old.StateTimestamp, next.StateTimestamp)
	}
}

// checkTruth compares what the status calls certain with what happened. It can't hold if the agent breaks its contract.
func (s *sim) checkTruth(id int, d *v1alpha1.Delegation) {
	f := s.facts[id]
	cond := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionDelivered)
	switch phase := d.Status.Phase; {
	case s.plan.agent.liar:
	case cond != nil && cond.Status == metav1.ConditionFalse:
		s.checkNotTaken(id, d, "Delivered is False")
	case phase == v1alpha1.PhasePending || phase == v1alpha1.PhaseUndelivered:
		s.checkNotTaken(id, d, "the phase is "+string(phase))
	case cond != nil && cond.Status == metav1.ConditionTrue && len(f.accepted) == 0 && !f.shared && d.Spec.Resolution == nil:
		s.violate(promiseTruth, "Delivered of %s is True, and the agent accepted nothing", d.Name)
	}
}

func (s *sim) checkNotTaken(id int, d *v1alpha1.Delegation, says string) {
	f := s.facts[id]
	if len(f.accepted) > 0 {
		s.violate(promiseTruth, "%s of %s, and the agent accepted attempt %d", says, d.Name, f.accepted[0].message.attempt)
	}
	if f.open(nil) {
		s.violate(promiseTruth, "%s of %s, and an attempt is in progress", says, d.Name)
	}
	if cond := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionDelivered); cond != nil && cond.Status == metav1.ConditionUnknown {
		s.violate(promiseTruth, "%s of %s, and Delivered is Unknown", says, d.Name)
	}
}

// checkWayOut is P7: what is stalled names a command.
func (s *sim) checkWayOut(d *v1alpha1.Delegation) {
	stalled := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionStalled)
	if stalled == nil || stalled.Status != metav1.ConditionTrue || strings.Contains(stalled.Message, "kubectl ") {
		return
	}
	// A person's resolution that is being carried out waits for the agent, and says so.
	if d.Status.Phase == v1alpha1.PhaseUnknown && d.Spec.Resolution != nil {
		return
	}
	s.violate(promiseWayOut, "%s is Stalled with reason %s and names no command: %s", d.Name, stalled.Reason, stalled.Message)
}

// checkFinalizer runs when a Delegation is released. An Event has to name what may still run at the agent.
func (s *sim) checkFinalizer(w *simWrite, d *v1alpha1.Delegation) {
	f := s.facts[w.id]
	release, _ := w.step.(Release)
	if release.Event != nil {
		return
	}
	if d.Status.TaskID == "" && d.Status.Phase != v1alpha1.PhaseCompleted && (len(f.accepted) > 0 || f.open(nil)) && !s.plan.agent.liar {
		s.violate(promiseFinalizer, "%s is released as %s %s without an Event, and its message may have been accepted", d.Name, d.Status.Phase, tellReason(d))
	}
	if d.Status.TaskID == "" || d.Spec.Continues != nil || d.Spec.DeletionPolicy == v1alpha1.DeletionOrphan || d.Status.State.Terminal() || d.Status.Phase.Finished() {
		return
	}
	if !slices.Contains(f.canceled, d.Status.TaskID) {
		s.violate(promiseCanceled, "%s is released, and the agent wasn't asked to cancel task %s", d.Name, d.Status.TaskID)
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
	rest, live := s.resting(), s.live()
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
		if now != nil && now.Generation != q.d.Generation || (live != s.live() && !q.d.Status.Phase.Finished()) {
			// A person edited it, or the time to live of another was over that it waited for.
			continue
		}
		if now != q.d {
			s.violate(promiseQuiet, "%s rested as %s and was written again as %s", q.d.Name, tellStatus(q.d), tellStatus(s.server.objects[q.id].last()))
		}
	}
}

// live counts the objects that are there.
func (s *sim) live() int {
	n := 0
	for id := range s.server.objects {
		if s.server.now(id) != nil {
			n++
		}
	}
	return n
}

// simQuietTime is longer than any interval after which the operator checks a Delegation again.
const simQuietTime = 12 * time.Minute

type simResting struct {
	id int
	d  *v1alpha1.Delegation
}

// resting lists the Delegations that don't change any more without a person: no deadline is near, also none of a Delegation with the same
// task, and no call is being made.
func (s *sim) resting() []simResting {
	var out []simResting
	timed := false
	for id := range s.server.objects {
		d := s.server.now(id)
		timed = timed || (d != nil && !d.Status.Phase.Finished() && (d.Spec.ActiveDeadlineSeconds != nil || d.Status.Phase == v1alpha1.PhaseSending))
	}
	for id := range s.server.objects {
		d := s.server.now(id)
		// What has a next attempt is not at rest.
		if d == nil || d.Spec.TTLSecondsAfterFinished != nil || d.DeletionTimestamp != nil || d.Status.NextAttemptTime != nil {
			continue
		}
		over, t := d.Status.Phase.Finished(), s.taskOf(d)
		// A waiting Delegation notices only before its attempt that another one has its messageId.
		waits := d.Status.TaskID == "" && s.left(d) > 2*simQuietTime && !s.facts[id].shared
		if over || (!timed && (waits || (t != nil && !t.moving && tellReason(d) != v1alpha1.ReasonAgentUnreachable))) {
			out = append(out, simResting{id: id, d: d})
		}
	}
	return out
}

// left is how long the delivery of a message is tried still.
func (s *sim) left(d *v1alpha1.Delegation) time.Duration {
	return d.CreationTimestamp.Add(d.Spec.DeliveryDeadline.Duration).Sub(s.time())
}

// unexplained says what is wrong with the state that a Delegation is in at the end; "" if nothing is.
func (s *sim) unexplained(id int, d *v1alpha1.Delegation) string {
	view := s.views[len(s.views)-1]
	reason := tellReason(d)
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
	again := d.Status.Resolution != nil && d.Status.Resolution.Action == v1alpha1.ResolutionResend
	if d.Status.TaskID == "" && s.left(d) < -time.Minute && !again {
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
func (s *sim) unexplainedEnd(_ int, d *v1alpha1.Delegation) string {
	t := s.taskOf(d)
	switch {
	case tellReason(d) == v1alpha1.ReasonTaskNotFound && t != nil && !t.gone && s.agents[len(s.agents)-1].task(t.id) != nil:
		return "the agent has the task"
	case slices.ContainsFunc(d.Status.Duplicates, func(t v1alpha1.DuplicateTask) bool { return !t.Canceled }):
		return "a duplicate task isn't canceled"
	}
	return ""
}

// hasClosedQuestion reports whether the agent is past the question of a reply. P9 then forbids any copy of the reply.
func (s *sim) hasClosedQuestion(d *v1alpha1.Delegation) bool {
	journal, _ := ReadJournal(d)
	return journal != nil && journal.Task != "" && slices.ContainsFunc(s.agents, func(a *simAgent) bool {
		t := a.task(journal.Task)
		return t != nil && (!t.now().state.Interrupted() || t.asked > int(d.Status.RepliesTo))
	})
}

// unexplainedUnknown: what can be found is found.
func (s *sim) unexplainedUnknown(id int, d *v1alpha1.Delegation, view simView) string {
	p := &s.plan.agent
	asked, done := d.Spec.Resolution, d.Status.Resolution
	switch {
	case tellReason(d) == v1alpha1.ReasonAbandoned:
		return ""
	case asked != nil && done == nil && tellReason(d) != v1alpha1.ReasonResolutionRefused:
		return "a person's resolution isn't carried out"
	case done != nil && done.Action == v1alpha1.ResolutionResend && !s.attemptedAfter(id, done.Attempt) && s.facts[id].source == 1 &&
		!s.hasClosedQuestion(d):
		return "a person's Resend sent nothing"
	}
	searched := p.history && (d.Spec.Continues != nil || p.listing == listComplete || p.listing == listLagging) && p.lookup != v1alpha1.LookupNone
	for _, c := range s.facts[id].accepted {
		if searched && c.task != nil && !c.task.gone && c.task.a.n == view.endpoint && asked == nil {
			return "the agent shows task " + c.task.id
		}
	}
	return ""
}

// attemptedAfter reports whether an attempt after the n-th was made.
func (s *sim) attemptedAfter(id int, n int32) bool {
	return slices.ContainsFunc(s.facts[id].jobs, func(j *simJob) bool { return j.number > n && j.state != jobQueued })
}

func (s *sim) unexplainedSending(id int, d *v1alpha1.Delegation) string {
	p := &s.plan.agent
	a, _ := ReadJournal(d)
	switch reason := tellReason(d); {
	case reason == v1alpha1.ReasonMessageSourceChanged && a == nil:
		// Without its journal a reply doesn't know its task once the Delegation that it continues is gone.
		return ""
	case reason == v1alpha1.ReasonMessageSourceChanged && s.body(id, Address(d, Related{}, p.namesContexts)).Digest != a.Body:
		return ""
	case reason == "MessageSourceNotFound" && s.facts[id].source == 0:
		return ""
	case reason == v1alpha1.ReasonAgentUnreachable && p.listing == listFailing && d.Spec.Continues == nil:
		return ""
	case reason == "TargetNotAsking" || reason == "AnsweredByAnother":
		return s.unexplainedReply(d, reason)
	case reason == v1alpha1.ReasonRecovering && (p.liar || d.Spec.OnUnknown == v1alpha1.UnknownResend) && d.Spec.Continues != nil:
		// The agent accepted the message and refuses each further copy.
		return ""
	}
	return "its message isn't being sent or recovered"
}

// unexplainedTask: the status is what the agent says.
func (s *sim) unexplainedTask(d *v1alpha1.Delegation) string {
	t := s.taskOf(d)
	switch reason := tellReason(d); {
	case t == nil || t.gone:
		return "its task is gone"
	case d.Status.State != t.now().state:
		return "its task is " + string(t.now().state)
	case reason == v1alpha1.ReasonAgentUnreachable && s.plan.apiErrors > 0:
		// The API server may apply a write that its client gave up on, long after a later poll succeeded.
		return ""
	case !slices.Contains([]string{string(d.Status.Phase), v1alpha1.ReasonCanceling, v1alpha1.ReasonCancelAccepted, v1alpha1.ReasonCancelRefused}, reason):
		return "its reason is out of date"
	case d.Spec.ActiveDeadlineSeconds != nil && s.time().Sub(d.Status.StartTime.Time) > time.Duration(*d.Spec.ActiveDeadlineSeconds)*time.Second+2*deadlineGrace:
		return "its activeDeadlineSeconds have passed"
	case d.Spec.Cancel && reason != v1alpha1.ReasonCancelAccepted && reason != v1alpha1.ReasonCancelRefused:
		return "its task wasn't asked to cancel"
	}
	return ""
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
	switch reason := tellReason(d); reason {
	case "Suspended":
		so = d.Spec.Suspend
	case "MessageSourceNotFound":
		so = s.facts[id].source == 0
	case v1alpha1.ReasonAgentUnreachable:
		// The lookup before the first attempt never succeeds.
		so = s.plan.agent.listing == listFailing && d.Spec.Continues == nil
	case "TargetNotFinished":
		for _, ref := range d.Spec.Refines {
			target := s.byName(ref.Name)
			so = so || (target != nil && !target.Status.State.Terminal())
		}
	case "TargetNotFound":
		so = s.rootOf(d) == nil || slices.ContainsFunc(d.Spec.Refines, func(ref v1alpha1.DelegationReference) bool { return s.byName(ref.Name) == nil })
	default:
		return s.unexplainedReply(d, reason)
	}
	if !so {
		return "its reason isn't true"
	}
	return ""
}

// unexplainedReply checks why a reply waits for its question.
func (s *sim) unexplainedReply(d *v1alpha1.Delegation, reason string) string {
	root := s.rootOf(d)
	if root == nil {
		return "it waits for nothing"
	}
	t := s.taskOf(root)
	asks := t != nil && !t.gone && t.now().state.Interrupted() && !root.Status.Phase.Finished()
	held := root.Status.AnsweredBy
	switch reason {
	case "TargetNotBound":
		if root.Status.TaskID != "" {
			return "its target is bound"
		}
		return ""
	case "TargetNotAsking", v1alpha1.ReasonTaskBusy:
		if asks {
			return "its target asks"
		}
		return ""
	case "OlderAnswerFirst":
		return ""
	case "AnsweredByAnother":
		// Without timestamps a repeated question looks like the earlier one.
		if asks && held != nil && held.Interruption < root.Status.Interruptions && s.plan.agent.stamps && s.byName(held.Name) == nil {
			return "the claim is void"
		}
		return ""
	}
	return "it waits for nothing"
}

func (s *sim) byName(name string) *v1alpha1.Delegation {
	for id, o := range s.server.objects {
		if d := s.server.now(id); o.name == name && d != nil {
			return d
		}
	}
	return nil
}

// rootOf is the Delegation whose task a continuation goes to.
func (s *sim) rootOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	for d != nil && d.Spec.Continues != nil {
		d = s.byName(d.Spec.Continues.Name)
	}
	return d
}
