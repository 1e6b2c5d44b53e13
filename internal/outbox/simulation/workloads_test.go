// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// startWorkload draws which Delegations a schedule has.
func (s *sim) startWorkload() {
	percentile := s.IntN(100)

	switch {
	case s.plan.failsLastCalls:
		s.failLastCalls()
	case percentile < 3:
		s.orphanTaskInContext()
	case percentile < 8:
		s.shareContext()
	case percentile < 20:
		s.submit("a", nil)
	case percentile < 30:
		s.keepCachesFresh()
		s.plan.renamePercent = 50
		s.reapply()
	case percentile < 55:
		s.converse()
	case percentile < 65:
		s.loseTasks()
	case percentile < 80:
		s.refine()
	case percentile < 90:
		s.shareMessageID()
	default:
		s.reapply()
	}
}

// orphanTaskInContext deletes a job whose task keeps waiting for a reply, and later creates another job in the same context.
func (s *sim) orphanTaskInContext() {
	s.keepOneManager()
	s.plan.questions = max(s.plan.questions, 1)
	id := s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.ContextID = "c-shared"
		d.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	})

	s.after(s.between(10*time.Second, time.Minute), s.deleteAction(id))
	s.after(s.between(time.Minute, 10*time.Minute), func() {
		s.submit("c", func(d *v1alpha1.Delegation) { d.Spec.ContextID = "c-shared" })
	})
}

// shareContext creates up to three jobs in one context. A user has named it, or it is the one that is generated for the first job.
func (s *sim) shareContext() {
	s.plan.sharesContext = true
	s.keepOneManager()
	s.plan.replyPercent = pick(s, 0, 90)
	generatedID := record.GenerateContextID("books", "m-a")
	contextID := pick(s, "c-shared", "c-shared", generatedID)
	laterJobs := pick(s, []string{"c"}, []string{"c", "d"})

	s.submit("a", func(d *v1alpha1.Delegation) {
		if contextID == generatedID {
			d.Spec.MessageID = "m-a"
		} else {
			d.Spec.ContextID = contextID
		}
	})

	for _, name := range laterJobs {
		s.duringFaults(time.Millisecond, func() {
			s.submit(name, func(d *v1alpha1.Delegation) { d.Spec.ContextID = contextID })
		})
	}
}

// converse creates a job whose questions users read and reply to.
func (s *sim) converse() {
	s.submit("a", nil)
	s.plan.questions = max(s.plan.questions, s.IntN(3))
	s.plan.replyPercent = pick(s, 50, 90, 90)
}

// loseTasks creates a job that may run twice, at an agent that often loses its tasks. Users reply to its questions.
func (s *sim) loseTasks() {
	s.plan.replyPercent = 90
	if !s.plan.agent.keepsTasks {
		s.plan.lossPercent = 70
	}

	s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.SafeToRepeat = true
		d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: 30 * time.Second}}
	})
}

// refine creates two jobs, and later a third that refines both.
func (s *sim) refine() {
	s.submit("a", nil)
	s.submit("b", nil)

	s.duringFaults(time.Millisecond, func() {
		s.submit("c", func(d *v1alpha1.Delegation) {
			d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "a"}, {Name: "b"}}
		})
	})
}

// shareMessageID creates two jobs with one messageId.
func (s *sim) shareMessageID() {
	submit := func(name string) {
		id := s.submit(name, func(d *v1alpha1.Delegation) {
			d.Spec.MessageID = "m-same"
			d.Spec.ContextID = "c-same"
		})
		s.facts[id].sharesMessageID = true
	}

	submit("a")
	s.keepCachesFresh()
	s.duringFaults(time.Microsecond, func() { submit("b") })
}

// keepOneManager is for a schedule in which jobs share a context. Only one manager that has all records can keep them in order.
func (s *sim) keepOneManager() {
	s.plan.replicas = 1
	s.plan.restores = false
}

// keepCachesFresh is for a schedule in which Delegations with one messageId coexist. They wait only so long for a stale cache.
func (s *sim) keepCachesFresh() {
	s.plan.lagPercent = 0
	s.plan.noSlotPercent = 0
	s.plan.freshCaches = true
}

// submit creates a random Delegation, plans what users do to it, and returns its id. customize may be nil.
func (s *sim) submit(name string, customize func(*v1alpha1.Delegation)) int {
	d := s.newObject(name, v1alpha1.DelegationSpec{})
	s.drawMessage(d)
	if s.chance(30) && customize == nil {
		d.Spec.ContextID = "c-" + name
	}
	s.drawPolicies(&d.Spec)
	if customize != nil {
		customize(d)
	}
	if isReply(d) {
		d.Spec.ActiveDeadlineSeconds = nil // the API server refuses it there
	} else if s.plan.restores && d.Spec.MessageID == "" {
		d.Spec.MessageID = "m-" + name // otherwise a new UID makes it new work
	}

	facts := &groundTruth{inputVersion: 1, alwaysRefused: s.chance(5)}
	if s.plan.faultless && len(s.facts) > 0 {
		facts.alwaysRefused = s.facts[0].alwaysRefused // an agent that changes its mind about a message is a fault
	}
	if !isReply(d) && s.chance(20+s.plan.failurePercent/2) {
		s.drawRetryPolicy(&d.Spec)
	}
	if d.Spec.Retry != nil {
		facts.highestRetryLimit = d.Spec.Retry.Limit
	}
	if !isReply(d) {
		d.Spec.Expect = s.drawExpectation()
	}
	s.drawStart(d)
	facts.manifest = d.Spec
	s.facts = append(s.facts, facts)

	id := s.server.create(d)
	s.extend()
	s.trace("user", name, "creates %s", formatSpec(&d.Spec))

	s.planEdit(id)
	s.planStartEdit(id)
	s.planResolutions(id)
	if d.Spec.Expect != nil {
		s.planExpectationEdit(id)
	}
	if !isReply(d) && s.chance(10) {
		s.duringFaults(time.Second, func() { s.requestRetry(id) }) // whether it has failed or not
	}
	return id
}

// newObject returns a Delegation as the API server creates it now.
func (s *sim) newObject(name string, spec v1alpha1.DelegationSpec) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         "books",
			Name:              name,
			Generation:        1,
			UID:               types.UID(fmt.Sprintf("%08x-%s", s.Uint32(), name)),
			CreationTimestamp: metav1.Time{Time: s.now().Truncate(time.Second)},
		},
		Spec: spec,
	}
}

// drawMessage gives a Delegation its name as the text, and perhaps an input from a ConfigMap and a messageId.
func (s *sim) drawMessage(d *v1alpha1.Delegation) {
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: new(d.Name)}}

	if s.chance(60) {
		input := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{}}}
		d.Spec.Message.Parts = append(d.Spec.Message.Parts, input)
	}
	if s.chance(60) {
		d.Spec.MessageID = "m-" + d.Name
	}
}

func (s *sim) drawPolicies(spec *v1alpha1.DelegationSpec) {
	spec.DeliveryDeadline.Duration = pick(s, 20*time.Second, 5*time.Minute, 30*time.Minute, longestDeadline, longestDeadline)
	spec.DeletionPolicy = pick(s, v1alpha1.DeletionCancel, v1alpha1.DeletionCancel, v1alpha1.DeletionOrphan)
	spec.SafeToRepeat = pick(s, false, false, false, true)

	if s.chance(10) {
		spec.ActiveDeadlineSeconds = new(int64(s.between(10*time.Second, 30*time.Minute).Seconds()))
	}
	if s.chance(15) {
		spec.NotAfter = s.drawFutureTime(time.Second, 10*time.Minute)
	}
}

func (s *sim) drawRetryPolicy(spec *v1alpha1.DelegationSpec) {
	spec.Retry = &v1alpha1.RetryPolicy{
		Backoff: metav1.Duration{Duration: pick(s, time.Second, 30*time.Second, 3*time.Minute)},
		Limit:   s.Int32N(3),
	}

	if s.chance(20) { // it passes between two tasks, or near the start of one
		spec.NotAfter = s.drawFutureTime(10*time.Second, 5*time.Minute)
	}
}

func (s *sim) drawFutureTime(minDelay, maxDelay time.Duration) *metav1.Time {
	return &metav1.Time{Time: s.now().Add(s.between(minDelay, maxDelay)).Truncate(time.Second)}
}
