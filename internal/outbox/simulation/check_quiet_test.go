// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// quietTime is longer than any interval after which the operator checks a Delegation again.
const quietTime = 12 * time.Minute

// checkQuiet is P6: each Delegation is polled and decided on again, and nothing is written for those at rest.
func (s *sim) checkQuiet() {
	atRest := s.delegationsAtRest()

	s.quiet = true
	for _, replica := range s.replicas {
		for id, memory := range replica.memories {
			if memory.poll.dormant {
				memory.poll.scheduleAt(s.now())
			}
			replica.enqueue(id)
		}
	}
	for s.violation == nil && s.hasEventUntil(s.plan.end+quietTime) {
		s.runNextEvent()
	}

	for id, before := range atRest {
		if before != nil {
			s.checkUnchanged(id, before)
		}
	}
}

func (s *sim) checkUnchanged(id int, before *v1alpha1.Delegation) {
	after := s.server.current(id)
	wasDeletedByUser := s.facts[id].deleted
	if after == before || wasDeletedByUser {
		return
	}

	if after != nil {
		wasEditedByUser := after.Generation != before.Generation
		// The simulation leaves out the polls of a task at rest, so the one warning about that task comes only now.
		gotWarning := after.Status.Reason() == v1alpha1.ReasonNoProgress && before.Status.Reason() != v1alpha1.ReasonNoProgress
		if wasEditedByUser || gotWarning || hasSameContent(before, after) {
			return
		}
	}

	s.violate(promiseQuiet, "%s rested as %s and was written again as %s",
		before.Name, formatStatus(before), formatStatus(s.server.objects[id].lastKnown()))
}

// hasSameContent reports whether only the revision differs, as when a user has repeated an edit.
// checkWrite forbids such a write to a manager.
func hasSameContent(before, after *v1alpha1.Delegation) bool {
	renumbered := *after
	renumbered.ResourceVersion = before.ResourceVersion
	return reflect.DeepEqual(before, &renumbered)
}

// delegationsAtRest returns, by id, the Delegations that don't change any more without a user. The others are nil.
func (s *sim) delegationsAtRest() []*v1alpha1.Delegation {
	current := make([]*v1alpha1.Delegation, len(s.server.objects))
	for id := range current {
		current[id] = s.server.current(id)
	}
	// The deadline of one Delegation may change another one with the same task.
	anyMayTimeOut := slices.ContainsFunc(current, s.mayTimeOut)

	atRest := make([]*v1alpha1.Delegation, len(current))
	for id, d := range current {
		if d == nil || d.DeletionTimestamp != nil || d.Status.Delivery.NextAttemptTime != nil {
			continue
		}
		if d.Status.Phase.Finished() || (!anyMayTimeOut && s.isIdle(id, d)) {
			atRest[id] = d
		}
	}
	return atRest
}

// mayTimeOut reports whether a deadline of a Delegation is near, or a call is being made for it.
func (s *sim) mayTimeOut(d *v1alpha1.Delegation) bool {
	if d == nil || d.Status.Phase.Finished() {
		return false
	}
	if d.Spec.ActiveDeadlineSeconds != nil || d.Status.Phase == v1alpha1.PhaseSending {
		return true
	}

	deadlineIsNear := d.Status.Phase != v1alpha1.PhaseUnknown && s.deliveryTimeLeft(d) <= 2*quietTime
	notAfterIsAhead := d.Spec.NotAfter != nil && d.Spec.NotAfter.After(s.now())
	return d.Status.TaskID == "" && (deadlineIsNear || notAfterIsAhead)
}

// isIdle reports whether an unfinished Delegation waits for something that doesn't happen by itself.
func (s *sim) isIdle(id int, d *v1alpha1.Delegation) bool {
	if d.Status.TaskID == "" {
		// A waiting Delegation notices only before its attempt that another one has its messageId.
		return s.deliveryTimeLeft(d) > 2*quietTime && !s.facts[id].sharesMessageID
	}

	task := s.taskOf(d)
	return task != nil && !task.stepScheduled && !reportsFailedCalls(d)
}

// deliveryTimeLeft returns the time until the deliveryDeadline.
func (s *sim) deliveryTimeLeft(d *v1alpha1.Delegation) time.Duration {
	if d.Status.Delivery.Internal.DeadlinePaused {
		return math.MaxInt64
	}
	return record.Read(d).DeliveryStart().Add(d.Spec.DeliveryDeadline.Duration).Sub(s.now())
}
