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

func TestATaskPastItsActiveDeadline(t *testing.T) {
	runCases(t, map[string]testCase{
		"is canceled": {
			given: func(w *world) {
				reachActiveDeadline(w)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"fails once it is canceled, and needs force for a retry": {
			given: func(w *world) {
				reachActiveDeadline(w)
				w.RespondWithTask(wire.CancelTask, defaultTaskID, v1alpha1.TaskStateCanceled)
				w.Result.Task.Timestamp = w.Now
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonDeadlineExceeded,
			wantCommand: "retry reconcile --force",
		},
	})
}

func TestADeadlineAloneEndsNoTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"polls an overdue task before it cancels it": {
			given:    restartWithOverdueTask,
			wantCall: wire.GetTask,
		},
		"completes a task that has completed meanwhile": {
			given: func(w *world) {
				restartWithOverdueTask(w)
				cancelAndPoll(w, wire.Refused, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"starts the grace period with the first call": {
			given: func(w *world) {
				restartWithOverdueTask(w)
				cancelAndPoll(w, wire.Accepted, v1alpha1.TaskStateWorking)
			},
			wantPhase:     v1alpha1.PhaseWorking,
			wantReason:    v1alpha1.ReasonCanceling,
			wantWaitUntil: 24*time.Hour + deadlineGrace,
		},
		"doesn't fail the job on a poll from within the grace period": {
			given: func(w *world) {
				restartWithOverdueTask(w)
				cancelAndPoll(w, wire.Accepted, v1alpha1.TaskStateWorking)
				w.SetClock(25 * time.Hour)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonCanceling,
		},
		"fails a task that still works after the grace period": {
			given: func(w *world) {
				restartWithOverdueTask(w)
				cancelAndPoll(w, wire.Accepted, v1alpha1.TaskStateWorking)
				w.Now = w.Started.Add(deadlineGrace)
				cancelAndPoll(w, wire.Accepted, v1alpha1.TaskStateWorking)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonDeadlineExceeded,
		},
		"stalls a task at an unreachable agent instead of failing it": {
			given:       stallOverdueTask,
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonOverdue,
			wantStalled: new(true),
		},
		"stalls a task at an agent that isn't ready instead of failing it": {
			given: func(w *world) {
				restartWithOverdueTask(w)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Message: "no card"}
			},
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonOverdue,
			wantStalled: new(true),
		},
		"stays Stalled after a restart": {
			given: func(w *world) {
				stallOverdueTask(w)
				w.Restart()
				failCancelAndPoll(w, wire.NotSent)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonOverdue,
		},
		"stays Stalled after another kind of failure": {
			given: func(w *world) {
				stallOverdueTask(w)
				w.Now = w.Started.Add(time.Hour)
				failCancelAndPoll(w, wire.Ambiguous)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonOverdue,
		},
		"clears Stalled when a poll reaches the agent": {
			given: func(w *world) {
				stallOverdueTask(w)
				w.Now = w.Started.Add(time.Hour)
				cancelAndPoll(w, wire.Accepted, v1alpha1.TaskStateWorking)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonCanceling,
		},
		"completes an overdue task when its agent is back": {
			given: func(w *world) {
				stallOverdueTask(w)
				w.Now = w.Started.Add(time.Hour)
				cancelAndPoll(w, wire.Refused, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestAtTheDeliveryDeadline(t *testing.T) {
	runCases(t, map[string]testCase{
		"a message that didn't reach the agent is Undelivered": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				reachDeliveryDeadline(w)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"did not accept the message within"},
		},
		"a message with an attempt in doubt is Unknown": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				reachDeliveryDeadline(w)
				w.FindNothing()
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a reply without an attempt is Undelivered": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateWorking)
				w.Delegation.Spec.MessageID = "m-72"
				reachDeliveryDeadline(w)
				w.Respond(wire.SearchTask, wire.Absent)
				w.SetCallTask(defaultTaskID)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"did not accept the message within"},
		},
	})
}

func TestAMessageIDFromTheManifestAtTheDeliveryDeadline(t *testing.T) {
	runCases(t, map[string]testCase{
		"is looked up": {
			given:      reachDeliveryDeadline,
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
		},
		"is Undelivered if the agent doesn't have it": {
			given: func(w *world) {
				reachDeliveryDeadline(w)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites:       new(1),
			wantPhase:        v1alpha1.PhaseUndelivered,
			wantReason:       v1alpha1.ReasonUndelivered,
			wantMessage:      []string{"did not accept the message within"},
			wantNotInMessage: []string{"earlier"},
		},
		"needs no force for a retry if the agent is down": {
			given: func(w *world) {
				reachDeliveryDeadline(w)
				w.Respond(wire.ListTasks, wire.NotSent)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"did not accept the message within", "a retry looks it up first"},
			wantCommand: "retry reconcile",
		},
		"needs force for a retry if the agent has no taskLookup": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				reachDeliveryDeadline(w)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantCommand: "retry reconcile --force",
		},
		"needs force for a retry if the agent refuses lookups": {
			given: func(w *world) {
				reachDeliveryDeadline(w)
				w.Respond(wire.ListTasks, wire.Refused)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantCommand: "retry reconcile --force",
		},
	})
}

func TestAMessagePastNotAfter(t *testing.T) {
	runCases(t, map[string]testCase{
		"isn't sent": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetNotAfter(0)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"spec.notAfter"},
		},
		"is Undelivered even if its RemoteAgent doesn't exist": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RemoveAgent()
				w.SetNotAfter(0)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonUndelivered,
			wantMessage: []string{"spec.notAfter"},
		},
		"is looked up if its messageId is from the manifest": {
			given:      func(w *world) { w.SetNotAfter(0) },
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
		},
		"needs force for a retry if its messageId is from the manifest and the agent has no taskLookup": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetNotAfter(0)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUndelivered,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantMessage: []string{"spec.notAfter"},
			wantCommand: "retry reconcile --force",
		},
	})
}

func TestDeadlinesLimitAttempts(t *testing.T) {
	runCases(t, map[string]testCase{
		"sends a user's Resend even after the deliveryDeadline": {
			given: func(w *world) {
				w.StayUnknownFor(time.Second)
				w.SetDeliveryDeadline(time.Minute)
				w.FindNothing()
				w.FindNothing()
				w.Resolve(v1alpha1.ResolutionResend)
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantAttempt: 2,
			wantMessage: []string{"resending the message"},
		},
		"sends nothing for safeToRepeat after the deliveryDeadline": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.SetDeliveryDeadline(time.Hour)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
				w.Delegation.Spec.SafeToRepeat = true
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"sends no replay after the deliveryDeadline": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetDeliveryDeadline(5 * time.Second)
				w.SetClock(10 * time.Second)
			},
			wantWrites:    new(0),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantWaitUntil: timeout,
		},
		"keeps the interval between lookups after the deliveryDeadline": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetDeliveryDeadline(5 * time.Second)
				w.SetClock(6 * time.Second)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites:    new(0),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantWaitUntil: 9 * time.Second,
		},
		"waits until the deliveryDeadline if an input has changed": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetDeliveryDeadline(time.Hour)
				w.SetClock(time.Minute)
				w.ChangeInput()
			},
			wantWrites:    new(1),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonInputChanged,
			wantWaitUntil: time.Hour,
		},
		"lets a first attempt wait for a slot only until notAfter": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.SetDeliveryDeadline(time.Hour)
				w.SetNotAfter(time.Minute)
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			check:      callMayBeginUntil(time.Minute),
		},
		"lets a replay wait for a slot only within the agent's retention": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetDeliveryDeadline(time.Hour)
				w.SetClock(3 * time.Second)
				w.Agent.Retention = 10 * time.Minute
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      callMayBeginUntil(10*time.Minute - timeout),
		},
		"doesn't replay a message that was InProgress after the agent's retention": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.InProgress)
				w.SetClock(time.Hour)
				w.Agent.Retention = 10 * time.Minute
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

// Some agents keep showing the question until they have done the work that its reply approves.
func TestActiveDeadlineOfAnOpenQuestionFollowsItsReply(t *testing.T) {
	tests := map[string]struct {
		replyOutcome wire.Outcome
		wantDeadline time.Time
	}{
		"runs from a reply that may have arrived": {
			replyOutcome: wire.Ambiguous,
			wantDeadline: start.Add(time.Hour + time.Minute).Truncate(time.Second),
		},
		"doesn't run after a reply that didn't reach the agent": {
			replyOutcome: wire.NotSent,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			reply := newWorld(t)
			job := reply.ReplyToQuestion().Delegation
			reply.SetClock(time.Hour)
			reply.Send(test.replyOutcome)
			reply.Settle()
			job.Spec.ActiveDeadlineSeconds = new(int64(60))

			got := jobDecision{newDecision(State{
				Now:        start.Add(2 * time.Hour),
				Delegation: job,
				Related:    Related{ClaimingReply: record.Summarize(reply.Delegation)},
			})}.activeDeadline()

			if !got.Equal(test.wantDeadline) {
				t.Errorf("the deadline is %s, want %s", got, test.wantDeadline)
			}
		})
	}
}

func TestRetryOfARefinedJobDoesNotPauseTheDeadlineOfAnAttemptedRefinement(t *testing.T) {
	w := newWorld(t)
	w.RecordAttempt(1, wire.Unauthorized)
	w.Refine(w.JobWithTask(v1alpha1.TaskStateWorking))
	w.Delegation.Spec.DeliveryDeadline.Duration = time.Minute

	deadline := newDecision(w.state()).deliveryDeadline()

	if deadline.IsZero() {
		t.Error("the delivery deadline is paused, although the refinement no longer waits for the job")
	}
}

func TestABlockedMessageWaitsOnlyUntilNotAfter(t *testing.T) {
	w := newWorld(t)
	w.SetDeliveryDeadline(time.Hour)
	w.SetNotAfter(time.Minute)
	w.Admission = QueuedForTask

	w.Expect(testCase{
		wantPhase:     v1alpha1.PhasePending,
		wantReason:    v1alpha1.ReasonQueued,
		wantWaitUntil: time.Minute,
	})
}

func reachDeliveryDeadline(w *world) {
	w.SetDeliveryDeadline(time.Hour)
	w.SetClock(time.Hour)
}

// reachActiveDeadline lets a task work for all of its activeDeadlineSeconds.
func reachActiveDeadline(w *world) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
	w.SetClock(time.Minute)
}

// restartWithOverdueTask lets the active deadline pass while no manager runs, and starts one after a day.
func restartWithOverdueTask(w *world) {
	w.t.Helper()

	reachActiveDeadline(w)
	w.SetClock(24 * time.Hour)
	w.Restart()
}

// stallOverdueTask is like restartWithOverdueTask for an agent that is unreachable throughout the grace period.
func stallOverdueTask(w *world) {
	w.t.Helper()

	restartWithOverdueTask(w)
	failCancelAndPoll(w, wire.NotSent)

	w.Now = w.Started.Add(deadlineGrace)
	failCancelAndPoll(w, wire.NotSent)
}

// cancelAndPoll adds a cancel request and a poll that shows the task in a state, and applies the writes.
func cancelAndPoll(w *world, cancelOutcome wire.Outcome, state v1alpha1.TaskState) {
	w.t.Helper()

	w.AddTaskCall(wire.CancelTask, defaultTaskID, wire.Result{Outcome: cancelOutcome})
	w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.Accepted, Task: taskIn(state)})
	w.Settle()
}

// failCancelAndPoll is like cancelAndPoll for a poll that doesn't reach the agent.
func failCancelAndPoll(w *world, cancelOutcome wire.Outcome) {
	w.t.Helper()

	w.AddTaskCall(wire.CancelTask, defaultTaskID, wire.Result{Outcome: cancelOutcome})
	w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.NotSent})
	w.Settle()
}

func callMayBeginUntil(want time.Duration) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()
		assert.Same(t, "the time from start until which the call may begin", got.Call.Until.Sub(start), want)
	}
}
