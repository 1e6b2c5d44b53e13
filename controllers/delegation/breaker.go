// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/breaker"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// This file reports the results of a job's calls to its circuit breaker, and queues the job while that is open.
// Replies neither affect the breaker nor wait for it.

// informBreaker passes the result of a call to the breaker.
func (rc *reconciliation) informBreaker(result *outbox.CallResult) {
	if rc.delegation.Spec.Continues != nil || rc.agent.Breaker == nil {
		return
	}

	switch result.Operation {
	case wire.Ping:
		rc.ping = result.Result
		rc.agent.RecordPing(result.Result)
	case wire.SendMessage:
		rc.informBreakerOfAttempt(result)
	case wire.ListTasks:
		// The agent has accepted the message after all, and only the response was lost.
		if result.Task != nil && rc.state.failures.Count > 0 {
			rc.agent.Breaker.Reset()
		}
	}
}

func (rc *reconciliation) informBreakerOfAttempt(result *outbox.CallResult) {
	switch {
	case result.Outcome == wire.Accepted:
		rc.agent.ToleratePing(rc.ping)
		rc.agent.Breaker.Reset()
	case result.IsFailedAttempt():
		rc.agent.Breaker.RecordFailure(rc.breakerJob())
	default:
		rc.agent.Breaker.Release(rc.name.Name) // as a trial, this attempt has shown nothing
	}
}

func (rc *reconciliation) breakerJob() breaker.Job {
	return breaker.Job{
		Name:     rc.name.Name,
		Created:  rc.delegation.CreationTimestamp.Time,
		Failures: rc.state.failures.Count,
	}
}

// consultBreaker notes whether the breaker holds the job back. That lasts for the rest of the reconcile, so that a job
// whose own ping has failed needs a new one, even if another job closes the breaker meanwhile.
func (rc *reconciliation) consultBreaker() {
	if rc.agent.Breaker != nil && !rc.agent.Breaker.Allows(rc.name.Name) {
		rc.permits.breakerOpen = true
	}
}

// waitForBreaker queues the job at its breaker. The job gives up its admission, which other namespaces can use, and
// returns to the admission queue before it is woken, so that the woken jobs don't race for their positions.
func (r *Reconciler) waitForBreaker(rc *reconciliation) {
	r.Budgets.Admission.Release(rc.name)

	job := admissionJob(rc.delegation)
	rc.state.breaker = rc.agent.Breaker
	rc.state.breaker.Enqueue(rc.breakerJob(), func() {
		r.Budgets.Admission.Enqueue(job)
		r.Budgets.Wake(job.Name)
	})
}

// leaveBreaker gives up the job's position in the breaker's queue, or its turn as the trial.
func (s *delegationState) leaveBreaker(name string) {
	if s.breaker != nil {
		s.breaker.Release(name)
		s.breaker = nil
	}
}
