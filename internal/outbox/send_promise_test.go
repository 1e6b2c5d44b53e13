// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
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

func TestReplayNeedsTheStoreOfTheFirstAttempt(t *testing.T) {
	runCases(t, map[string]testCase{
		"reads the card although the spec declares the contract": {
			given:    awaitReplayAtStore,
			wantCall: wire.CheckCard,
		},
		"replays the message at the same store": {
			given: func(w *world) {
				awaitReplayAtStore(w)
				readStore(w, "store-1")
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"replays the message if only the RemoteAgent's status names another store": {
			given: func(w *world) {
				awaitReplayAtStore(w)
				w.Agent.StoreID = "store-0"
				readStore(w, "store-1")
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"replays the message if the card no longer names a store": {
			given: func(w *world) {
				awaitReplayAtStore(w)
				readStore(w, "")
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"replays an attempt that has recorded no store": {
			given: func(w *world) {
				awaitReplayOnPromise(w)
				nameStore(w)
				readStore(w, "store-2")
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"becomes Unknown at another store, and says why": {
			given: func(w *world) {
				awaitReplayAtStore(w)
				w.SetLookup(v1alpha1.LookupNone)
				readStore(w, "store-2")
				w.EndReconcile()
				w.SetClock(timeout)
			},
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"store was replaced"},
		},
	})
}

func TestProofOfAbsenceNeedsTheStoreOfTheFirstAttempt(t *testing.T) {
	missJob := func(w *world) {
		nameStore(w)
		w.SetLookup(v1alpha1.LookupAuthoritative)
		w.RecordAttempt(1, wire.Ambiguous)
		missAfterConsistencyDelay(w)
	}

	runCases(t, map[string]testCase{
		"reads the card after the lookup": {
			given:    missJob,
			wantCall: wire.CheckCard,
		},
		"doesn't rely on a read that began before the lookup had ended": {
			given: func(w *world) {
				missJob(w)
				readStore(w, "store-1")
				w.Result.Started = w.Now.Add(-time.Second)
			},
			wantCall: wire.CheckCard,
		},
		"sends the message again to the same store": {
			given: func(w *world) {
				missJob(w)
				readStore(w, "store-1")
			},
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
		},
		"becomes Unknown at another store": {
			given: func(w *world) {
				missJob(w)
				readStore(w, "store-2")
			},
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"store was replaced"},
		},
		"waits while the card can't be read": {
			given: func(w *world) {
				missJob(w)
				w.AddCall(wire.CheckCard, wire.Result{Outcome: wire.Ambiguous})
			},
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantMessage: []string{"card unavailable"},
		},
		"a reply becomes Unknown at another store, although its task is unchanged": {
			given: func(w *world) {
				w.ReplyToQuestion(withTime(0))
				nameStore(w)
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetClock(timeout + consistencyDelay)
				w.Poll(askingTask(firstQuestion, withTime(0), withHistory()))
				readStore(w, "store-2")
			},
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"store was replaced"},
		},
	})
}

func TestFirstAttemptRecordsARecentStore(t *testing.T) {
	doubtStore := func(w *world) {
		nameStore(w)
		w.Agent.MayHaveOtherStore = true
		w.FindNothing()
	}
	records := func(want string) func(*testing.T, observed) {
		return func(t *testing.T, got observed) {
			assert.Equal(t, "the attempt's store", got.Call.Attempt.Contract.StoreID, want)
		}
	}

	runCases(t, map[string]testCase{
		"takes a recent id from the RemoteAgent": {
			given: func(w *world) {
				nameStore(w)
				w.FindNothing()
			},
			wantCall: wire.SendMessage,
			check:    records("store-1"),
		},
		"reads the card if the id may be out of date": {
			given:    doubtStore,
			wantCall: wire.CheckCard,
		},
		"takes the id from that read": {
			given: func(w *world) {
				doubtStore(w)
				readStore(w, "store-2")
			},
			wantCall: wire.SendMessage,
			check:    records("store-2"),
		},
		"keeps the old id if the read fails": {
			given: func(w *world) {
				doubtStore(w)
				w.AddCall(wire.CheckCard, wire.Result{Outcome: wire.Ambiguous})
			},
			wantCall: wire.SendMessage,
			check:    records("store-1"),
		},
	})
}

func nameStore(w *world) {
	w.Agent.HasCard = true
	w.Agent.StoreID = "store-1"
}

func readStore(w *world, id string) {
	w.AddCall(wire.CheckCard, wire.Result{Outcome: wire.Accepted, StoreID: id})
}

// awaitReplayAtStore is like awaitReplayOnPromise for a contract in the spec, and a card that names a store.
func awaitReplayAtStore(w *world) {
	w.t.Helper()

	w.EnableDeduplication()
	nameStore(w)
	w.RecordAttempt(1, wire.Ambiguous)
	w.SetClock(3 * time.Second)
}

func TestAnAutomaticRetryNeedsTheCardsCurrentDeclaration(t *testing.T) {
	beginRetry := func(w *world) {
		w.Agent.LeavesWorkToCard = true
		w.FailWith(wholeHistory())
		w.Settle()
		w.SetClock(retryDue)
		w.JournalRetry()
		w.Settle()
		w.FindNothing()
	}

	runCases(t, map[string]testCase{
		"reads the card first": {
			given:    beginRetry,
			wantCall: wire.CheckCard,
		},
		"is sent if the card still declares that all work is reported": {
			given: func(w *world) {
				beginRetry(w)
				w.AddCall(wire.CheckCard, wire.Result{Outcome: wire.Accepted, ReportsAllWork: true})
			},
			wantCall: wire.SendMessage,
		},
		"fails as after work if it doesn't": {
			given: func(w *world) {
				beginRetry(w)
				w.Respond(wire.CheckCard, wire.Accepted)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"waits while the card can't be read": {
			given: func(w *world) {
				beginRetry(w)
				w.Respond(wire.CheckCard, wire.NotSent)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"card unavailable"},
		},
	})
}
