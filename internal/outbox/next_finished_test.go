// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestAFinishedDelegationWithATTL(t *testing.T) {
	runCases(t, map[string]testCase{
		"is kept until the TTL ends": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(60))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"is deleted when the TTL ends": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(60))
				w.SetClock(time.Minute)
			},
			wantWrites: new(0),
			wantStep:   Delete{},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}
