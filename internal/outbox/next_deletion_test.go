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
)

func TestDeletionWithNothingToCancel(t *testing.T) {
	runCases(t, map[string]testCase{
		"needs no step without a finalizer": {
			given:      func(w *world) { w.DeleteAt(0) },
			wantWrites: new(0),
		},
		"removes the finalizer if the message didn't reach the agent": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.DeleteAt(0)
			},
			wantWrites:  new(0),
			wantStep:    RemoveFinalizer{},
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"NotSentReason"},
		},
		"removes the finalizer of a finished job": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.DeleteAt(0)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"removes the finalizer and leaves the task running under the Orphan policy": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestDeletionCancelsAWorkingTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"asks the agent to cancel the task": {
			given:      deleteWorkingJob,
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"removes the finalizer once the agent accepts the request": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Accepted)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"removes the finalizer once the agent refuses the request": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Refused)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"repeats a request that got no response": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.Respond(wire.CancelTask, wire.Ambiguous)
				w.SetClock(cancelInterval)
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"waits while the agent shows another task under the taskId": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.SetClock(time.Minute)
				w.RespondWithAnotherTask(wire.CancelTask, 10*time.Second)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonAgentFailing,
		},
		"removes the finalizer once the agent has shown another task for a minute": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.SetClock(time.Minute)
				w.RespondWithAnotherTask(wire.CancelTask, time.Minute)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"removes the finalizer with an Event after five minutes": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.SetClock(deletionTimeout + time.Second)
			},
			wantWrites:     new(0),
			wantStep:       RemoveFinalizer{},
			wantPhase:      v1alpha1.PhaseWorking,
			wantReason:     v1alpha1.ReasonWorking,
			wantFinalEvent: true,
		},
	})
}

func TestDeletionWaitsFromWhenThisProcessSawIt(t *testing.T) {
	runCases(t, map[string]testCase{
		"cancels the task although the deletion is a day old": {
			given:    seeDeletionADayLate,
			wantCall: wire.CancelTask,
		},
		"removes the finalizer five minutes later": {
			given: func(w *world) {
				seeDeletionADayLate(w)
				w.Now = w.Now.Add(deletionTimeout)
			},
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestDeletionOfAJobThatSharesItsTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"doesn't cancel a task that another Delegation started": {
			given:      func(w *world) { deleteJobWithSharedTask(w, -time.Second) },
			wantWrites: new(0),
			wantStep:   RemoveFinalizer{},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"cancels a task that another Delegation joined later": {
			given:      func(w *world) { deleteJobWithSharedTask(w, time.Second) },
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"cancels the task if the Delegation that started it is being deleted too": {
			given: func(w *world) {
				other := deleteJobWithSharedTask(w, -time.Second)
				other.DeletionTimestamp = &metav1.Time{Time: start}
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"cancels the task if the Delegation that started it has finished": {
			given: func(w *world) {
				other := deleteJobWithSharedTask(w, -time.Second)
				other.Status.Phase = v1alpha1.PhaseFailed
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestDeletionWithAnAttemptInDoubt(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up first": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				w.DeleteAt(0)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"looks the message up if an input has changed": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.DeleteAt(0)
				w.ChangeInput()
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"looks the message up under the Orphan policy": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.DeleteAt(0)
				w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
			},
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"removes the finalizer of an Unknown job with an Event": {
			given: func(w *world) {
				w.StayUnknownFor(time.Second)
				w.DeleteAt(0)
			},
			wantWrites:     new(0),
			wantStep:       RemoveFinalizer{},
			wantPhase:      v1alpha1.PhaseUnknown,
			wantReason:     v1alpha1.ReasonOutcomeUnknown,
			wantFinalEvent: true,
		},
	})
}

func TestDeletionAfterTheJournalBecameUnreadable(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up": {
			given:      func(w *world) { overwriteJournalAndDelete(w, "x") },
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"removes the finalizer with an Event if the agent has no taskLookup": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				overwriteJournalAndDelete(w, `{"number":"1"}`)
			},
			wantWrites:     new(1),
			wantStep:       RemoveFinalizer{},
			wantPhase:      v1alpha1.PhaseUnknown,
			wantReason:     v1alpha1.ReasonOutcomeUnknown,
			wantFinalEvent: true,
		},
		"removes the finalizer with an Event if the agent is down for five minutes": {
			given: func(w *world) {
				overwriteJournalAndDelete(w, `{}`)
				w.SetClock(deletionTimeout)
				w.Respond(wire.ListTasks, wire.NotSent)
			},
			wantWrites:     new(0),
			wantStep:       RemoveFinalizer{},
			wantPhase:      v1alpha1.PhaseSending,
			wantReason:     v1alpha1.ReasonJournalInvalid,
			wantMessage:    []string{"Restore it"},
			wantFinalEvent: true,
		},
		"cancels a known task": {
			given: func(w *world) {
				deleteWorkingJob(w)
				w.CorruptJournal()
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"polls the task of a reply first": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.ClaimQuestion()
				overwriteJournalAndDelete(w, "x")
			},
			wantWrites: new(1),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

func deleteWorkingJob(w *world) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	w.DeleteAt(0)
}

// seeDeletionADayLate deletes a working job while no manager runs, and starts one after a day.
func seeDeletionADayLate(w *world) {
	w.t.Helper()

	deleteWorkingJob(w)
	w.SetClock(24 * time.Hour)
	w.Restart()
	w.DeletionSeen = w.Now
}

// deleteJobWithSharedTask deletes a working job. It returns another Delegation with the same task, whose first attempt
// began at an offset from this job's.
func deleteJobWithSharedTask(w *world, otherAttempt time.Duration) *v1alpha1.Delegation {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)

	other := w.Another()
	other.Delegation = w.Delegation.DeepCopy()
	other.Delegation.Name = "other"
	other.Delegation.UID = "uid-2"
	other.EditAttempt(func(a *record.Attempt) { a.First = start.Add(otherAttempt) })
	w.Related.SameTask = append(w.Related.SameTask, other.Delegation)

	w.DeleteAt(0)

	return other.Delegation
}

// overwriteJournalAndDelete replaces the journal of a first attempt, lets the status report that, and deletes the job.
func overwriteJournalAndDelete(w *world, journal string) {
	w.t.Helper()

	w.JournalAttempt(1)
	w.Delegation.Annotations[v1alpha1.JournalAnnotation] = journal
	w.WriteOnce()

	w.DeleteAt(0)
}
