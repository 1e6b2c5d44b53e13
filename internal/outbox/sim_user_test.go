// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// stage sets a schedule up: the Delegations, and what users do to them and to the agent.
func (s *sim) stage() {
	s.plan = s.drawPlan()
	s.calmAt, s.views = s.plan.calm, []simView{{}}
	s.agents = []*simAgent{{s: s, p: &s.plan.agent}}
	s.server.s = s
	for i := range s.plan.replicas {
		s.replicas = append(s.replicas, &simReplica{s: s, n: i + 1})
	}
	if s.telling {
		s.tell("", "", "%+v", s.plan)
	}
	switch kind := s.IntN(100); {
	case kind < 3:
		s.orphanTaskInContext()
	case kind < 8:
		s.shareContext()
	case kind < 20:
		s.submit("a", nil)
	case kind < 30:
		s.keepCachesFresh()
		s.plan.renames = 50
		s.reapply()
	case kind < 65:
		s.converse()
	case kind < 80:
		s.refine()
	case kind < 90:
		s.rivals()
	default:
		s.reapply()
	}
	s.administer()
	for _, r := range s.replicas {
		s.after(s.between(time.Millisecond, time.Second), r.boot)
	}
}

// newObject returns a Delegation as the API server creates it now.
func (s *sim) newObject(name string, spec v1alpha1.DelegationSpec) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{Spec: spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: "books", Name: name, Generation: 1, UID: types.UID(fmt.Sprintf("%08x-%s", s.Uint32(), name)),
		CreationTimestamp: metav1.Time{Time: s.time().Truncate(time.Second)},
	}}
}

// submit creates a Delegation immediately and plans what users do to it.
func (s *sim) submit(name string, shape func(*v1alpha1.Delegation)) int {
	d := s.newObject(name, v1alpha1.DelegationSpec{})
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: &name}}
	if s.chance(60) {
		d.Spec.Message.Parts = append(d.Spec.Message.Parts, v1alpha1.Part{
			ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{}},
		})
	}
	spec := &d.Spec
	if s.chance(60) {
		spec.MessageID = "m-" + name
	}
	if s.chance(30) && shape == nil {
		spec.ContextID = "c-" + name
	}
	s.drawPolicies(spec)
	if shape != nil {
		shape(d)
	}
	facts := &simFacts{born: s.elapsed, source: 1, rejects: s.chance(5)}
	if spec.Continues == nil && s.chance(20+s.plan.failures/2) {
		backoff := pick(s.simDice, time.Second, 30*time.Second, 3*time.Minute)
		spec.Retry = &v1alpha1.RetryPolicy{Limit: s.Int32N(3), Backoff: metav1.Duration{Duration: backoff}}
		facts.limit = spec.Retry.Limit
		if s.chance(20) { // it passes between two tasks, or near the start of one
			spec.NotAfter = &metav1.Time{Time: s.time().Add(s.between(10*time.Second, 5*time.Minute)).Truncate(time.Second)}
		}
	}
	facts.manifest = *spec
	s.facts = append(s.facts, facts)
	id := s.server.create(d)
	if s.telling {
		s.tell("user", name, "creates %s", tellSpec(spec))
	}
	s.meddle(id)
	s.resolveAtSomeTime(id)
	if spec.Continues == nil && s.chance(10) {
		s.after(s.between(time.Second, s.plan.calm), func() { s.requestRetry(id) }) // whether it has failed or not
	}
	return id
}

func (s *sim) drawPolicies(spec *v1alpha1.DelegationSpec) {
	spec.DeliveryDeadline.Duration = pick(s.simDice, 20*time.Second, 5*time.Minute, 30*time.Minute, 6*time.Hour, 6*time.Hour)
	spec.DeletionPolicy = pick(s.simDice, v1alpha1.DeletionCancel, v1alpha1.DeletionCancel, v1alpha1.DeletionOrphan)
	spec.OnUnknown = pick(s.simDice, v1alpha1.UnknownEscalate, v1alpha1.UnknownEscalate, v1alpha1.UnknownEscalate, v1alpha1.UnknownResend)
	if s.chance(10) {
		spec.ActiveDeadlineSeconds = ptr.To(int64(s.between(10*time.Second, 30*time.Minute).Seconds()))
	}
	if s.chance(15) {
		spec.NotAfter = &metav1.Time{Time: s.time().Add(s.between(time.Second, 10*time.Minute)).Truncate(time.Second)}
	}
}

// converse creates a job whose questions users read and reply to.
func (s *sim) converse() {
	s.submit("a", nil)
	s.plan.questions = max(s.plan.questions, s.IntN(3))
	s.plan.readers = pick(s.simDice, 50, 90, 90)
}

// shareContext creates up to three jobs in one context. It is a name of their own, or the id that is generated for the first job.
func (s *sim) shareContext() {
	s.plan.readers = pick(s.simDice, 0, 90)
	context := pick(s.simDice, "c-shared", "c-shared", record.GenerateContextID("books", "m-a"))
	for i, name := range []string{"a", "c", "d"}[:2+s.IntN(2)] {
		create := func() {
			s.extend()
			s.submit(name, func(d *v1alpha1.Delegation) {
				if d.Spec.ContextID = context; name == "a" && context != "c-shared" {
					d.Spec.MessageID, d.Spec.ContextID = "m-a", ""
				}
			})
		}
		if i == 0 {
			create()
			continue
		}
		s.after(s.between(time.Millisecond, s.plan.calm), create)
	}
}

// orphanTaskInContext deletes a job whose task keeps waiting for a reply, and later creates another job in the same context.
func (s *sim) orphanTaskInContext() {
	s.plan.questions = max(s.plan.questions, 1)
	id := s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.ContextID, d.Spec.DeletionPolicy = "c-shared", v1alpha1.DeletionOrphan
	})

	s.after(s.between(10*time.Second, time.Minute), s.delete(id))
	s.after(s.between(time.Minute, 10*time.Minute), func() {
		s.extend()
		s.submit("c", func(d *v1alpha1.Delegation) { d.Spec.ContextID = "c-shared" })
	})
}

// simMaxReplies bounds a conversation.
const simMaxReplies = 6

// react plans what users do about a change that they see.
func (s *sim) react(id int, old, next *v1alpha1.Delegation) {
	was, is := old.Status.OpenQuestion(), next.Status.OpenQuestion()
	if is != nil && !s.quiet && (was == nil || was.Digest != is.Digest) {
		for range 2 {
			s.reply(next, is)
		}
	}
	newlyInDoubt := next.Status.Delivery.State == v1alpha1.DeliveryInDoubt && old.Status.Delivery.State != v1alpha1.DeliveryInDoubt
	if newlyInDoubt && s.chance(s.plan.meddling/2) {
		s.after(s.between(time.Millisecond, 10*time.Second),
			pick(s.simDice, s.cancel(0), s.cancel(id), s.delete(id), func() { s.setSource(id, 2) }))
	}
	if next.Spec.Continues != nil || old.Status.Reason() == next.Status.Reason() {
		return
	}
	if next.Status.Phase.Retryable() && s.chance(40) {
		at := s.between(time.Millisecond, 5*time.Minute)
		for range 1 + s.IntN(2) {
			s.after(at+s.between(time.Microsecond, time.Second), func() { s.requestRetry(id) })
		}
	}
	isBetweenTasks := next.Status.Phase.Retryable() || next.Status.Reason() == v1alpha1.ReasonRetrying
	if isBetweenTasks && s.chance(s.plan.meddling/2) {
		s.after(s.between(time.Millisecond, time.Minute), pick(s.simDice, s.cancel(id), s.delete(id), s.changeLimit(id)))
	}
}

// reply plans the reply of a user who has read a question. The job may have moved on when the reply is created.
func (s *sim) reply(job *v1alpha1.Delegation, q *v1alpha1.Question) {
	if !s.chance(s.plan.readers) {
		return
	}
	number := q.Number
	if q.NumberUncertain || s.facts[s.idOf(job.UID)].isRestored {
		number = int32(s.taskOf(job).asked)
	}
	s.after(s.between(10*time.Millisecond, 5*time.Minute), func() {
		if len(s.facts) > simMaxReplies || s.quiet {
			return
		}
		s.extend()
		s.resumeEagerReplies()
		isEager := s.chance(20)
		f := s.facts[s.submit(fmt.Sprintf("b%d", len(s.facts)), func(d *v1alpha1.Delegation) {
			d.Spec.Continues, d.Spec.Suspend = &v1alpha1.QuestionReference{Name: job.Name, Digest: q.Digest}, isEager
		})]
		f.read, f.readTask, f.readNumber, f.eager = q, job.Status.TaskID, number, isEager
	})
}

// simMaxRequests is how often users request a retry of one job.
const simMaxRequests = 3

// requestRetry reads a job and writes a request for it. Some users write late and without a resourceVersion, as a manifest does.
func (s *sim) requestRetry(id int) {
	read, f := s.server.now(id), s.facts[id]
	if read == nil || f.requests == simMaxRequests || s.quiet {
		return
	}
	f.requests++
	s.extend()
	request, isBlind := record.Read(read).NextRetryRequest(), s.chance(30)
	request.Force = s.chance(40)
	delay := s.apiLatency()
	if isBlind {
		delay = s.between(time.Millisecond, 5*time.Minute)
	}
	s.after(delay, func() {
		s.extend()
		done := (isBlind || s.server.now(id) == read) && s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.RetryRequest = &request })
		if done && request.Force {
			f.forced = append(f.forced, request.MessageID)
		}
		if s.telling {
			s.tell("user", read.Name, "requests a retry %+v: %t", request, done)
		}
	})
}

// change returns a user's edit of a Delegation.
func (s *sim) change(id int, what string, edit func(*v1alpha1.Delegation)) func() {
	return func() {
		s.extend()
		if done := s.server.edit(id, edit); s.telling {
			s.tell("user", s.server.objects[id].name, "%s: %t", what, done)
		}
	}
}

func (s *sim) cancel(id int) func() {
	return s.change(id, "cancels", func(d *v1alpha1.Delegation) { d.Spec.Cancel = true })
}

func (s *sim) delete(id int) func() {
	return func() {
		s.extend()
		s.tell("user", s.server.objects[id].name, "deletes")
		s.facts[id].isDeleted = true
		_ = s.server.remove(id)
	}
}

func (s *sim) changeLimit(id int) func() {
	limit := s.Int32N(4)
	return s.change(id, fmt.Sprintf("sets the retry limit to %d", limit), func(d *v1alpha1.Delegation) {
		d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: limit, Backoff: metav1.Duration{Duration: time.Second}}
		s.facts[id].limit = max(s.facts[id].limit, limit)
	})
}

func (s *sim) refine() {
	s.submit("a", nil)
	s.submit("b", nil)
	s.after(s.between(time.Millisecond, s.plan.calm), func() {
		s.submit("c", func(d *v1alpha1.Delegation) {
			d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "a"}, {Name: "b"}}
		})
	})
}

// rivals are two Delegations with one messageId.
func (s *sim) rivals() {
	shape := func(d *v1alpha1.Delegation) { d.Spec.MessageID, d.Spec.ContextID = "m-same", "c-same" }
	s.submit("a", shape)
	s.keepCachesFresh()
	s.after(s.between(time.Microsecond, s.plan.calm), func() { s.facts[s.submit("b", shape)].shared = true })
	s.facts[0].shared = true
}

// keepCachesFresh is for a schedule in which Delegations with one messageId coexist. A rival waits only so long for a stale cache.
func (s *sim) keepCachesFresh() {
	s.plan.lags = 0
	s.plan.queues = 0
	s.plan.fresh = true
}

// meddle plans what a user does to an unfinished Delegation.
func (s *sim) meddle(id int) {
	if !s.chance(s.plan.meddling) {
		return
	}
	at := s.between(time.Millisecond, s.plan.calm+10*time.Minute)
	later := s.between(time.Millisecond, s.plan.calm)
	switch s.IntN(6) {
	case 0:
		s.after(at, s.cancel(id))
	case 1, 2:
		s.after(at, s.delete(id))
	case 3:
		s.after(0, s.change(id, "suspends", func(d *v1alpha1.Delegation) { d.Spec.Suspend = true }))
		if s.chance(80) {
			s.after(later, s.change(id, "lets go", func(d *v1alpha1.Delegation) { d.Spec.Suspend = false }))
		}
	case 4:
		s.after(at, func() { s.setSource(id, s.IntN(3)) })
		if s.chance(70) {
			s.after(at+later, func() { s.setSource(id, 1) })
		}
	default:
		s.after(at, s.change(id, "drops the journal", func(d *v1alpha1.Delegation) { s.dropJournal(id, d) }))
	}
}

// resumeEagerReplies resumes the suspended replies, while another reply may be claiming their question.
func (s *sim) resumeEagerReplies() {
	for id, f := range s.facts {
		if !f.eager {
			continue
		}
		s.after(s.between(100*time.Microsecond, 20*time.Millisecond), func() {
			s.tell("user", s.server.objects[id].name, "resumes the reply")
			s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.Suspend = false })
		})
	}
}

// dropJournal takes the annotation off, as a tool might that does not know it. No manager is sending then.
func (s *sim) dropJournal(id int, d *v1alpha1.Delegation) {
	for _, a := range s.facts[id].attempts {
		if a.mayArrive() || a.state == attemptQueued || s.time().Before(a.Deadline) {
			return
		}
	}
	s.facts[id].hasLostJournal = true
	delete(d.Annotations, v1alpha1.JournalAnnotation)
}

// setSource changes the object that a part takes its content from; 0 removes it.
func (s *sim) setSource(id, version int) {
	s.facts[id].source = version
	s.extend()
	if s.telling {
		s.tell("user", s.server.objects[id].name, "changes the source to version %d", version)
	}
	for _, r := range s.replicas {
		s.after(s.watchLag(), func() {
			if r.up {
				r.enqueue(id)
			}
		})
	}
}

// resolveAtSomeTime plans when a user checks a Delegation, and resolves it if it is Unknown.
func (s *sim) resolveAtSomeTime(id int) {
	if !s.chance(40) {
		return
	}
	for range 3 {
		s.after(s.between(time.Second, s.plan.calm+20*time.Minute), func() { s.resolve(id) })
	}
}

func (s *sim) resolve(id int) {
	d := s.server.now(id)
	if d == nil || d.Status.Phase != v1alpha1.PhaseUnknown || d.DeletionTimestamp != nil {
		return
	}
	action := pick(s.simDice, v1alpha1.ResolutionAdopt, v1alpha1.ResolutionResend, v1alpha1.ResolutionAbandon, v1alpha1.ResolutionDone)
	if action == v1alpha1.ResolutionDone && s.facts[id].findAccepted(d.Status.Delivery.MessageID) == nil { // the user has checked
		action = v1alpha1.ResolutionAbandon
	}
	res := new(record.Read(d).NextResolution(action))
	if res.Action == v1alpha1.ResolutionAdopt {
		res.TaskID = "t-wrong"
		for _, c := range s.facts[id].accepted {
			if c.task != nil && c.message.id == d.Status.Delivery.MessageID && !s.chance(20) {
				res.TaskID = c.task.id
			}
		}
	}
	done := s.server.edit(id, func(d *v1alpha1.Delegation) { d.Spec.Resolution = res })
	if done && res.Action == v1alpha1.ResolutionResend {
		s.facts[id].resent = append(s.facts[id].resent, d.Status.Delivery.MessageID)
	}
	if s.telling {
		s.tell("user", d.Name, "decides %s %s: %t", res.Action, res.TaskID, done)
	}
}
