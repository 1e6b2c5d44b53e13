// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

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
