// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"regexp"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAJobWhoseResultIsMissing(t *testing.T) {
	lackResult := func(t *testing.T) *world {
		w := newWorld(t)
		w.LosesResults = true
		w.CompleteWith(Evidence{})
		w.Settle()
		return w
	}

	t.Run("is Completed, but hasn't succeeded", func(t *testing.T) {
		w := lackResult(t)

		status := w.Delegation.Status
		w.ExpectReason(v1alpha1.ReasonResultMissing, "it is too large", "mark the job as done")
		assert.Same(t, "the phase", status.Phase, v1alpha1.PhaseCompleted)
		assert.Same(t, "Succeeded is False", meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionSucceeded), true)
		assert.Same(t, "Ready is False", meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionReady), true)
		assert.Same(t, "Stalled is True", meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionStalled), true)
	})

	t.Run("succeeds if a user marks it as done", func(t *testing.T) {
		w := lackResult(t)

		w.ResolveTask(v1alpha1.ResolutionDone, defaultTaskID)
		w.Settle()

		w.ExpectReason(v1alpha1.ReasonCompleted)
	})

	t.Run("passes no success on if its task is gone", func(t *testing.T) {
		w := resumeAfterDeletion(lackResult(t))

		w.LosesResults = true
		w.Respond(wire.GetTask, wire.Absent)
		w.Settle()

		w.ExpectReason(v1alpha1.ReasonResultMissing)
	})
}

func TestAReceiptPassesItsSuccessOnWithoutTheResult(t *testing.T) {
	tests := map[string]func(*v1alpha1.DelegationReceipt){
		"of today's format": func(*v1alpha1.DelegationReceipt) {},
		"of an earlier format, whose job has lacked its result too": func(receipt *v1alpha1.DelegationReceipt) {
			receipt.Spec.Reason = v1alpha1.ReasonResultMissing
			receipt.Spec.Journal = regexp.MustCompile(`,"outcome":.*`).ReplaceAllString(receipt.Spec.Journal, "}")
		},
	}

	for name, edit := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.CompleteWith(Evidence{})
			deleted.Settle()
			w := reapplyAfterDeletion(deleted)
			edit(w.Related.Receipt)
			resumeFromReceipt(w)

			w.LosesResults = true
			w.Respond(wire.GetTask, wire.Absent)
			w.Settle()

			assert.Same(t, "the success", record.HasSucceeded(&w.Delegation.Status), true)
			w.ExpectReason(v1alpha1.ReasonResultMissing)
		})
	}
}
