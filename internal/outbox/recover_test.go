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

func TestNextStepOfAnAttemptInDoubtAtADeduplicatingAgent(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits for a backoff after a lost response": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
			},
			wantWrites:    new(0),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantDelivered: metav1.ConditionUnknown,
		},
		"replays the message after the backoff": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(3 * time.Second)
			},
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
		},
		"replays the attempt of a crashed process after a pause": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.JournalAttemptBy("other", 1)
				w.SetClock(3 * time.Second)
			},
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
		},
		"binds the task in the response as recovered by replay": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)

				w.JournalAttempt(2)
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Attempt.Number = 2
			},
			wantWrites:      new(1),
			wantPhase:       v1alpha1.PhaseWorking,
			wantReason:      v1alpha1.ReasonWorking,
			wantRecoveredBy: new(v1alpha1.RecoveredByReplay),
		},
		"stays in doubt if the replay isn't sent": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				endSecondAttempt(w, wire.NotSent)
			},
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantDelivered: metav1.ConditionUnknown,
		},
		"looks the message up after the agent's retention": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(retention)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"looks up a message that the agent lost track of": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Unresolved)
				w.SetClock(3 * time.Second)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"is Unknown if the agent lost track of the message and a BestEffort lookup doesn't find it": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Unresolved)
				missAfterConsistencyDelay(w)
			},
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
			wantDelivered: metav1.ConditionUnknown,
		},
		"is Undelivered if the agent lost track of the message and an Authoritative lookup doesn't find it": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.RecordAttempt(1, wire.Unresolved)
				missAfterConsistencyDelay(w)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"refuses that messageId"},
			wantCommand: "retry reconcile",
		},
	})
}

func TestNextStepOfAnAttemptInDoubtWithABestEffortLookup(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up": {
			given:      func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"looks up the attempt of a crashed process": {
			given:      func(w *world) { w.JournalAttemptBy("other", 1) },
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"binds the task that the lookup finds": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantWrites:      new(1),
			wantPhase:       v1alpha1.PhaseWorking,
			wantReason:      v1alpha1.ReasonWorking,
			wantRecoveredBy: new(v1alpha1.RecoveredByLookup),
		},
		"repeats a lookup that finds nothing before the consistency delay": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Second)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites:    new(0),
			wantWaitUntil: 2 * time.Second,
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
		},
		"is Unknown if the lookup finds nothing after the consistency delay": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				missAfterConsistencyDelay(w)
			},
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhaseUnknown,
			wantReason:    v1alpha1.ReasonOutcomeUnknown,
			wantDelivered: metav1.ConditionUnknown,
		},
		"repeats a lookup that fails, even after an hour": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
				w.Respond(wire.ListTasks, wire.NotSent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"looks an Unknown message up again after 10 minutes": {
			given:      func(w *world) { w.StayUnknownFor(11 * time.Minute) },
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"looks an Unknown message up sooner if a restart has dropped the last lookup": {
			given:      func(w *world) { w.StayUnknownFor(9 * time.Minute) },
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestNextStepAfterAnAuthoritativeLookupFindsNothing(t *testing.T) {
	missAuthoritatively := func(w *world) {
		w.SetLookup(v1alpha1.LookupAuthoritative)
		w.RecordAttempt(1, wire.Ambiguous)
		missAfterConsistencyDelay(w)
	}

	runCases(t, map[string]testCase{
		"sends the message again": {
			given:       missAuthoritatively,
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantAttempt: 2,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
		},
		"is Unknown if the endpoint has changed": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.RecordAttempt(1, wire.Ambiguous)

				w.SetClock(2 * time.Minute)
				w.Respond(wire.ListTasks, wire.Absent)
				w.MoveAgent("endpoint-2")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown if the listed tasks have no history": {
			given: func(w *world) {
				missAuthoritatively(w)
				w.Result.Code = wire.CodeHistoryMissing
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestNextStepOfAnAttemptInDoubtWithoutALookup(t *testing.T) {
	runCases(t, map[string]testCase{
		"is Unknown after its deadline if the agent refuses to list tasks": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(timeout)
				w.Respond(wire.ListTasks, wire.Refused)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown after its deadline if the agent has no taskLookup": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(timeout)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"its contract has no task lookup"},
		},
		"quotes the agent's error in Unknown, because VoltAgent reports a model's failure in no other way": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.Send(wire.Ambiguous)
				w.Result.Result = agentError("The quota is exhausted.")
				w.WriteOnce()
				w.ForgetCalls()
				w.SetClock(timeout)
			},
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"The last attempt ended with:", "The quota is exhausted"},
		},
		"gives the protocol version as the cause of Unknown if that version has no ListTasks": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.Agent.LacksListTasks = true
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(timeout)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"it uses A2A 0.3, which can't list tasks"},
		},
		"waits for the deadline of another process's attempt": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.JournalAttemptBy("other", 1)
			},
			wantWrites:    new(1),
			wantWaitUntil: timeout,
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
		},
	})
}

// missAfterConsistencyDelay makes a lookup that finds nothing, at the first moment when the agent should list the task.
func missAfterConsistencyDelay(w *world) {
	w.SetClock(timeout + consistencyDelay)
	w.Respond(wire.ListTasks, wire.Absent)
}

// stayInDoubtUntil loses the response to the first attempt, and sets the clock.
func stayInDoubtUntil(w *world, after time.Duration) {
	w.t.Helper()

	w.RecordAttempt(1, wire.Ambiguous)
	w.SetClock(after)
}
