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
	runCases(t, map[string]testCase{
		"pings the agent before the first attempt": {
			given:    needPing,
			wantCall: wire.Ping,
		},
		"sends after any response to the ping": {
			given: func(w *world) {
				needPing(w)
				w.AddCall(wire.Ping, agentError("no such task"))
			},
			wantCall: wire.SendMessage,
		},
		"repeats a ping from an earlier reconcile": {
			given: func(w *world) {
				needPing(w)
				w.Ping()
				w.EndReconcile()
			},
			wantCall: wire.Ping,
		},
		"needs no ping after a lookup": {
			given:    func(w *world) { w.FindNothing() },
			wantCall: wire.SendMessage,
		},
		"pings the agent after an ambiguous lookup": {
			given: func(w *world) {
				needPing(w)
				w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeInvalidResponse})
			},
			wantCall: wire.Ping,
		},
		"points at the credentials if the ping is redirected to a login page": {
			given: func(w *world) {
				needPing(w)
				w.AddCall(wire.Ping, wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeLoginRedirect})
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"Check the credentials"},
		},
		"points at DNS if the agent's name can't be resolved": {
			given: func(w *world) {
				needPing(w)
				w.AddCall(wire.Ping, wire.Result{Outcome: wire.NotSent, Code: wire.CodeNameNotResolved})
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"DNS lookup failed", "the cluster's DNS"},
		},
		"waits without an attempt while the agent is down": {
			given: func(w *world) {
				needPing(w)
				failPing(w)
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"ServiceUnavailable"},
		},
		"doesn't build the message while the agent is down": {
			given: func(w *world) {
				needPing(w)
				failPing(w)
				w.Settle()
				w.EndReconcile()
				w.Body = Body{NotBuilt: true}
				w.SetClock(time.Hour)
			},
			wantCall: wire.Ping,
		},
		"pings the agent before another attempt": {
			given: func(w *world) {
				needPing(w)
				w.RecordAttempt(1, wire.NotSent)
				w.Restart()
				w.SetClock(time.Minute)
			},
			wantCall: wire.Ping,
		},
		"pings the agent before another attempt after a 429": {
			given: func(w *world) {
				needPing(w)
				w.RecordAttempt(1, wire.NotSent)
				w.Delegation.Status.Delivery.LastError.Code = wire.CodeTooManyRequests
				w.Restart()
				w.SetClock(time.Minute)
			},
			wantCall: wire.Ping,
		},
		"waits if the ping gets a 429": {
			given: func(w *world) {
				needPing(w)
				w.AddCall(wire.Ping, wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests})
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentBusy,
			wantMessage: []string{"requestsPerMinute"},
		},
		"doesn't repeat a throttled ping while the job is queued": {
			given: func(w *world) {
				needPing(w)
				w.RecordAttempt(1, wire.NotSent)
				w.AddCall(wire.Ping, wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests})
				w.EndReconcile()
				w.SetClock(time.Minute)
				w.Admission = QueuedForTask
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonQueued,
		},
		"holds a resend back while the agent is down": {
			given: func(w *world) {
				needPing(w)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
				w.Settle()
				w.Resolve(v1alpha1.ResolutionResend)
				failPing(w)
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"needs no ping for a replay": {
			given: func(w *world) {
				needPing(w)
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
			},
			wantCall: wire.SendMessage,
		},
	})
}

// needPing leaves the job without any other call that would show that the agent is up.
func needPing(w *world) {
	w.UseGeneratedMessageID()
	w.SetLookup(v1alpha1.LookupNone)
	w.ForgetCalls()
}

func failPing(w *world) {
	w.AddCall(wire.Ping, wire.Result{Outcome: wire.Ambiguous, Code: "ServiceUnavailable"})
}
