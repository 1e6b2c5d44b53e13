// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"maps"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNextStepOfAnUnsentMessage(t *testing.T) {
	runCases(t, map[string]testCase{
		"sends a new message without a status write": {
			given:       func(w *world) { w.UseGeneratedMessageID() },
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantAttempt: 1,
		},
		"waits while the RemoteAgent doesn't exist": {
			given:         func(w *world) { w.RemoveAgent() },
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhasePending,
			wantReason:    v1alpha1.ReasonWaitingForObjects,
			wantMessage:   []string{"create it"},
			wantDelivered: metav1.ConditionFalse,
		},
		"waits while an input doesn't exist": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RemoveInput()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForObjects,
			wantMessage: []string{"create it"},
		},
		"writes nothing after one failed journal write, since the Delegation may have changed": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				failJournalWrite(w)
			},
			wantWrites: new(0),
		},
		"reports a journal write that keeps failing": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				failJournalWrite(w)
				w.RepeatOutcomeFor(journalWritePause)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWriteRefused,
		},
		"doesn't report a short wait for a call slot": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Queue = QueueWait{Since: start, ForCall: true}
				w.SetClock(time.Second)
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
		},
		"reports a long wait for a call slot once": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Queue = QueueWait{Since: start, ForCall: true}
				w.SetClock(time.Minute)
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentBusy,
			wantMessage: []string{"waiting for capacity"},
		},
	})
}

func TestNextStepOfAMessageIDFromTheManifest(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up before sending it": {
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
		},
		"sends the message if the lookup doesn't find it": {
			given:       func(w *world) { w.Respond(wire.ListTasks, wire.Absent) },
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantAttempt: 1,
		},
		"sends the message if the agent refuses the lookup": {
			given:       func(w *world) { w.Respond(wire.ListTasks, wire.Refused) },
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantAttempt: 1,
		},
		"waits while the lookup fails": {
			given:      func(w *world) { w.Respond(wire.ListTasks, wire.Ambiguous) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonAgentFailing,
		},
		"waits without blaming taskLookup while the agent is down": {
			given:            func(w *world) { w.Respond(wire.ListTasks, wire.NotSent) },
			wantWrites:       new(1),
			wantPhase:        v1alpha1.PhasePending,
			wantReason:       v1alpha1.ReasonAgentUnreachable,
			wantNotInMessage: []string{"taskLookup"},
		},
		"binds the task that the lookup finds, and sends nothing": {
			given:           func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking) },
			wantWrites:      new(1),
			wantPhase:       v1alpha1.PhaseWorking,
			wantReason:      v1alpha1.ReasonWorking,
			wantRecoveredBy: new(v1alpha1.RecoveredByLookup),
		},
	})
}

func TestMessageIsBuiltOnlyWhenNothingElseHoldsItBack(t *testing.T) {
	tests := map[string]struct {
		given     func(w *world)
		wantBuild bool
	}{
		"builds a message that can be sent": {
			given:     func(w *world) { w.UseGeneratedMessageID() },
			wantBuild: true,
		},
		"doesn't build a suspended message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Suspend()
			},
		},
		"doesn't build a canceled message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Cancel()
			},
		},
		"doesn't build a message for a missing agent": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RemoveAgent()
			},
		},
		"doesn't build a message before its lookup": {
			given: func(*world) {},
		},
		"doesn't build a message during its backoff": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Send(wire.NotSent)
				w.Settle()
			},
		},
		"builds a message after its backoff": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Send(wire.NotSent)
				w.Settle()
				w.SetClock(time.Minute)
			},
			wantBuild: true,
		},
		"builds a message whose task has been found": {
			given:     func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking) },
			wantBuild: true,
		},
		"doesn't build a message whose task is being polled": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)
			w.Body = Body{NotBuilt: true}

			step := w.Decide().Step

			if _, builds := step.(BuildMessage); builds != test.wantBuild {
				t.Errorf("the next step is %T, want BuildMessage: %t", step, test.wantBuild)
			}
		})
	}
}

func TestReleasedMessageIsRebuiltAfterAllGates(t *testing.T) {
	runCases(t, map[string]testCase{
		"builds the message instead of sending it, until the delivery deadline": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetDeliveryDeadline(time.Hour)
				w.Body.Released = true
			},
			wantWrites: new(0),
			wantStep:   BuildMessage{},
			check: func(t *testing.T, got observed) {
				build, _ := got.Step.(BuildMessage)
				assert.Equal(t, "the time from start to Until", build.Until.Sub(start), time.Hour)
			},
		},
		"passes the last gate first": {
			given: func(w *world) {
				needPing(w)
				w.Body.Released = true
			},
			wantCall: wire.Ping,
		},
	})
}

func TestJournalNamesInputsOnlyIfEveryAttemptInDoubtHadThem(t *testing.T) {
	tests := map[string]struct {
		earlierOutcome wire.Outcome
		earlierInputs  map[int]string
		wantInputs     map[int]string
	}{
		"names them if the earlier attempt certainly failed": {
			earlierOutcome: wire.NotSent,
			earlierInputs:  map[int]string{1: "sha256:other"},
			wantInputs:     map[int]string{1: "sha256:current"},
		},
		"names them if the attempt in doubt had the same inputs": {
			earlierOutcome: wire.Ambiguous,
			earlierInputs:  map[int]string{1: "sha256:current"},
			wantInputs:     map[int]string{1: "sha256:current"},
		},
		"omits them if the inputs of the attempt in doubt aren't known": {
			earlierOutcome: wire.Ambiguous,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.EnableDeduplication()
			w.RecordAttempt(1, test.earlierOutcome)
			w.EditAttempt(func(a *record.Attempt) { a.Inputs = test.earlierInputs })
			w.SetClock(time.Hour)
			w.Body.Inputs = map[int]string{1: "sha256:current"}

			got := w.Decide()

			assert.Equal(t, "the next step", describeStep(got.Step), string(wire.SendMessage))
			if !maps.Equal(got.Call.Attempt.Inputs, test.wantInputs) {
				t.Errorf("the attempt's inputs are %v, want %v", got.Call.Attempt.Inputs, test.wantInputs)
			}
		})
	}
}

func TestAJobLooksForItsTaskAtASuspendedAgent(t *testing.T) {
	w := newWorld(t)
	w.Agent.Suspended = true

	w.Expect(testCase{wantCall: wire.ListTasks})
}

// A cluster that no longer exists may have sent the manifest.
func TestAManifestPastNotAfterIsNotUndeliveredWhileItsLookupFails(t *testing.T) {
	w := newWorld(t)
	w.SetNotAfter(-time.Minute)
	w.Respond(wire.ListTasks, wire.NotSent)

	w.Expect(testCase{
		wantPhase:  v1alpha1.PhasePending,
		wantReason: v1alpha1.ReasonAgentUnreachable,
	})
}

// failJournalWrite ends the first attempt before it is sent, because writing its journal returns an error.
func failJournalWrite(w *world) {
	w.Respond(wire.SendMessage, wire.NotSent)
	w.Result.Code = wire.CodeJournalWriteFailed
}
