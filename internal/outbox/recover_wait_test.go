// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// erredAfter records an error response to the first attempt.
func (w *world) erredAfter(elapsed time.Duration) *world {
	w.attempted(1).at(elapsed).result(wire.SendMessage, wire.Ambiguous).Result.ErrorReturned = true
	return w.advance()
}

func TestAQuickErrorEndsTheAttempt(t *testing.T) {
	const quick, late, settled = 2 * time.Second, 11 * time.Second, 80 * time.Second

	unknown := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown)
	}
	sending := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhaseSending, v1alpha1.ReasonRecovering)
	}
	withoutLookup := func() *world { return oldWorld().lookup(v1alpha1.LookupNone) }
	resends := func(spec *v1alpha1.DelegationSpec) { spec.OnUnknown = v1alpha1.UnknownResend }

	runRows(t,
		sending("the consistency delay still applies", oldWorld().erredAfter(quick).at(consistencyDelay).notFound()),
		unknown("it counts from the response", oldWorld().erredAfter(quick).at(settled).notFound()),
		unknown("after a restart", oldWorld().erredAfter(quick).at(settled).restarted().notFound()),
		unknown("after another manager has reported the attempt",
			oldWorld().attempted(1).advance().erredAfter(quick).at(settled).notFound()),
		unknown("without lookups there is nothing to wait for", withoutLookup().erredAfter(quick).at(quick+time.Second)),

		sending("a late error", oldWorld().erredAfter(late).at(settled).notFound()),
		sending("a late error without lookups", withoutLookup().erredAfter(late).at(settled)),
		sending("a lost connection", oldWorld().attempted(1).result(wire.SendMessage, wire.Ambiguous).advance().at(settled).notFound()),
		sending("the error of an earlier attempt", oldWorld().erredAfter(quick).attempted(2).at(settled).restarted().notFound()),

		sending("Authoritative", oldWorld().lookup(v1alpha1.LookupAuthoritative).erredAfter(quick).at(settled).notFound()),
		sending("onUnknown: Resend", oldWorld().withSpec(resends).erredAfter(quick).at(settled).notFound()),
		sending("onUnknown: Resend without lookups", withoutLookup().withSpec(resends).erredAfter(quick).at(settled)),
	)
}

func TestLookupsContinueAfterAQuickError(t *testing.T) {
	const phase, reason = v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	const early, late = 2 * time.Minute, defaultAttemptTimeout + consistencyDelay
	unknown := func() *world { return oldWorld().erredAfter(time.Second).at(early).notFound().advance() }

	resent := unknown().at(early + 10*time.Second)
	resent.Calls.DropPayload()
	resent.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1}

	runRows(t,
		resting("frequently at first", unknown(), phase, reason, waits(early+maxBackoff)),
		resting("rarely after the deadline", unknown().at(late).notFound(), phase, reason, waits(late+unknownLookupInterval)),
		resting("rarely if the agent refuses them", unknown().result(wire.ListTasks, wire.Refused),
			phase, reason, waits(early+unknownLookupInterval)),
		calling("once more before a Resend", resent, wire.ListTasks),
	)
}

func TestATimeoutNamesTheSetting(t *testing.T) {
	w := oldWorld().attempted(1).at(defaultAttemptTimeout).result(wire.SendMessage, wire.Ambiguous).code(wire.CodeTimeout)

	w.advance().requireReason(t, v1alpha1.ReasonRecovering, "attemptTimeout")
	w.at(time.Hour).notFound().advance().requireReason(t, v1alpha1.ReasonOutcomeUnknown, "attemptTimeout")
}
