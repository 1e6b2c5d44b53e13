// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestAJobGoesOnlyToAnAgentThatHasJustResponded(t *testing.T) {
	ready := func() *world {
		w := withGeneratedID().lookup(v1alpha1.LookupNone)
		w.Calls = nil
		return w
	}
	down := func(w *world) *world {
		return w.add(CallKey{Operation: wire.Ping}, wire.Result{Outcome: wire.Ambiguous, Code: "ServiceUnavailable"})
	}
	inNextReconcile := func(w *world) *world {
		w.advance().Calls.DropPayload()
		w.Body = Body{NotBuilt: true}
		return w.at(time.Hour)
	}
	earlier := ready().pinged()
	earlier.Calls.DropPayload()
	resending := func() *world {
		return ready().recorded(1, wire.Ambiguous).at(time.Minute).advance().resolved(v1alpha1.ResolutionResend, "")
	}
	refused := ready().recorded(1, wire.NotSent)
	refused.Delegation.Status.Delivery.LastError.Code = wire.CodeTooManyRequests
	runRows(t,
		calling("a ping precedes the first attempt", ready(), wire.Ping),
		calling("any response to it is enough",
			ready().add(CallKey{Operation: wire.Ping}, agentError("no such task")), wire.SendMessage),
		calling("a ping of an earlier reconcile isn't", earlier, wire.Ping),
		calling("a lookup replaces the ping", newWorld().notFound(), wire.SendMessage),
		resting("a job waits without an attempt",
			down(ready()), v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable, names("ServiceUnavailable")),
		calling("its message isn't built meanwhile", inNextReconcile(down(ready())), wire.Ping),
		calling("a ping precedes a reattempt", ready().recorded(1, wire.NotSent).restarted().at(time.Minute), wire.Ping),
		calling("but not after a 429", refused.restarted().at(time.Minute), wire.SendMessage),
		resting("a job waits if its ping gets a 429",
			ready().add(CallKey{Operation: wire.Ping}, wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests}),
			v1alpha1.PhasePending, v1alpha1.ReasonAgentBusy, names("requestsPerMinute")),
		resting("a resend waits too", down(resending()), v1alpha1.PhaseSending, v1alpha1.ReasonAgentUnreachable),
		calling("a replay needs no ping", ready().deduplicating().recorded(1, wire.Ambiguous).at(time.Minute), wire.SendMessage),
	)
}
