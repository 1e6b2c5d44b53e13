// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// A terminal outcome that only the journal records is restored from it, without a call.
func TestEndThatTheAgentCannotShowOutlivesTheStatus(t *testing.T) {
	tests := map[string]func(w *world){
		"a canceled message": func(w *world) {
			w.UseGeneratedMessageID()
			w.Cancel()
		},
		"an undelivered message": func(w *world) {
			w.SetDeliveryDeadline(time.Second)
			w.SetClock(time.Second)
			w.FindNothing()
		},
		"a message that the agent refused": func(w *world) {
			w.SetLookup(v1alpha1.LookupNone)
			w.Send(wire.Refused)
		},
		"a message whose id is in use": func(w *world) {
			w.ShareMessageID(-time.Hour)
		},
		"an abandoned message": func(w *world) {
			w.StayUnknownFor(0)
			w.Resolve(v1alpha1.ResolutionAbandon)
		},
		"a message that is marked as done": func(w *world) {
			w.StayUnknownFor(0)
			w.Resolve(v1alpha1.ResolutionDone)
		},
		"an abandoned task": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.ResolveTask(v1alpha1.ResolutionAbandon, defaultTaskID)
		},
		"a task that is marked as done": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.ResolveTask(v1alpha1.ResolutionDone, defaultTaskID)
		},
		"a lost task": func(w *world) {
			w.LoseTask()
		},
		"a direct response": func(w *world) {
			w.SetLookup(v1alpha1.LookupNone)
			w.Send(wire.Accepted)
			w.Result.DirectMessage = new("paid")
		},
		"a rejected reply": func(w *world) {
			w.ReplyToTaskIn(v1alpha1.TaskStateCompleted)
		},
		"a completed reply": func(w *world) {
			w.ReplyToQuestion()
			w.SendAndReceive(taskIn(v1alpha1.TaskStateWorking))
		},
	}

	for name, end := range tests {
		t.Run(name+" ends as before, without a call", func(t *testing.T) {
			w := newWorld(t)
			end(w)
			w.Settle()
			before := w.Delegation.Status

			w.Related = relatedObjects{Job: w.Related.Job}
			w.SetClock(time.Hour)
			w.RestoreWithoutStatus()
			got := w.Decide()

			assert.Same[Step](t, "the next step", got.Step, Wait{})
			assert.Equal(t, "whether the phase is terminal", got.Status.Phase.Finished(), true)
			assert.Equal(t, "the phase", got.Status.Phase, before.Phase)
			assert.Equal(t, "the reason", got.Status.Reason(), before.Reason())
			assert.Equal(t, "status.delivery.state", got.Status.Delivery.State, before.Delivery.State)
			if !got.Status.CompletionTime.Equal(before.CompletionTime) {
				t.Errorf("the completion time is %v, want %v", got.Status.CompletionTime, before.CompletionTime)
			}
		})
	}
}

func TestRestoredReplyNamesTheTaskThatHasIt(t *testing.T) {
	w := newWorld(t)
	job := w.ReplyToQuestion()
	w.SendAndReceive(taskIn(v1alpha1.TaskStateWorking))
	w.Settle()

	// A reply that a lookup has found has no attempt.
	journal := w.Journal()
	journal.Attempt = nil
	w.SetJournal(journal)
	w.Delegation.Spec.Attempted = false
	w.Delegation.Finalizers = nil

	job.Delegation.Status.RetryHistory = []v1alpha1.RetryRecord{{TaskID: defaultTaskID}}
	job.Delegation.Status.TaskID = "t-retry"
	w.RestoreWithoutStatus()

	assert.Equal(t, "the reply's task", w.Decide().Status.TaskID, defaultTaskID)
}

func TestEndWithoutATaskHoldsNoMessageID(t *testing.T) {
	undelivered := newWorld(t)
	undelivered.SetDeliveryDeadline(time.Second)
	undelivered.SetClock(time.Second)
	undelivered.FindNothing()
	undelivered.Settle()
	undelivered.RestoreWithoutStatus()

	w := newWorld(t)
	w.SetClock(time.Hour)
	w.Delegation.CreationTimestamp.Time = w.Now
	w.Related.SameMessage = []*v1alpha1.Delegation{undelivered.Delegation}
	w.FindNothing()

	w.Expect(testCase{wantCall: wire.SendMessage})
}

func TestRestoreWithoutTheStatus(t *testing.T) {
	loseResponse := func(w *world) {
		w.SetLookup(v1alpha1.LookupNone)
		w.RecordAttempt(1, wire.Ambiguous)
		w.SetClock(time.Hour)
	}
	restoreOverdueTask := func(w *world, history []wire.UserMessage) {
		w.BindTask(v1alpha1.TaskStateWorking)
		w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
		w.SetClock(time.Hour)
		w.RestoreWithoutStatus()

		w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
		w.Result.Task.UserMessages = history
		w.Settle()
		w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
	}

	runCases(t, map[string]testCase{
		"a Resend that was carried out isn't repeated": {
			given: func(w *world) {
				loseResponse(w)
				w.Settle()

				w.Resolve(v1alpha1.ResolutionResend)
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetClock(2 * time.Hour)
				w.RestoreWithoutStatus()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"an adopted task is polled again": {
			given: func(w *world) {
				loseResponse(w)
				w.Settle()

				w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)
				w.Poll(taskIn(v1alpha1.TaskStateWorking))
				w.Settle()

				w.RestoreWithoutStatus()
			},
			wantCall: wire.GetTask,
		},
		"safeToRepeat doesn't apply to an attempt from before the restore": {
			given: func(w *world) {
				loseResponse(w)
				w.Delegation.Spec.SafeToRepeat = true
				w.RestoreWithoutStatus()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"the deliveryDeadline counts from the first attempt": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.SetDeliveryDeadline(time.Hour)
				loseResponse(w)
				w.RestoreWithoutStatus()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"activeDeadlineSeconds counts from the attempt": {
			given:    func(w *world) { restoreOverdueTask(w, []wire.UserMessage{{ID: "m-71"}}) },
			wantCall: wire.CancelTask,
		},
		"activeDeadlineSeconds restarts if the task has had a reply": {
			given:      func(w *world) { restoreOverdueTask(w, []wire.UserMessage{{ID: "m-71"}, {ID: "reply"}}) },
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a task that a lookup found isn't sent again if the agent has forgotten it": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted)
				w.Settle()

				w.RestoreWithoutStatus()
				w.SetClock(time.Hour)
				w.FindNothing()
			},
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestEditedJournalDoesNotBlockADeletion(t *testing.T) {
	tests := map[string]func(*record.Journal){
		"an Abandon without an end": func(journal *record.Journal) {
			journal.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon, Attempt: 1, Time: *stampTime(start)}
		},
		"an Unknown end without an Abandon": func(journal *record.Journal) {
			journal.End = &record.End{Phase: v1alpha1.PhaseUnknown, Time: start, Reason: v1alpha1.ReasonAbandoned}
		},
	}

	for name, edit := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.SetLookup(v1alpha1.LookupNone)
			w.RecordAttempt(1, wire.Ambiguous)
			w.SetClock(time.Hour)
			w.Settle()

			journal := w.Journal()
			edit(&journal)
			w.SetJournal(journal)
			w.Settle()
			w.DeleteAt(0)

			assert.Equal(t, "the next step", describeStep(w.Decide().Step), "RemoveFinalizer")
		})
	}
}

func TestTimeToLiveWaitsForDependents(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateCompleted)
	w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(60))
	w.Related.HasDependents = true

	w.SetClock(time.Hour)

	w.Expect(testCase{wantPhase: v1alpha1.PhaseCompleted, wantReason: v1alpha1.ReasonCompleted})
}

func TestFoundTaskCountsAsNoAttempt(t *testing.T) {
	findTaskFromTheFuture := func(w *world, state v1alpha1.TaskState) {
		w.FindTask(defaultTaskID, state)
		w.Result.Task.Timestamp = start.Add(time.Second)
		w.Settle()
	}

	runCases(t, map[string]testCase{
		"a task that is found canceled needs no user action, whatever the agent's clock says": {
			given: func(w *world) {
				findTaskFromTheFuture(w, v1alpha1.TaskStateCanceled)
				w.SetLookup(v1alpha1.LookupNone)
			},
			wantPhase:   v1alpha1.PhaseCanceled,
			wantReason:  v1alpha1.ReasonCanceled,
			wantMessage: []string{"before this Delegation found it"},
		},
		"a resolution without an attempt applies": {
			given: func(w *world) {
				findTaskFromTheFuture(w, v1alpha1.TaskStateWorking)
				w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAbandon, TaskID: defaultTaskID}
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonAbandoned,
		},
		"a resolution that copies status.attempts applies after the status was lost": {
			given: func(w *world) {
				findTaskFromTheFuture(w, v1alpha1.TaskStateWorking)
				w.RestoreWithoutStatus()
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.Settle()

				w.Delegation.Spec.Resolution = &v1alpha1.Resolution{
					Action:  v1alpha1.ResolutionAbandon,
					TaskID:  defaultTaskID,
					Attempt: w.Delegation.Status.Attempts,
				}
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonAbandoned,
		},
	})
}

func TestRecoveryAfterARestore(t *testing.T) {
	restoreFoundTask := func(w *world) {
		w.Delegation.CreationTimestamp = metav1.Time{Time: start}
		w.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		w.Delegation.Spec.SafeToRepeat = true
		w.Agent.ChoosesContextIDs = true
		w.SetJournal(record.Journal{FoundAt: "endpoint-1"})
		w.SetClock(time.Hour)
	}
	firstWriteIsInDoubt := func(t *testing.T, got observed) {
		if len(got.Updates) == 0 {
			t.Fatal("nothing is written, want a write")
		}

		condition := requireCondition(t, &got.Updates[0].Status, v1alpha1.ConditionDelivered)
		assert.Equal(t, "Delivered in the first write", condition.Status, metav1.ConditionUnknown)
	}

	runCases(t, map[string]testCase{
		"a restored retry with an attempt is never shown as undelivered": {
			given: func(w *world) {
				w.SetJournal(record.Journal{Retry: record.Retry{Number: 1, Started: start}})
				w.JournalAttemptBy("other", 1)
				w.SetClock(time.Hour)
			},
			wantWrites: new(2),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      firstWriteIsInDoubt,
		},
		"a restored adoption is never shown as undelivered": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				journal := w.Journal()
				journal.Resolution = &v1alpha1.ResolutionStatus{
					Action:  v1alpha1.ResolutionAdopt,
					TaskID:  defaultTaskID,
					Attempt: 1,
					Time:    *stampTime(start),
				}
				w.SetJournal(journal)
				w.SetClock(time.Hour)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      firstWriteIsInDoubt,
		},
		"a task that was found before a restore is looked up among tasks of any age": {
			given:      restoreFoundTask,
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check: func(t *testing.T, got observed) {
				if after := got.Call.Query.After; !after.IsZero() {
					t.Errorf("the lookup leaves out tasks before %s, want no limit", after)
				}
			},
		},
		"safeToRepeat doesn't apply to a task that was found before a restore": {
			given: func(w *world) {
				restoreFoundTask(w)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"the response of an agent that may deduplicate without saying so needs its history": {
			given:      func(w *world) { w.SetLookup(v1alpha1.LookupNone) },
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "NeedsHistory", got.Call.NeedsHistory, true)
			},
		},
	})
}

func TestRecoveryAfterAChangeOfEndpoint(t *testing.T) {
	runCases(t, map[string]testCase{
		"a message is looked up again when the RemoteAgent names another endpoint": {
			given: func(w *world) {
				w.Respond(wire.ListTasks, wire.Absent)
				w.Result.Endpoint = "endpoint-2"
			},
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
		},
		"the task of a response stays with the endpoint of the attempt": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
				w.MoveAgent("endpoint-2")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
			check: func(t *testing.T, got observed) {
				for _, update := range got.Updates {
					assert.Equal(t, "the journal of the write", update.Journal, nil)
				}
			},
		},
		"a failed cancellation at another endpoint is written once": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
				w.Respond(wire.CancelTask, wire.Ambiguous)
				w.Calls.Add(CallKey{wire.GetTask, defaultTaskID}, &CallResult{Result: wire.Result{Outcome: wire.Absent}}, start)
				w.MoveAgent("endpoint-2")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWrongEndpoint,
		},
	})
}
