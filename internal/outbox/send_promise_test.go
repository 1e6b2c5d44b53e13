// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestReplayNeedsTheCardsCurrentPromise(t *testing.T) {
	runCases(t, map[string]testCase{
		"sends a first attempt without reading the card": {
			given: func(w *world) {
				promiseInCard(w)
				w.FindNothing()
			},
			wantCall: wire.SendMessage,
		},
		"reads the card when a replay is due": {
			given:    awaitReplayOnPromise,
			wantCall: wire.CheckCard,
		},
		"replays the message if the card still has the promise": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				w.Respond(wire.CheckCard, wire.Accepted)
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"doesn't rely on the read of an earlier reconcile": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				w.Respond(wire.CheckCard, wire.Accepted)
				w.EndReconcile()
			},
			wantCall: wire.CheckCard,
		},
		"becomes Unknown if the promise has gone and the agent lists no tasks": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				w.SetLookup(v1alpha1.LookupNone)
				w.Respond(wire.CheckCard, wire.Absent)
				w.EndReconcile()
				w.SetClock(timeout)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"looks the message up while the card can't be read": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				w.Respond(wire.CheckCard, wire.Ambiguous)
			},
			wantCall: wire.ListTasks,
		},
		"reports a card that can't be read, and waits": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				w.Respond(wire.CheckCard, wire.Ambiguous)
				w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Absent})
			},
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantMessage: []string{"card unavailable"},
		},
		"becomes Unknown if the card can't be read until the delivery deadline": {
			given: func(w *world) {
				w.SetDeliveryDeadline(time.Hour)
				awaitReplayOnPromise(w)
				w.SetClock(time.Hour)
				w.Respond(wire.CheckCard, wire.Ambiguous)
				w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Absent})
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func promiseInCard(w *world) {
	w.EnableDeduplication()
	w.Agent.PromisedByCard = true
}

// awaitReplayOnPromise loses a response of an agent whose card promises to deduplicate, and lets the backoff pass.
func awaitReplayOnPromise(w *world) {
	w.t.Helper()

	promiseInCard(w)
	w.RecordAttempt(1, wire.Ambiguous)
	w.SetClock(3 * time.Second)
}
