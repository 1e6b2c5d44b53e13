// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAFoundTaskIsCompared(t *testing.T) {
	runPaymentCases(t, map[string]testCase{
		"a task with the same digests is bound": {
			given:                func(w *world) { showOldTaskWith(w, wire.ListTasks, w.Body.Content) },
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: "already had the same message",
		},
		"a task with another spec.message is refused": {
			given:       func(w *world) { showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 100"}) },
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"another spec.message"},
			wantTaskID:  new(""),
		},
		"a task with other inputs is refused": {
			given: func(w *world) {
				showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 900", Inputs: "invoice 1"})
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"other inputs"},
			wantTaskID:  new(""),
		},
		"a working task with other inputs is refused": {
			given: func(w *world) {
				showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 900", Inputs: "invoice 1"})
				w.Result.Task.State = v1alpha1.TaskStateWorking
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"other inputs"},
			wantTaskID:  new(""),
		},
		"the inputs of a failed task aren't compared, since its retry may have read others": {
			given: func(w *world) {
				showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 900", Inputs: "invoice 1"})
				w.Result.Task.State = v1alpha1.TaskStateFailed
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
		},
		"the digests don't show that a Secret is the same": {
			given: func(w *world) {
				w.Delegation.Spec.Message.Parts[0].ValueFrom.SecretKeyRef = &v1alpha1.KeyReference{}
				showOldTaskWith(w, wire.ListTasks, w.Body.Content)
			},
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: text.Uncompared.Report().Message,
		},
		"a task that can't be compared is bound, and the condition says so": {
			given:                func(w *world) { showOldTaskWith(w, wire.ListTasks, wire.Content{}) },
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: text.Uncompared.Report().Message,
		},
		"the response of a deduplicating agent is compared": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.JournalAttempt(1)
				showOldTaskWith(w, wire.SendMessage, wire.Content{Message: "pay 100"})
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"another spec.message"},
			wantTaskID:  new(""),
		},
		"a new task is bound although the agent has rewritten the text": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.JournalAttempt(1)
				showOldTaskWith(w, wire.SendMessage, wire.Content{Text: "text 100"})
				w.Result.Task.Timestamp = start.Add(time.Second)
			},
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: "the agent has the message",
		},
	})
}

func TestAFoundTaskWithoutDigestsIsComparedByItsText(t *testing.T) {
	runPaymentCases(t, map[string]testCase{
		"a task with another text is refused": {
			given:       func(w *world) { showOldTaskWith(w, wire.ListTasks, wire.Content{Text: "text 100"}) },
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"another text"},
			wantTaskID:  new(""),
		},
		"a task with the same text is bound": {
			given: func(w *world) {
				w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{Text: new("900")}}
				showOldTaskWith(w, wire.ListTasks, wire.Content{Text: "text 900"})
			},
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: "already had the same message",
		},
		"the same text doesn't show that the other parts are the same": {
			given:                func(w *world) { showOldTaskWith(w, wire.ListTasks, wire.Content{Text: "text 900"}) },
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: text.Uncompared.Report().Message,
		},
		"a failed task with another text is refused if the message has no inputs": {
			given: func(w *world) {
				w.Delegation.Spec.Message.Parts = nil
				showOldTaskWith(w, wire.ListTasks, wire.Content{Text: "text 100"})
				w.Result.Task.State = v1alpha1.TaskStateFailed
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"another text"},
			wantTaskID:  new(""),
		},
	})
}

func TestAFoundTaskIsComparedWhileAnAttemptIsInDoubt(t *testing.T) {
	runPaymentCases(t, map[string]testCase{
		"a mismatch is Unknown": {
			given: func(w *world) {
				stayInDoubtUntil(w, time.Minute)
				showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 100"})
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
			wantTaskID: new(""),
		},
		"inputs that have changed after the attempt aren't compared": {
			given: func(w *world) {
				stayInDoubtUntil(w, time.Minute)
				w.ChangeInput()
				showOldTaskWith(w, wire.ListTasks, wire.Content{Message: "pay 900", Inputs: "invoice 1"})
				w.Result.Task.Timestamp = start.Add(time.Second)
			},
			wantPhase:            v1alpha1.PhaseCompleted,
			wantReason:           v1alpha1.ReasonCompleted,
			wantDeliveredMessage: "the agent has the message",
		},
		"a task with another text isn't bound if it is older than the attempt": {
			given: func(w *world) {
				stayInDoubtUntil(w, time.Minute)
				showOldTaskWith(w, wire.ListTasks, wire.Content{Text: "text 100"})
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a mismatch in the response to a replay is Unknown": {
			given: func(w *world) {
				stayInDoubtUntil(w, time.Minute)
				w.JournalAttempt(2)
				showOldTaskWith(w, wire.SendMessage, wire.Content{Message: "pay 100"})
				w.Result.Attempt.Number = 2
				w.SetLookup(v1alpha1.LookupNone)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a mismatch in a late response to an earlier attempt is Unknown": {
			given: func(w *world) {
				w.JournalAttempt(2)
				showOldTaskWith(w, wire.SendMessage, wire.Content{Message: "pay 100"})
				w.SetLookup(v1alpha1.LookupNone)
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestATaskToAdoptIsCompared(t *testing.T) {
	adoptTaskWith := func(w *world, content wire.Content) {
		stayInDoubtUntil(w, time.Hour)
		w.FindNothing()
		w.Settle()

		w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)
		showOldTaskWith(w, wire.GetTask, content)
	}

	runPaymentCases(t, map[string]testCase{
		"Adopt is refused if the digests differ": {
			given:       func(w *world) { adoptTaskWith(w, wire.Content{Message: "pay 100"}) },
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"Decide again"},
		},
		"Adopt builds the message to compare it": {
			given: func(w *world) {
				adoptTaskWith(w, wire.Content{Message: "pay 100"})
				w.Body = Body{NotBuilt: true}
			},
			wantWrites: new(0),
			wantStep:   BuildMessage{},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"Adopt overrules a text that differs": {
			given:      func(w *world) { adoptTaskWith(w, wire.Content{Text: "text 100"}) },
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestResponseNeedsAHistoryIfItMayBeAnEarlierTask(t *testing.T) {
	tests := map[string]struct {
		given func(w *world)
		want  bool
	}{
		"it does at a deduplicating agent without lookups": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.SetLookup(v1alpha1.LookupNone)
			},
			want: true,
		},
		"it doesn't after a lookup that found nothing": {
			given: func(w *world) { w.FindNothing() },
		},
		"it does if the agent may deduplicate what it doesn't list": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.FindNothing()
			},
			want: true,
		},
		"it doesn't for an id from the UID": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.UseGeneratedMessageID()
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			call := nextStep[Call](w)

			assert.Equal(t, "the call", call.Operation, wire.SendMessage)
			assert.Equal(t, "NeedsHistory", call.NeedsHistory, test.want)
		})
	}
}

// runPaymentCases is like runCases for a job whose message has one input, and the content below.
func runPaymentCases(t *testing.T, cases map[string]testCase) {
	t.Helper()

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Body.Content = wire.Content{Message: "pay 900", Inputs: "invoice 2", Text: "text 900"}
			w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}

			w.Expect(c)
		})
	}
}

// showOldTaskWith makes a call that returns a task which completed a day ago. Its message has the job's id, and the content.
func showOldTaskWith(w *world, operation wire.Operation, content wire.Content) {
	w.RespondWithTask(operation, defaultTaskID, v1alpha1.TaskStateCompleted)

	task := w.Result.Task
	task.Timestamp = start.AddDate(0, 0, -1)
	task.History = []string{"m-71"}
	task.UserMessages = []wire.UserMessage{{ID: "m-71", Content: content}}
}
