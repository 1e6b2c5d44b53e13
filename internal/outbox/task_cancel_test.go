// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestCancelOrSuspendBeforeDelivery(t *testing.T) {
	runCases(t, map[string]testCase{
		"holds a suspended message back, and names the field": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Suspend()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonSuspended,
			wantMessage: []string{"spec.suspend"},
		},
		"cancels a message without an attempt": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Cancel()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
		},
		"cancels a message that didn't reach the agent": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.Cancel()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
		},
		"recovers an attempt in doubt first": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.Cancel()
			},
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

func TestCancelOfAWorkingTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"asks the agent to cancel the task": {
			given:      cancelWorkingJob,
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"only records the generation of a spec edit that doesn't cancel": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Delegation.Generation++
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"reports that the agent has accepted the request": {
			given: func(w *world) {
				cancelWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Accepted)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonCanceling,
			wantMessage: []string{"was asked to cancel"},
		},
		"doesn't repeat a request that the agent has accepted": {
			given: func(w *world) {
				cancelWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Accepted)
				w.WriteOnce()
				w.ForgetCalls()
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonCanceling,
			wantMessage: []string{"was asked to cancel"},
		},
		"reports that the agent has refused the request": {
			given: func(w *world) {
				cancelWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Refused)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
		"isn't Stalled if the task is canceled on request": {
			given: func(w *world) {
				cancelWorkingJob(w)
				w.RespondWithTask(wire.CancelTask, defaultTaskID, v1alpha1.TaskStateCanceled)
				w.Result.Task.Timestamp = start.Add(time.Second)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantStalled: new(false),
		},
		"is Stalled if the agent cancels the task without a request": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCanceled)
				w.Result.Task.Timestamp = start.Add(time.Second)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceledByAgent,
			wantStalled: new(true),
		},
	})
}

func TestACancelRequestThatTimesOut(t *testing.T) {
	runCases(t, map[string]testCase{
		"is reported": {
			given:       timeOutCancelRequest,
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonCanceling,
			wantMessage: []string{"hasn't responded"},
		},
		"isn't repeated immediately": {
			given: func(w *world) {
				timeOutCancelRequest(w)
				w.WriteOnce()
				w.SetClock(time.Second)
			},
			wantWrites:    new(0),
			wantPhase:     v1alpha1.PhaseWorking,
			wantReason:    v1alpha1.ReasonCanceling,
			wantWaitUntil: cancelInterval,
		},
		"is repeated after 5 seconds": {
			given: func(w *world) {
				timeOutCancelRequest(w)
				w.WriteOnce()
				w.SetClock(cancelInterval)
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonCanceling,
		},
		"doesn't keep the task from completing": {
			given: func(w *world) {
				timeOutCancelRequest(w)
				w.WriteOnce()
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
				w.Result.Task.Timestamp = start.Add(time.Second)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"isn't repeated once a request shows another task under the taskId": {
			given: func(w *world) {
				timeOutCancelRequest(w)
				w.WriteOnce()
				w.RespondWithAnotherTask(wire.CancelTask, 0)
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonCanceling,
			wantMessage: []string{"hasn't responded"},
		},
		"isn't repeated once a poll shows another task under the taskId": {
			given: func(w *world) {
				timeOutCancelRequest(w)
				w.WriteOnce()
				w.RespondWithAnotherTask(wire.GetTask, time.Second)
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonCanceling,
			wantMessage: []string{"hasn't responded"},
		},
	})
}

func TestNothingIsSentAfterACancelOrDeletion(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks up an attempt in doubt after a cancel": {
			given: func(w *world) {
				makeReplayDue(w)
				w.Cancel()
			},
			wantCall: wire.ListTasks,
		},
		"looks up an attempt in doubt after a deletion": {
			given: func(w *world) {
				makeReplayDue(w)
				w.DeleteAt(time.Minute)
			},
			wantCall: wire.ListTasks,
		},
		"cancels a task that the lookup finds": {
			given: func(w *world) {
				makeReplayDue(w)
				w.Cancel()
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantCall: wire.CancelTask,
		},
		"cancels a message that certainly never arrived": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				makeReplayDue(w)
				w.Cancel()
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseCanceled,
			wantReason: v1alpha1.ReasonCanceled,
		},
		"makes a canceled job Unknown if no lookup can tell": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				makeReplayDue(w)
				w.Cancel()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"removes the finalizer of a deleted job if no lookup can tell": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				makeReplayDue(w)
				w.DeleteAt(time.Minute)
			},
			wantWrites: new(1),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"sends no replay to an agent that asks for the message again": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.InProgress)
				w.SetClock(time.Minute)
				w.Cancel()
			},
			wantCall: wire.ListTasks,
		},
		"sends no replay for safeToRepeat": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Minute)
				w.Delegation.Spec.SafeToRepeat = true
				w.Cancel()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"refuses a user's Resend": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionResend)
				w.FindNothing()
				w.Cancel()
			},
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"was canceled"},
		},
		"sends no replay for a user's Resend from before the cancel": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionResend)
				w.FindNothing()
				w.Settle()
				w.Cancel()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestNoReplyIsSentToACanceledOrDeletedJob(t *testing.T) {
	stops := map[string]func(job *v1alpha1.Delegation){
		"canceled": func(job *v1alpha1.Delegation) { job.Spec.Cancel = true },
		"deleted":  func(job *v1alpha1.Delegation) { job.DeletionTimestamp = stampTime(start) },
	}

	for name, stop := range stops {
		stopJob := func(w *world) {
			stop(w.Related.Job)
			w.SetClock(time.Minute)
			w.VerifyQuestion()
		}

		t.Run(name, func(t *testing.T) {
			runCases(t, map[string]testCase{
				"rejects a reply that has its claim": {
					given: func(w *world) {
						w.ReplyToQuestion()
						w.EnableDeduplication()
						w.Settle()
						stopJob(w)
					},
					wantPhase:   v1alpha1.PhaseRejected,
					wantReason:  v1alpha1.ReasonQuestionClosed,
					wantMessage: []string{"was canceled or deleted"},
				},
				"rejects a reply that didn't reach the agent": {
					given: func(w *world) {
						w.ReplyToQuestion()
						w.EnableDeduplication()
						w.Send(wire.NotSent)
						w.Settle()
						stopJob(w)
					},
					wantPhase:  v1alpha1.PhaseRejected,
					wantReason: v1alpha1.ReasonQuestionClosed,
				},
				"sends no replay of a reply in doubt": {
					given: func(w *world) {
						w.ReplyToQuestion()
						w.EnableDeduplication()
						w.Send(wire.Ambiguous)
						w.Settle()
						stopJob(w)
					},
					wantPhase:  v1alpha1.PhaseSending,
					wantReason: v1alpha1.ReasonRecovering,
				},
			})
		})
	}
}

func TestACancelEndsAJobThatOnlyWaitsForAReply(t *testing.T) {
	runCases(t, map[string]testCase{
		"keeps the job open after the first refusal": {
			given: func(w *world) {
				w.AskQuestion()
				w.Cancel()
				failCancelRequest(w)
			},
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
		"cancels the job after the second refusal": {
			given: func(w *world) {
				w.AskQuestion()
				w.Cancel()
				failCancelRequestTwice(w)
			},
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"stays open"},
		},
		"keeps the job open if a reply may have arrived": {
			given: func(w *world) {
				w.AskQuestion()

				reply := w.Another()
				reply.ReplyTo(w)
				reply.ClaimQuestion()
				reply.JournalAttempt(1)
				w.Related.Replier = reply.Delegation

				w.Cancel()
				failCancelRequestTwice(w)
			},
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
		"keeps the job open if it waits for credentials, which may come another way": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateAuthRequired)
				w.Cancel()
				failCancelRequestTwice(w)
			},
			wantPhase:  v1alpha1.PhaseAuthRequired,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
		"keeps following a working task": {
			given: func(w *world) {
				cancelWorkingJob(w)
				failCancelRequestTwice(w)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
		"counts the agent's time from its first refusal, however old the question is": {
			given: func(w *world) {
				w.AskQuestion()
				w.SetClock(time.Hour)
				w.Cancel()
				failCancelRequest(w)
				w.AddTaskCall(wire.GetTask, defaultTaskID, agentError("lost"))
			},
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonCancelRefused,
		},
	})
}

func cancelWorkingJob(w *world) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	w.Cancel()
}

// timeOutCancelRequest cancels a working job, whose agent doesn't respond to the request.
func timeOutCancelRequest(w *world) {
	w.t.Helper()

	cancelWorkingJob(w)
	w.Respond(wire.CancelTask, wire.Ambiguous)
	w.Result.Code = wire.CodeTimeout
}

func failCancelRequest(w *world) {
	w.AddTaskCall(wire.CancelTask, defaultTaskID, agentError("not cancelable"))
}

// failCancelRequestTwice has the agent respond with errors to two requests, and to the poll that follows them.
func failCancelRequestTwice(w *world) {
	w.t.Helper()

	failCancelRequest(w)
	w.Settle()

	w.SetClock(cancelInterval)
	failCancelRequest(w)
	w.AddTaskCall(wire.GetTask, defaultTaskID, agentError("lost"))
}

// makeReplayDue leaves an attempt in doubt at an agent that deduplicates, so that a replay would follow.
func makeReplayDue(w *world) {
	w.t.Helper()

	w.EnableDeduplication()
	w.RecordAttempt(1, wire.Ambiguous)
	w.SetClock(timeout + consistencyDelay)
}
