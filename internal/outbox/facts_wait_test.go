// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const (
	// quickErrorTime and lateErrorTime are when the agent returns an error: soon enough to end the attempt, or too late.
	quickErrorTime = 2 * time.Second
	lateErrorTime  = 11 * time.Second

	// afterErrorDelay is more than the consistency delay after either error, and long before the attempt's deadline.
	afterErrorDelay = 80 * time.Second
)

func TestAQuickErrorEndsTheAttempt(t *testing.T) {
	runCases(t, map[string]testCase{
		"the consistency delay still applies": {
			given: func(w *world) {
				returnErrorAfter(w, quickErrorTime)
				w.SetClock(consistencyDelay)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"the consistency delay counts from the response": {
			given: func(w *world) {
				returnErrorAfter(w, quickErrorTime)
				w.SetClock(afterErrorDelay)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"the error counts after a restart": {
			given: func(w *world) {
				returnErrorAfter(w, quickErrorTime)
				w.SetClock(afterErrorDelay)
				w.Restart()
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"the error counts after another manager has reported the attempt": {
			given: func(w *world) {
				journalLongAttempt(w, 1)
				w.Settle()

				returnErrorAfter(w, quickErrorTime)
				w.SetClock(afterErrorDelay)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"without lookups there is nothing to wait for": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				returnErrorAfter(w, quickErrorTime)
				w.SetClock(quickErrorTime + time.Second)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestRecoveryWaitsForTheDeadlineOfTheAttempt(t *testing.T) {
	tests := map[string]func(w *world){
		"after a late error": func(w *world) {
			returnErrorAfter(w, lateErrorTime)
			w.SetClock(afterErrorDelay)
			w.FindNothing()
		},
		"after a late error without lookups": func(w *world) {
			w.SetLookup(v1alpha1.LookupNone)
			returnErrorAfter(w, lateErrorTime)
			w.SetClock(afterErrorDelay)
		},
		"after a lost connection": func(w *world) {
			journalLongAttempt(w, 1)
			w.Respond(wire.SendMessage, wire.Ambiguous)
			w.Settle()

			w.SetClock(afterErrorDelay)
			w.FindNothing()
		},
		"after a quick error of an earlier attempt": func(w *world) {
			returnErrorAfter(w, quickErrorTime)
			journalLongAttempt(w, 2)

			w.SetClock(afterErrorDelay)
			w.Restart()
			w.FindNothing()
		},
		"after a quick error if the lookup is Authoritative": func(w *world) {
			w.SetLookup(v1alpha1.LookupAuthoritative)
			returnErrorAfter(w, quickErrorTime)
			w.SetClock(afterErrorDelay)
			w.FindNothing()
		},
		"after a quick error if safeToRepeat": func(w *world) {
			w.Delegation.Spec.SafeToRepeat = true
			returnErrorAfter(w, quickErrorTime)
			w.SetClock(afterErrorDelay)
			w.FindNothing()
		},
		"after a quick error without lookups if safeToRepeat": func(w *world) {
			w.SetLookup(v1alpha1.LookupNone)
			w.Delegation.Spec.SafeToRepeat = true
			returnErrorAfter(w, quickErrorTime)
			w.SetClock(afterErrorDelay)
		},
	}

	for name, given := range tests {
		t.Run(name, testCase{given: given, wantPhase: v1alpha1.PhaseSending, wantReason: v1alpha1.ReasonRecovering}.run)
	}
}

func TestLookupsContinueAfterAQuickError(t *testing.T) {
	const (
		unknownSince  = 2 * time.Minute
		afterDeadline = defaultAttemptTimeout + consistencyDelay
	)
	becomeUnknown := func(w *world) {
		returnErrorAfter(w, time.Second)
		w.SetClock(unknownSince)
		w.FindNothing()
		w.Settle()
	}

	runCases(t, map[string]testCase{
		"frequently at first": {
			given:         becomeUnknown,
			wantWaitUntil: unknownSince + maxBackoff,
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
		},
		"rarely after the deadline": {
			given: func(w *world) {
				becomeUnknown(w)
				w.SetClock(afterDeadline)
				w.FindNothing()
			},
			wantWaitUntil: afterDeadline + unknownLookupInterval,
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
		},
		"rarely if the agent refuses them": {
			given: func(w *world) {
				becomeUnknown(w)
				w.Respond(wire.ListTasks, wire.Refused)
			},
			wantWaitUntil: unknownSince + unknownLookupInterval,
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
		},
		"once more before a Resend": {
			given: func(w *world) {
				becomeUnknown(w)
				w.EndReconcile()

				w.SetClock(unknownSince + 10*time.Second)
				w.Resolve(v1alpha1.ResolutionResend)
			},
			wantCall: wire.ListTasks,
		},
	})
}

func TestATimeoutNamesTheSetting(t *testing.T) {
	w := newWorld(t)
	journalLongAttempt(w, 1)

	timeOutLongAttempt(w)
	w.ExpectReason(v1alpha1.ReasonRecovering, "attemptTimeout")

	w.SetClock(time.Hour)
	w.FindNothing()
	w.Settle()
	w.ExpectReason(v1alpha1.ReasonOutcomeUnknown, "attemptTimeout")
}

func TestLostResponseDoesNotWaitForALongAttemptTimeout(t *testing.T) {
	w := newWorld(t)
	w.SetLookup(v1alpha1.LookupNone)
	journalLongAttempt(w, 1)
	w.Respond(wire.SendMessage, wire.Ambiguous)
	w.Result.Code = wire.CodeResponseLost
	w.Settle()

	w.SetClock(record.ReportWaitAfter)
	w.Settle()

	w.ExpectReason(v1alpha1.ReasonOutcomeUnknown)
}

// The manager that made the attempt may still be waiting for the response.
func TestSuccessorWaitsForALongAttemptTimeout(t *testing.T) {
	w := newWorld(t)
	w.SetLookup(v1alpha1.LookupNone)
	journalLongAttempt(w, 1)
	w.Restart()
	w.Settle()

	w.SetClock(4 * time.Minute)
	w.Settle()

	w.ExpectReason(v1alpha1.ReasonRecovering)
}

// journalLongAttempt journals an attempt with the API's default attemptTimeout.
func journalLongAttempt(w *world, number int32) {
	w.t.Helper()

	w.JournalAttempt(number)
	w.SetAttemptDeadline(defaultAttemptTimeout)
}

// timeOutLongAttempt records that the attempt of journalLongAttempt got no response before its deadline.
func timeOutLongAttempt(w *world) {
	w.t.Helper()

	w.SetClock(defaultAttemptTimeout)
	w.Respond(wire.SendMessage, wire.Ambiguous)
	w.Result.Code = wire.CodeTimeout
	w.Settle()
}

// returnErrorAfter records an error response to a first attempt with the API's default attemptTimeout.
func returnErrorAfter(w *world, elapsed time.Duration) {
	w.t.Helper()

	journalLongAttempt(w, 1)

	w.SetClock(elapsed)
	w.Respond(wire.SendMessage, wire.Ambiguous)
	w.Result.ErrorReturned = true
	w.Settle()
}
