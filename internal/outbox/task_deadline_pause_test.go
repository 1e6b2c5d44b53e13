// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestTheDeliveryDeadlineDoesNotEnd(t *testing.T) {
	runCases(t, map[string]testCase{
		"a suspended job": {
			given: func(w *world) {
				passDeliveryDeadline(w)
				w.Suspend()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonSuspended,
		},
		"a job at a suspended agent": {
			given: func(w *world) {
				passDeliveryDeadline(w)
				w.Agent.Suspended = true
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonSuspended,
		},
	})
}

// passDeliveryDeadline lets the deadline of a job pass that needs no lookup and has no status yet.
func passDeliveryDeadline(w *world) {
	w.UseGeneratedMessageID()
	w.SetDeliveryDeadline(time.Minute)
	w.SetClock(time.Hour)
}
