// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// onlyReads returns the evidence of a task whose only call is a read that has failed.
func onlyReads() Evidence {
	evidence := wholeHistory(v1alpha1.ToolStatus{Name: "look", Failed: 1})
	evidence.HasWholeHistory = true
	evidence.OnlyReads = true
	evidence.FailsBeforeWork = true
	evidence.Contradiction = "the last call of look has failed"
	return evidence
}

func TestACompletedTaskThatHasOnlyReadNeedsNoForce(t *testing.T) {
	tests := map[string]struct {
		given     func(*world, *Evidence)
		wantForce bool
	}{
		"on proof": {given: func(*world, *Evidence) {}},
		"unless the agent may work outside its calls": {
			given:     func(w *world, _ *Evidence) { w.Agent.ReportsAllWork = false },
			wantForce: true,
		},
		"unless it shows no call at all": {
			given: func(_ *world, evidence *Evidence) {
				evidence.Tools = nil
				evidence.HasCalls = false
				evidence.OnlyReads = false
			},
			wantForce: true,
		},
		"unless a part of the history is missing": {
			given:     func(_ *world, evidence *Evidence) { evidence.HasWholeHistory = false },
			wantForce: true,
		},
		"unless a question was rejected": {
			given: func(_ *world, evidence *Evidence) {
				evidence.Replies = wire.Rejects
				evidence.ProceedsAfterRejection = true
			},
			wantForce: true,
		},
		"unless an earlier task may have worked": {
			given: func(w *world, _ *Evidence) {
				w.Delegation.Status.RetryHistory = []v1alpha1.RetryRecord{{TaskID: "t-0"}}
			},
			wantForce: true,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateWorking)
			evidence := onlyReads()
			tc.given(w, &evidence)

			w.PollEnd(v1alpha1.TaskStateCompleted, evidence)
			w.Settle()

			w.ExpectReason(v1alpha1.ReasonExpectationNotMet)
			assert.Same(t, "whether a retry needs force", w.Delegation.Status.RetryNeedsForce, tc.wantForce)
		})
	}
}

func TestWhichTasksWithAFailedCallAreRetried(t *testing.T) {
	tests := map[string]struct {
		state     v1alpha1.TaskState
		given     func(*world, *Evidence)
		wantRetry bool
	}{
		"a failed task that has only read is, without safeToRepeat": {
			state:     v1alpha1.TaskStateFailed,
			given:     func(w *world, _ *Evidence) { w.Delegation.Spec.SafeToRepeat = false },
			wantRetry: true,
		},
		"a completed task is": {given: func(*world, *Evidence) {}, wantRetry: true},
		"a completed task isn't without safeToRepeat": {
			given: func(w *world, _ *Evidence) { w.Delegation.Spec.SafeToRepeat = false },
		},
		"a completed task isn't after any work": {
			given: func(_ *world, evidence *Evidence) { evidence.FailsBeforeWork = false },
		},
		"a completed task isn't after a question": {
			given: func(w *world, _ *Evidence) {
				w.Delegation.Status.Questions = []v1alpha1.Question{{Number: 1, Reply: &v1alpha1.Reply{Time: stampTime(w.Now)}}}
			},
		},
		"a completed task isn't if the job was restored": {
			given: func(w *world, _ *Evidence) {
				w.EditAttempt(func(attempt *record.Attempt) { attempt.DelegationUID = record.BackupUID })
			},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorldWithRetry(t)
			evidence := onlyReads()
			tc.given(w, &evidence)

			w.PollEnd(cmp.Or(tc.state, v1alpha1.TaskStateCompleted), evidence)
			w.Settle()

			assert.Same(t, "whether a retry is due", w.Delegation.Status.Reason() == v1alpha1.ReasonRetrying, tc.wantRetry)
		})
	}
}

func TestARetryAfterReadsRecordsThatNoWorkIsDone(t *testing.T) {
	w := newWorldWithRetry(t)
	w.PollEnd(v1alpha1.TaskStateCompleted, onlyReads())
	w.Settle()

	w.SetClock(time.Hour)

	assert.Same(t, "noWork", nextStep[BeginRetry](w).Journal.Retry.NoWork, true)
}

func TestAnEarlierFormatsTaskWhoseOutcomeIsStoredNowhere(t *testing.T) {
	restore := func(t *testing.T, state v1alpha1.TaskState) *world {
		w := newWorldWithRetry(t)
		w.EditAttempt(func(attempt *record.Attempt) { attempt.DelegationUID = w.Delegation.UID })
		w.MakeJournalEarlier()

		w.RestoreWithoutStatus()
		w.SetClock(48 * timeout)
		w.PollEnd(state, onlyReads())
		w.Calls[CallKey{Operation: wire.ListTasks}] = w.Result
		w.AddTaskCall(wire.ListTasks, defaultTaskID, wire.Result{Outcome: wire.Absent}) // it has no retry
		w.Settle()
		return w
	}

	t.Run("is judged anew, and says so", func(t *testing.T) {
		w := restore(t, v1alpha1.TaskStateCompleted)

		w.ExpectReason(v1alpha1.ReasonExpectationNotMet)
		assert.Contains(t, "the message", w.Delegation.Status.Message(), "judged anew")
	})

	t.Run("is never retried automatically", func(t *testing.T) {
		w := restore(t, v1alpha1.TaskStateFailed)

		w.ExpectReason(v1alpha1.ReasonFailed)
	})
}

// newWorldWithRetry returns a safeToRepeat job with spec.retry, whose task is running.
func newWorldWithRetry(t *testing.T) *world {
	t.Helper()

	w := newWorld(t)
	w.Delegation.Spec.SafeToRepeat = true
	w.Delegation.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Minute}}
	w.BindTask(v1alpha1.TaskStateWorking)
	return w
}
