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

// A backup leaves the status behind, and with it the claim of a reply that may have been sent.
func TestReplyWaitsForASentReplyWithoutAClaim(t *testing.T) {
	tests := map[string]struct {
		givenOther func(other *world)
		wantWait   bool
	}{
		"waits for a reply with a journal": {
			givenOther: func(other *world) { journalReplyAttempt(other, defaultTaskID) },
			wantWait:   true,
		},
		"waits for a younger reply with spec.attempted": {
			givenOther: func(other *world) {
				other.Delegation.Spec.Attempted = true
				other.Delegation.CreationTimestamp = *stampTime(start)
			},
			wantWait: true,
		},
		"waits for a reply whose response was lost": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.Status.Attempts = 1
				other.Delegation.Status.Delivery.State = v1alpha1.DeliveryInDoubt
			},
			wantWait: true,
		},
		"waits for a reply with another attempt after a failed one": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.EditAttempt(func(attempt *record.Attempt) { attempt.Number = 2 })
				other.Delegation.Status.Attempts = 1
				other.Delegation.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
			},
			wantWait: true,
		},
		"waits for a deleted reply that is still being recovered": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.DeletionTimestamp = stampTime(start)
				other.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
			},
			wantWait: true,
		},
		"doesn't wait for a reply that has completed": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.Status.Phase = v1alpha1.PhaseCompleted
			},
		},
		"doesn't wait for a reply that the agent certainly didn't accept": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.Status.Attempts = 1
				other.Delegation.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
			},
		},
		"doesn't wait for an abandoned reply": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.Status.Phase = v1alpha1.PhaseFailed
			},
		},
		"doesn't wait for an abandoned reply without a journal": {
			givenOther: func(other *world) {
				other.Delegation.Spec.Attempted = true
				other.Delegation.Status.Phase = v1alpha1.PhaseFailed
			},
		},
		"doesn't wait for a reply that was sent to an earlier task": {
			givenOther: func(other *world) { journalReplyAttempt(other, "t-earlier") },
		},
		"doesn't wait for a deleted reply that only another finalizer keeps": {
			givenOther: func(other *world) {
				journalReplyAttempt(other, defaultTaskID)
				other.Delegation.DeletionTimestamp = stampTime(start)
				other.Delegation.Finalizers = []string{"example.com/audit"}
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			other := newWorld(t)
			other.Delegation = other.OlderReply("")
			test.givenOther(other)

			w := newWorld(t)
			w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
			w.Related.Replies = []*v1alpha1.Delegation{other.Delegation}

			want := testCase{wantWrites: new(0), wantStep: UpdateJob{}}
			if test.wantWait {
				want = testCase{wantWrites: new(1), wantPhase: v1alpha1.PhasePending, wantReason: v1alpha1.ReasonWaitingForDelegation}
			}
			w.Expect(want)
		})
	}
}

func TestRepliesDoNotWaitForEachOther(t *testing.T) {
	older := newWorld(t)
	older.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
	older.Delegation.Name = "older"
	older.Delegation.UID = "uid-0"

	// The newer reply never arrived. A restore dropped its journal and its claim.
	newer := newWorld(t)
	newer.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
	newer.Delegation.Spec.Attempted = true
	newer.Delegation.Status.Attempts = 1
	newer.Delegation.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
	newer.Delegation.Status.Delivery.LastError.Code = wire.CodeMessageNotFound

	older.Related.Replies = []*v1alpha1.Delegation{newer.Delegation}
	newer.Related.Replies = []*v1alpha1.Delegation{older.Delegation}

	claims := 0
	for _, reply := range []*world{older, newer} {
		if _, isClaim := reply.Decide().Step.(UpdateJob); isClaim {
			claims++
		}
	}

	assert.Equal(t, "the number of replies that claim the question", claims, 1)
}

// A restore without the status drops the claim of a reply, which then recovers by a replay.
func TestReplyThatLostItsClaim(t *testing.T) {
	tests := map[string]struct {
		question    string
		wantReplied bool
	}{
		"the response marks the question that the reply was sent to": {question: firstQuestion, wantReplied: true},
		"the response doesn't mark another question":                 {question: nextQuestion},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToQuestion()
			attemptReplayableReply(w, wire.Ambiguous)

			w.SetClock(time.Minute)
			w.SendAndReceive(askingTask(test.question))
			replaceJobWithOneAsking(w, test.question)
			w.Settle()

			assert.Equal(t, "the reply's phase", w.Delegation.Status.Phase, v1alpha1.PhaseCompleted)
			assert.Equal(t, "IsReplied", w.Related.Job.Status.LatestQuestion().IsReplied(), test.wantReplied)
		})
	}
}

// journalReplyAttempt journals a first attempt to a task, whose deadline has passed.
func journalReplyAttempt(reply *world, taskID string) {
	reply.t.Helper()
	reply.SetJournal(record.Journal{Attempt: &record.Attempt{Number: 1, Body: digest, Deadline: start, Task: taskID}})
}
