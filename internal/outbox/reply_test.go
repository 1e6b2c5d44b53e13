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

func TestPreventSelfApproval(t *testing.T) {
	replyToJobBy := func(w *world, author string) {
		w.Agent.PreventsSelfApproval = true
		w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
		w.Related.Job.Spec.Author = author
	}

	runCases(t, map[string]testCase{
		"a colleague's reply claims the question": {
			given: func(w *world) {
				replyToJobBy(w, "anna")
				w.Delegation.Spec.Author = "ben"
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"a reply by the job's author is rejected": {
			given: func(w *world) {
				replyToJobBy(w, "anna")
				w.Delegation.Spec.Author = "anna"
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonSelfApproval,
			wantMessage: []string{"other than anna"},
		},
		"a reply without an author is rejected": {
			given:       func(w *world) { replyToJobBy(w, "anna") },
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonSelfApproval,
			wantMessage: []string{"needs a spec.author"},
		},
		"a reply to a job without an author is rejected": {
			given: func(w *world) {
				replyToJobBy(w, "")
				w.Delegation.Spec.Author = "ben"
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonSelfApproval,
			wantMessage: []string{"job has no spec.author"},
		},
	})
}

func TestCancelWithdrawsAReply(t *testing.T) {
	cancelAfterAttempt := func(w *world, outcome wire.Outcome) {
		w.ReplyToQuestion()
		attemptReplayableReply(w, outcome)
		w.SetClock(time.Minute)
		w.Cancel()
	}

	runCases(t, map[string]testCase{
		"a reply that has only claimed its question is Canceled": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.Settle()
				w.Cancel()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
		},
		"a reply that didn't reach the agent is Canceled": {
			given:       func(w *world) { cancelAfterAttempt(w, wire.NotSent) },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"canceled before"},
		},
		"a reply that the agent may have is looked up, and no replay is sent": {
			given:      func(w *world) { cancelAfterAttempt(w, wire.Ambiguous) },
			wantWrites: new(1),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

func TestRepliesAndRetries(t *testing.T) {
	seeQuestionWithoutSending := func(w *world) {
		w.Suspend()
		w.Settle()
		w.Delegation.Spec.Suspend = false
	}

	runCases(t, map[string]testCase{
		"a reply that saw its question is rejected when that task fails": {
			given: func(w *world) {
				job := w.ReplyToQuestion()
				seeQuestionWithoutSending(w)

				job.Poll(taskIn(v1alpha1.TaskStateFailed))
				job.Settle()
				w.VerifyQuestion()
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply that saw its question isn't sent to the next task": {
			given: func(w *world) {
				job := w.ReplyToQuestion()
				seeQuestionWithoutSending(w)

				failAndAskInRetry(job)
				w.SetClock(retryDue)
				w.VerifyQuestion()
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply that didn't reach the agent isn't sent to the next task": {
			given: func(w *world) {
				job := w.ReplyToQuestion()
				attemptReplayableReply(w, wire.NotSent)

				failAndAskInRetry(job)
				w.SetClock(retryDue)
				w.VerifyQuestion()
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a replay of a reply is sent to the task of its first attempt": {
			given: func(w *world) {
				job := w.ReplyToQuestion()
				attemptReplayableReply(w, wire.Ambiguous)

				failAndAskInRetry(job)
				w.SetClock(retryDue)
				w.Poll(taskIn(v1alpha1.TaskStateFailed))
			},
			wantWrites:     new(0),
			wantCall:       wire.SendMessage,
			wantCallTaskID: defaultTaskID,
			wantPhase:      v1alpha1.PhaseSending,
			wantReason:     v1alpha1.ReasonRecovering,
		},
		"the response of an earlier task isn't written to the job": {
			given: func(w *world) {
				job := w.ReplyToQuestion()
				w.SendAndReceive(taskIn(v1alpha1.TaskStateFailed))

				failAndAskInRetry(job)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseCompleted,
			wantReason:  v1alpha1.ReasonCompleted,
			wantMessage: []string{"has accepted the reply"},
		},
	})
}

func TestReplyToAJobWithoutATask(t *testing.T) {
	runCases(t, map[string]testCase{
		"a reply waits while a restored job may find its task": {
			given: func(w *world) {
				job := w.Another()
				job.AllowRetries(0)
				w.ReplyTo(job)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"to find its task"},
		},
		"a reply waits while a rebuilt job may find the task of its retry": {
			given: func(w *world) {
				job := w.Another()
				beginAutomaticRetry(job)
				w.ReplyTo(job)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"to find its task"},
		},
		"a reply is rejected if the job has attempted its retry": {
			given: func(w *world) {
				job := w.Another()
				beginAutomaticRetry(job)
				job.Send(wire.NotSent)
				job.Settle()
				w.ReplyTo(job)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"a reply is rejected if the job was canceled before its first attempt": {
			given: func(w *world) {
				job := w.Another()
				job.AllowRetries(0)
				job.Cancel()
				job.Settle()
				w.ReplyTo(job)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"has ended"},
		},
	})
}

func TestRefusedReply(t *testing.T) {
	refuseAttemptWhileAsking := func(w *world, number int32) {
		replyWithClaim(w)
		w.RecordAttempt(1, wire.NotSent)
		w.Delegation.Status.Attempts = number - 1

		w.JournalAttempt(number)
		w.Respond(wire.SendMessage, wire.Refused)
		w.Result.Attempt.Number = number
		w.Result.Task = &wire.Task{ID: defaultTaskID, State: v1alpha1.TaskStateInputRequired}
	}

	runCases(t, map[string]testCase{
		"a reply that a working task refuses isn't shown as unsent if an earlier attempt is in doubt": {
			given: func(w *world) {
				replyWithClaim(w)
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)

				w.JournalAttempt(2)
				w.Respond(wire.SendMessage, wire.Refused)
				w.Result.Attempt.Number = 2
				w.Result.Task = &wire.Task{ID: defaultTaskID, State: v1alpha1.TaskStateWorking}
				w.Agent.Retention = time.Hour
			},
			wantWrites:    new(2),
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantDelivered: metav1.ConditionUnknown,
		},
		"a reply that an asking task refuses 15 times waits for the next attempt": {
			given: func(w *world) {
				refuseAttemptWhileAsking(w, 15)
				w.FindNothing()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentBusy,
			wantMessage: []string{"isn't accepting messages"},
		},
		"a reply that an asking task refuses 16 times is rejected": {
			given: func(w *world) {
				refuseAttemptWhileAsking(w, 16)
				w.FindNothing()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"the agent refused it"},
		},
		"a reply whose content an asking task refuses is rejected immediately": {
			given: func(w *world) {
				refuseAttemptWhileAsking(w, 2)
				w.Result.Code = wire.CodeContentTypeNotSupported
				w.FindNothing()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"the detail"},
		},
	})
}

func TestDeletedReplyWithAnAttemptInDoubt(t *testing.T) {
	runCases(t, map[string]testCase{
		"is recovered before it loses its finalizer": {
			given: func(w *world) {
				replyWithClaim(w)
				w.JournalAttemptBy("other", 1)
				w.DeleteAt(0)
			},
			wantWrites: new(1),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"is recovered even with the policy Orphan": {
			given: func(w *world) {
				replyWithClaim(w)
				w.JournalAttemptBy("other", 1)
				w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
				w.DeleteAt(0)
			},
			wantWrites: new(1),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

func TestResolutionOfAnUnknownReply(t *testing.T) {
	recordResend := func(w *world) {
		replyWithClaim(w)
		w.SetLookup(v1alpha1.LookupNone)
		w.RecordAttempt(1, wire.Ambiguous)
		w.Delegation.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1}
	}
	leaveReplyUnknown := func(w *world) {
		w.ReplyToQuestion()
		w.Send(wire.Ambiguous)
		w.Settle()

		w.SetClock(time.Hour)
		w.VerifyQuestion()
		w.Settle()
	}

	runCases(t, map[string]testCase{
		"a Resend ends as Unknown if the agent denies the task for a minute": {
			given: func(w *world) {
				recordResend(w)
				w.SetClock(time.Hour)
				w.Respond(wire.GetTask, wire.Absent)
				w.RepeatOutcomeFor(taskLostAfter)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a Resend doesn't send the reply to a later question": {
			given: func(w *world) {
				recordResend(w)
				w.AddNextQuestion()
				w.Respond(wire.GetTask, wire.Accepted)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"a Resend claims the question again": {
			given: func(w *world) {
				leaveReplyUnknown(w)
				w.Resolve(v1alpha1.ResolutionResend)
				w.WriteOnce()
				w.Related.Job.Status.LatestQuestion().Reply = nil
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
			anyStatus:  true,
		},
		"a Resend doesn't take the claim of another reply": {
			given: func(w *world) {
				leaveReplyUnknown(w)
				w.Resolve(v1alpha1.ResolutionResend)
				w.WriteOnce()
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending))
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonWaitingForDelegation,
		},
		"a reply can't adopt another task than that of its job": {
			given: func(w *world) {
				leaveReplyUnknown(w)
				w.ResolveTask(v1alpha1.ResolutionAdopt, "t-other")
				w.Poll(&wire.Task{ID: "t-other", State: v1alpha1.TaskStateWorking})
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestTheResendOfAnUnknownReply(t *testing.T) {
	runCases(t, map[string]testCase{
		"is sent if the task has ended, since no other question can get it": {
			given: func(w *world) {
				job := resolveUnknownReplyWithResend(w)
				job.Poll(taskIn(v1alpha1.TaskStateCompleted))
				job.Settle()
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantCall: wire.SendMessage,
		},
		"is given up for good if the task asks the next question": {
			given: func(w *world) {
				resolveUnknownReplyWithResend(w)
				w.AddNextQuestion()
				w.Poll(askingTask(nextQuestion))
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

// resolveUnknownReplyWithResend makes w an Unknown reply for which a user has just asked for a Resend. It returns the job.
func resolveUnknownReplyWithResend(w *world) *world {
	w.t.Helper()

	job := w.ReplyToQuestion()
	w.Send(wire.Ambiguous)
	w.Settle()

	w.SetClock(timeout + consistencyDelay)
	w.Poll(askingTask(firstQuestion))
	w.Settle()
	w.ExpectReason(v1alpha1.ReasonOutcomeUnknown)

	w.Resolve(v1alpha1.ResolutionResend)

	return job
}

// replyWithClaim makes the Delegation a reply that has the claim on its job's question.
func replyWithClaim(w *world) {
	w.t.Helper()

	w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
	w.ClaimQuestion()
}

// attemptReplayableReply sends the reply to an agent that deduplicates, and writes the outcome.
func attemptReplayableReply(w *world, outcome wire.Outcome) {
	w.t.Helper()

	w.EnableDeduplication()
	w.Send(outcome)
	w.Settle()
}

// failAndAskInRetry fails the job's task. At retryDue, the task t-5b of its retry asks the same question.
func failAndAskInRetry(job *world) {
	job.t.Helper()

	job.Poll(taskIn(v1alpha1.TaskStateFailed))
	job.Settle()

	job.SetClock(retryDue)
	job.RunTask("t-5b", v1alpha1.TaskStateInputRequired)
}
