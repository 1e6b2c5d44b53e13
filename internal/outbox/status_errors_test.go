// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestARefusedReplayOfAnAttemptInDoubt(t *testing.T) {
	runCases(t, map[string]testCase{
		"is looked up": {
			given:      func(w *world) { refuseReplayWith(w, "BadRequest") },
			wantWrites: new(2),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"is Unknown if the agent has no taskLookup": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				refuseReplayWith(w, "BadRequest")
				w.SetClock(time.Hour)
			},
			wantWrites:    new(2),
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
			wantDelivered: metav1.ConditionUnknown,
		},
		"is rejected if the agent has another body under the messageId": {
			given:       func(w *world) { refuseReplayWith(w, wire.CodeDigestMismatch) },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"different content"},
		},
	})
}

func TestTheReportOfAFailedLookup(t *testing.T) {
	runCases(t, map[string]testCase{
		"omits the text of a network error, which varies between calls": {
			given: func(w *world) {
				w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed, Detail: "port 50123"})
			},
			wantPhase:        v1alpha1.PhasePending,
			wantReason:       v1alpha1.ReasonAgentUnreachable,
			wantNotInMessage: []string{"port 50123"},
		},
		"doesn't repeat a code that the agent's text includes": {
			given: func(w *world) {
				w.AddCall(wire.ListTasks, agentError("InternalError in the store"))
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentFailing,
			wantMessage: []string{"(HTTP 200, JSON-RPC error -32603: InternalError in the store)"},
		},
	})
}

// refuseReplayWith has a deduplicating agent refuse the second attempt, although it may have accepted the first.
func refuseReplayWith(w *world, code wire.Code) {
	w.t.Helper()

	w.EnableDeduplication()
	w.RecordAttempt(1, wire.Ambiguous)

	w.JournalAttempt(2)
	w.Respond(wire.SendMessage, wire.Refused)
	w.Result.Attempt.Number = 2
	w.Result.Code = code
}
