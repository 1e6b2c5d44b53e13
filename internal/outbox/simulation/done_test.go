// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has a user find the work of a failed task done, at any point of the job's retry.

// planDoneDuringRetry has the user write what a client would, shortly after any change of a job that is being retried.
func (s *sim) planDoneDuringRetry(id int, job *v1alpha1.Delegation) {
	isRetried := job.Status.Reason() == v1alpha1.ReasonRetrying || job.Status.Delivery.Retry > 0
	if s.seed%5 != 3 || !isRetried || !s.chance(50) {
		return
	}

	delay := pick(s, s.between(time.Microsecond, 100*time.Millisecond), s.between(time.Millisecond, time.Minute))
	s.after(delay, func() {
		d := s.server.current(id)
		if d == nil || d.DeletionTimestamp != nil || !awaitsRetry(d) {
			return
		}

		done := record.Read(d).NextResolution(v1alpha1.ResolutionDone)
		s.facts[id].doneBeforeRetry = &done
		s.writeResolution(id, done)
	})
}

// awaitsRetry reports whether a job has had a task, and nothing of its retry can have reached the agent.
func awaitsRetry(d *v1alpha1.Delegation) bool {
	rec := record.Read(d)
	if rec.Lifecycle != record.Active {
		return false
	}

	isUnsent := rec.Delivery == record.Fresh || rec.Delivery == record.NotAccepted
	return rec.Delivery == record.TaskEnded || (isUnsent && rec.Retry.EarlierTasks > 0 && rec.FoundAt == "")
}

// checkAttemptAfterDone runs when an attempt is written to the journal. A restore may have dropped what the user saw.
func (s *sim) checkAttemptAfterDone(attempt *sendAttempt, d *v1alpha1.Delegation) {
	facts := s.factsOf(d)
	isMarked := facts.doneBeforeRetry != nil && d.Spec.Resolution != nil && *d.Spec.Resolution == *facts.doneBeforeRetry

	if isMarked && !facts.restored {
		s.violate(promiseNoRerun, "attempt %d of %s begins, although a user has marked it as done", attempt.Number, d.Name)
	}
}
