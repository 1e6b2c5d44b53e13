// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestAnAdmittedJobThatWaitsLongForACallSlotIsNoLongerReportedAsQueued(t *testing.T) {
	w := newWorld(t)
	queueJob(w)
	w.Settle()

	w.Admission = Admitted
	w.Queue = QueueWait{Since: start, ForCall: true}
	w.SetClock(time.Minute)

	w.Expect(testCase{
		wantCall:    wire.SendMessage,
		wantPhase:   v1alpha1.PhasePending,
		wantReason:  v1alpha1.ReasonAgentBusy,
		wantMessage: []string{"waiting for capacity"},
	})
}
