// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAReplyInDoubtIsRecoveredFromItsTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"polls the task": {
			given:      loseResponseToReply,
			wantWrites: new(0),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"completes if the task's history shows the reply": {
			given: func(w *world) {
				loseResponseToReply(w)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Task.Timestamp = start.Add(time.Second)
				w.Result.Task.History = []string{"m-71", "uid-1"}
			},
			wantPhase:       v1alpha1.PhaseCompleted,
			wantReason:      v1alpha1.ReasonCompleted,
			wantMessage:     []string{"has accepted the reply"},
			wantRecoveredBy: new(v1alpha1.RecoveredByLookup),
		},
		"keeps recovering if the task still asks within the consistency delay": {
			given: func(w *world) {
				loseResponseToReply(w)
				w.SetClock(time.Second)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateInputRequired)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"is Unknown if the task works again and shows no history": {
			given: func(w *world) {
				loseResponseToReply(w)
				w.SetClock(timeout + consistencyDelay)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Task.Timestamp = start.Add(time.Minute)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestAReplyInDoubtWhoseTaskStillAsks(t *testing.T) {
	runCases(t, map[string]testCase{
		"is Unknown if the history is cut after the last message of a client": {
			given: func(w *world) {
				loseResponseToReply(w)
				pollSameQuestionAfterDelay(w)
				w.Result.Task.History = []string{"from-the-agent"}
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is sent again if the history lacks it": {
			given: func(w *world) {
				loseResponseToReply(w)
				pollSameQuestionAfterDelay(w, "m-70")
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantAttempt: 2,
		},
		"is Unknown if the history lacks it and the agent hasn't promised to show it": {
			given: func(w *world) {
				loseResponseToReply(w)
				w.SetLookup(v1alpha1.LookupBestEffort)
				pollSameQuestionAfterDelay(w, "m-70")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown if the task shows no history": {
			given: func(w *world) {
				loseResponseToReply(w)
				pollSameQuestionAfterDelay(w)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown if the history cites it from another task": {
			given: func(w *world) {
				loseResponseToReply(w)
				pollSameQuestionAfterDelay(w, "m-70")
				w.Result.Task.OtherTasksHistory = []string{"uid-1"}
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown if the response was another task": {
			given: func(w *world) {
				journalClaimedReply(w)
				w.Respond(wire.SendMessage, wire.Ambiguous)
				w.Result.Code = wire.CodeTaskMismatch
				w.WriteOnce()
				pollSameQuestionAfterDelay(w, "m-70")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Unknown if the endpoint has changed": {
			given: func(w *world) {
				loseResponseToReply(w)
				pollSameQuestionAfterDelay(w, "m-70")
				w.MoveAgent("endpoint-2")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"is Undelivered if the history lacks it and a deduplicating agent has lost track of it": {
			given: func(w *world) {
				journalClaimedReply(w)
				w.EnableDeduplication()
				w.Respond(wire.SendMessage, wire.Unresolved)
				w.WriteOnce()
				pollSameQuestionAfterDelay(w, "m-70")
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"refuses that messageId"},
		},
	})
}

func TestAReplyThatTheAgentRefuses(t *testing.T) {
	runCases(t, map[string]testCase{
		"is rejected if the task has finished": {
			given: func(w *world) {
				journalClaimedReply(w)
				w.Respond(wire.SendMessage, wire.Refused)
				w.Result.Task = &wire.Task{ID: defaultTaskID, State: v1alpha1.TaskStateCompleted}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"accepts no more messages", "outcome"},
		},
		"waits for the next attempt if the task is working": {
			given: func(w *world) {
				journalClaimedReply(w)
				w.Respond(wire.SendMessage, wire.Refused)
				w.Result.Task = &wire.Task{ID: defaultTaskID, State: v1alpha1.TaskStateWorking}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentBusy,
			wantMessage: []string{"isn't accepting messages"},
		},
	})
}

func TestAReplyInDoubtStaysSendingIfTheBusyTaskRefusesItsReplay(t *testing.T) {
	w := newWorld(t)
	w.ReplyToQuestion()
	attemptReplayableReply(w, wire.Ambiguous)
	w.SetClock(time.Minute)

	w.Send(wire.Refused)
	w.Result.Task = taskIn(v1alpha1.TaskStateWorking)
	w.WriteOnce()

	w.ExpectReason(v1alpha1.ReasonAgentBusy)
	assert.Equal(t, "the phase", w.Delegation.Status.Phase, v1alpha1.PhaseSending)
}

// journalClaimedReply begins the first attempt of a reply, at an agent with an Authoritative lookup.
func journalClaimedReply(w *world) {
	w.t.Helper()

	w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
	w.SetLookup(v1alpha1.LookupAuthoritative)
	w.ClaimQuestion()

	w.JournalAttempt(1)
	w.EditAttempt(func(a *record.Attempt) { a.QuestionTime = new(start.Truncate(time.Microsecond)) })
}

// loseResponseToReply leaves the first attempt of a reply in doubt.
func loseResponseToReply(w *world) {
	w.t.Helper()

	journalClaimedReply(w)
	w.Respond(wire.SendMessage, wire.Ambiguous)
	w.WriteOnce()
	w.ForgetCalls()
}

// pollSameQuestionAfterDelay finds the question unchanged once the consistency delay has passed.
func pollSameQuestionAfterDelay(w *world, history ...string) {
	w.SetClock(timeout + consistencyDelay)
	w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateInputRequired)
	w.Result.Task.History = history
	for _, id := range w.Result.Task.History {
		w.Result.Task.UserMessages = append(w.Result.Task.UserMessages, wire.UserMessage{ID: id})
	}
}
