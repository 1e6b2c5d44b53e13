// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// MarkAsDone writes the resolution that a client would write now.
func (w *world) MarkAsDone() {
	w.Delegation.Spec.Resolution = new(record.Read(w.Delegation).NextResolution(v1alpha1.ResolutionDone))
	w.Delegation.Generation++
}

// RetryByForce fails a job after its payment, and begins a retry that has no attempt yet.
func (w *world) RetryByForce() {
	w.t.Helper()

	w.FailAfterPayment()
	w.Settle()
	w.ForceRetry()
	w.JournalRetry()
	w.Settle()
}

func TestDoneDropsARetryThatCannotHaveArrived(t *testing.T) {
	situations := map[string]func(*world){
		"that is only requested": func(w *world) {
			w.FailAfterPayment()
			w.Settle()
			w.ForceRetry()
		},
		"that is journaled, while the status still shows the failure": func(w *world) {
			w.FailAfterPayment()
			w.Settle()
			w.ForceRetry()
			w.JournalRetry()
		},
		"that waits for its backoff": (*world).FailWithRetriesLeft,
		"that waits for its agent":   (*world).RetryByForce,
		"whose attempt was refused": func(w *world) {
			w.RetryByForce()
			w.RecordAttempt(2, wire.NotSent)
		},
	}

	for name, situation := range situations {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			situation(w)

			w.MarkAsDone()
			w.Settle()

			assert.Same(t, "the phase", w.Delegation.Status.Phase, v1alpha1.PhaseCompleted)
			assert.Same(t, "the use of the messageId", record.Summarize(w.Delegation).IDUse, record.IDDelivered)
		})
	}
}

func TestDoneForAFailedTaskLosesWhileItsRetryMayHaveArrived(t *testing.T) {
	w := newWorld(t)
	w.RetryByForce()
	done := record.Read(w.Delegation).NextResolution(v1alpha1.ResolutionDone)

	w.JournalAttempt(2)
	assert.Contains(t, "the refusal", record.Read(w.Delegation).ExplainRefusedResolution(done), "may have reached the agent")

	w.RecordAttempt(2, wire.NotSent)
	assert.Same(t, "the refusal after proof of absence", record.Read(w.Delegation).ExplainRefusedResolution(done), "")
}

func TestDoneForARetryInDoubtSaysThatTheWorkMayBeRepeated(t *testing.T) {
	w := newWorld(t)
	w.RetryByForce()
	w.RecordAttempt(2, wire.Ambiguous)

	w.MarkAsDone()
	w.Settle()

	assert.Contains(t, "the message", w.Delegation.Status.Message(), "may have repeated the work")
}
