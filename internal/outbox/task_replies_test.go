// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Some agents show the result or the next question only in the response to the reply.
func TestJobWaitsForTheResponseToAReply(t *testing.T) {
	askAndGetClaimed := func(job *world) (reply *world) {
		job.AskQuestion()

		reply = job.Another()
		reply.ReplyTo(job)
		reply.EnableDeduplication()
		reply.Settle()
		job.Related.Replier = reply.Delegation

		return reply
	}
	// The outcome of the attempt isn't written yet.
	askAndBeginReply := func(job *world) {
		askAndGetClaimed(job).Send(wire.Accepted)
	}

	runCases(t, map[string]testCase{
		"the job doesn't finish during the reply's attempt, and polls again at its deadline": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites:    new(0),
			wantWaitUntil: timeout,
			wantPhase:     v1alpha1.PhaseInputRequired,
			wantReason:    v1alpha1.ReasonInputRequired,
		},
		"the job records no question during the reply's attempt": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.Poll(askingTask(nextQuestion))
				w.Result.Task.History = []string{"m-71", string(w.Related.Replier.UID)}
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 1, preview: firstQuestion}),
		},
		"the job records that the task works during the reply's attempt": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.Poll(taskIn(v1alpha1.TaskStateWorking))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"the job doesn't finish while this process has to write the response": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.SetClock(time.Minute)
				w.Related.ReplySending = true
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
		},
		"the job doesn't finish while a replay may bring the lost response": {
			given: func(w *world) {
				reply := askAndGetClaimed(w)
				attemptReplayableReply(reply, wire.Ambiguous)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
		},
		"the job finishes after the deadline of the reply's attempt": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.SetClock(timeout)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"further replays don't delay the end of the job": {
			given: func(w *world) {
				reply := askAndGetClaimed(w)
				attemptReplayableReply(reply, wire.Ambiguous)
				reply.SetClock(20 * time.Second)
				attemptReplayableReply(reply, wire.Ambiguous)

				w.SetClock(timeout)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"an attempt that didn't reach the agent doesn't shorten the wait for the next one": {
			given: func(w *world) {
				reply := askAndGetClaimed(w)
				attemptReplayableReply(reply, wire.NotSent)
				reply.SetClock(20 * time.Second)
				attemptReplayableReply(reply, wire.Ambiguous)

				w.SetClock(timeout)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
		},
		"the job finishes if the reply has only claimed the question": {
			given: func(w *world) {
				askAndGetClaimed(w)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"the job finishes if the reply didn't reach the agent": {
			given: func(w *world) {
				reply := askAndGetClaimed(w)
				attemptReplayableReply(reply, wire.NotSent)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"another text is the next question if the history shows the reply": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.SetClock(timeout)
				w.Poll(askingTask(nextQuestion))
				w.Result.Task.History = []string{"m-71", string(w.Related.Replier.UID)}
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
			check:      showsLatestQuestion(shownQuestion{number: 2, preview: nextQuestion}),
		},
		"the reply's attempt doesn't delay a request to cancel": {
			given: func(w *world) {
				askAndBeginReply(w)
				w.Cancel()
				w.Poll(askingTask(nextQuestion))
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
		},
	})
}

// An agent may forget a task when it ends, and return the result only in its response to the reply.
func TestTaskIsNotLostWhileTheResponseToAReplyMayCome(t *testing.T) {
	w := newWorld(t)
	w.AskQuestion()
	w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.Absent})
	w.SetClock(taskLostAfter)
	w.AddTaskCall(wire.GetTask, defaultTaskID, wire.Result{Outcome: wire.Absent})

	w.Related.ReplySending = true
	w.Settle()

	if phase := w.Delegation.Status.Phase; phase.Finished() {
		t.Errorf("the job is %s while its reply is being sent, want it unfinished", phase)
	}

	w.Related.ReplySending = false
	w.Settle()

	assert.Equal(t, "the phase after the reply", w.Delegation.Status.Phase, v1alpha1.PhaseFailed)
}
