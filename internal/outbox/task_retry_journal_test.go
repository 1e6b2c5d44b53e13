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

// A crash or a restore leaves a status that is older than the journal, or none.
func TestJournalAheadOfStatus(t *testing.T) {
	runRetryAndRestore := func(w *world, status v1alpha1.DelegationStatus) {
		w.FailWithRetriesLeft()
		w.EnableDeduplication()
		w.SetClock(retryDue)
		w.RunTask("t-5b", v1alpha1.TaskStateWorking)
		w.Delegation.Status = status
	}

	runCases(t, map[string]testCase{
		"the status forgets the earlier task, its questions and its results": {
			given: func(w *world) {
				w.AllowRetries(2)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateInputRequired)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateFailed)
				w.Settle()
				w.Delegation.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "log"}}

				w.SetClock(retryDue)
				w.JournalRetry()
				w.Ping()
			},
			wantWrites: new(1),
			wantCall:   wire.SendMessage,
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
			wantTaskID: new(""),
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "status.state", got.Status.State, "")
				assert.Equal(t, "status.startTime", got.Status.StartTime, nil)
				assert.Equal(t, "status.delivery.state", got.Status.Delivery.State, "")
				assert.Equal(t, "status.delivery.retry", got.Status.Delivery.Retry, 1)
				assert.Equal(t, "the number of questions", len(got.Status.Questions), 0)
				assert.Equal(t, "the number of artifacts", len(got.Status.Artifacts), 0)
			},
		},
		"a job without a status recovers the message of its latest retry": {
			given: func(w *world) {
				runRetryAndRestore(w, v1alpha1.DelegationStatus{})
				w.SetClock(time.Minute)
			},
			wantCall:            wire.SendMessage,
			wantAttempt:         3,
			wantMessageID:       "m-71-retry-1",
			wantStatusMessageID: "m-71-retry-1",
		},
		"a job with the status of its failed task recovers the message of its latest retry": {
			given: func(w *world) {
				backup := w.Another()
				backup.FailForGood()

				runRetryAndRestore(w, backup.Delegation.Status)
				w.SetClock(time.Minute)
			},
			wantCall:            wire.SendMessage,
			wantAttempt:         3,
			wantMessageID:       "m-71-retry-1",
			wantStatusMessageID: "m-71-retry-1",
		},
		"failed attempts in an older status don't prove that the retry's attempt failed": {
			given: func(w *world) {
				backup := w.Another()
				backup.EndUndelivered()

				runRetryAndRestore(w, backup.Delegation.Status)
				w.Agent.Deduplicates = false
				w.SetClock(2 * time.Minute)
			},
			wantWrites: new(2),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a Completed job never changes, whatever its journal says": {
			given: func(w *world) {
				backup := w.Another()
				backup.AllowRetries(0)
				backup.RunTask(defaultTaskID, v1alpha1.TaskStateCompleted)

				runRetryAndRestore(w, backup.Delegation.Status)
				w.SetClock(time.Hour)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestRetryWithALostJournal(t *testing.T) {
	loseJournal := func(w *world) {
		w.Delegation.Annotations = nil
		w.ForgetCalls()
	}
	runRequestedRetry := func(w *world) {
		w.EndUndelivered()
		w.ForceRetry()
		w.RunTask(defaultTaskID, v1alpha1.TaskStateRejected)
	}

	runCases(t, map[string]testCase{
		"the lookup has the messageId that the status shows": {
			given: func(w *world) {
				beginAutomaticRetry(w)
				w.Send(wire.Ambiguous)
				w.Settle()

				loseJournal(w)
				w.SetLookup(v1alpha1.LookupBestEffort)
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
		},
		"a journal that is older than the status counts as lost": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				olderJournal := w.Journal()

				w.SetClock(retryDue)
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetJournal(olderJournal)
				w.SetLookup(v1alpha1.LookupBestEffort)
			},
			wantCall:      wire.ListTasks,
			wantMessageID: "m-71-retry-1",
		},
		"a retry may have been sent although the status shows no attempt of it": {
			given: func(w *world) {
				beginAutomaticRetry(w)
				loseJournal(w)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"the next retry counts on from the status": {
			given: func(w *world) {
				w.RunRetry(v1alpha1.TaskStateFailed)
				loseJournal(w)
				w.SetClock(time.Hour)
			},
			wantWrites:  new(0),
			wantStep:    BeginRetry{},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonRetrying,
			wantMessage: []string{"begins at"},
			check:       beginsRetry(record.Retry{Number: 2, EarlierTasks: 2, EarlierAttempts: 2}),
		},
		"a request that was carried out isn't carried out again": {
			given: func(w *world) {
				runRequestedRetry(w)
				loseJournal(w)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
		"a restore that resets the generation doesn't reopen a request": {
			given: func(w *world) {
				runRequestedRetry(w)
				loseJournal(w)
				w.Delegation.Generation = 1
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
		"a new request is carried out": {
			given: func(w *world) {
				runRequestedRetry(w)
				loseJournal(w)
				w.RequestRetry()
			},
			wantWrites: new(0),
			wantStep:   BeginRetry{},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
	})
}
