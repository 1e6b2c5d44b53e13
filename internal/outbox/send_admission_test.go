// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAQueuedJob(t *testing.T) {
	tests := map[string]struct {
		given      func(*world)
		wantReason v1alpha1.Reason
	}{
		"reports the task limit at once": {
			given:      func(w *world) { w.Admission = QueuedForTask },
			wantReason: v1alpha1.ReasonQueued,
		},
		"reports an open breaker at once": {
			given:      func(w *world) { w.Admission = QueuedForBreaker },
			wantReason: v1alpha1.ReasonAgentFailing,
		},
		"doesn't report a short wait for a send": {
			given: func(w *world) { w.SetClock(record.ReportWaitAfter - time.Second) },
		},
		"reports a long wait for a send": {
			given:      func(w *world) { w.SetClock(record.ReportWaitAfter) },
			wantReason: v1alpha1.ReasonQueued,
		},
		"reports the outage that holds up the jobs ahead of it": {
			given: func(w *world) {
				w.SetClock(record.ReportWaitAfter)
				w.Queue.Limit = record.LimitOutage
			},
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Admission = QueuedForSend
			w.Queue.Since = start
			test.given(w)

			got := w.Decide()

			if !got.Wait.KeepsPlace {
				t.Errorf("the next step is %+v, want a Wait that keeps the job's place", got.Step)
			}
			assert.Equal(t, "the reason", got.Status.Reason(), test.wantReason)
		})
	}
}

func TestWhichWaitingJobKeepsItsAdmission(t *testing.T) {
	tests := map[string]struct {
		given          func(*world)
		wantKeepsPlace bool
	}{
		"an untried job at an agent that is down keeps it": {
			given:          func(w *world) { w.Respond(wire.ListTasks, wire.NotSent) },
			wantKeepsPlace: true,
		},
		"a refused message that backs off loses it": {
			given: func(w *world) { w.RecordAttempt(1, wire.NotSent) },
		},
		"a job that waits for an input loses it": {
			given: func(w *world) {
				w.FindNothing()
				w.Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec}
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			got := w.Decide()

			assert.Equal(t, "the next step", describeStep(got.Step), "Wait")
			assert.Equal(t, "KeepsPlace", got.Wait.KeepsPlace, test.wantKeepsPlace)
		})
	}
}

func TestAQueuedJobIsNotLookedUp(t *testing.T) {
	w := newWorld(t)
	w.Admission = QueuedForTask

	_, gate := NextWithGate(w.state())

	assert.Equal(t, "the gate that stops the job", gate, "TurnToLookUp")
}

func TestNoTaskIsStartedAtASuspendedAgent(t *testing.T) {
	w := newWorld(t)
	w.UseGeneratedMessageID()
	w.Agent.Suspended = true

	w.Expect(testCase{
		wantPhase:  v1alpha1.PhasePending,
		wantReason: v1alpha1.ReasonSuspended,
	})
}

func TestSuspensionHoldsEveryAttemptAndNoLookup(t *testing.T) {
	suspensions := map[string]func(*world){
		"a suspended job":   func(w *world) { w.Suspend() },
		"a suspended agent": func(w *world) { w.Agent.Suspended = true },
	}

	for name, suspend := range suspensions {
		t.Run(name, func(t *testing.T) {
			runCases(t, map[string]testCase{
				"holds another attempt back": {
					given: func(w *world) {
						w.RecordAttempt(1, wire.NotSent)
						w.SetClock(time.Hour)
						suspend(w)
					},
					wantPhase:  v1alpha1.PhasePending,
					wantReason: v1alpha1.ReasonSuspended,
				},
				"gets a lookup instead of a replay": {
					given: func(w *world) {
						w.EnableDeduplication()
						w.RecordAttempt(1, wire.Ambiguous)
						w.SetClock(time.Hour)
						suspend(w)
					},
					wantCall: wire.ListTasks,
				},
				"holds the replay back if the lookup finds nothing": {
					given: func(w *world) {
						w.EnableDeduplication()
						w.RecordAttempt(1, wire.Ambiguous)
						w.SetClock(time.Hour)
						w.FindNothing()
						suspend(w)
					},
					wantPhase:  v1alpha1.PhaseSending,
					wantReason: v1alpha1.ReasonSuspended,
				},
				"holds a resend back": {
					given: func(w *world) {
						w.StayUnknownFor(0)
						w.Resolve(v1alpha1.ResolutionResend)
						w.FindNothing()
						suspend(w)
					},
					wantPhase:  v1alpha1.PhaseSending,
					wantReason: v1alpha1.ReasonSuspended,
				},
			})
		})
	}
}

func TestResendWaitsForAdmission(t *testing.T) {
	w := newWorld(t)
	w.StayUnknownFor(0)
	w.Resolve(v1alpha1.ResolutionResend)
	w.FindNothing()

	w.Admission = QueuedForTask

	w.Expect(testCase{
		wantPhase:  v1alpha1.PhaseSending,
		wantReason: v1alpha1.ReasonQueued,
	})
}

// Two such jobs would hand one admission back and forth forever, and each round would cost calls and writes.
func TestJobThatWaitsForItsContextAtTheAgentIsNotQueued(t *testing.T) {
	w := newWorld(t)
	w.Delegation.Spec.ContextID = "c-books"
	w.FindNothing()
	findTaskInContext(w, "t-9")
	w.Settle()

	w.Admission = QueuedForTask

	w.Expect(testCase{
		wantPhase:  v1alpha1.PhasePending,
		wantReason: v1alpha1.ReasonWaitingForContext,
	})
}

func TestAJobWithoutAdmission(t *testing.T) {
	runCases(t, map[string]testCase{
		"reports the unfinished job that it refines instead of the queue": {
			given: func(w *world) {
				queueJob(w)
				w.Refine(w.JobWithTask(v1alpha1.TaskStateWorking))
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForDelegation,
		},
		"reports the job that holds its context instead of the queue": {
			given: func(w *world) {
				queueJob(w)
				w.Related.InContext = []*v1alpha1.Delegation{w.JobWithTask(v1alpha1.TaskStateWorking)}
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForContext,
		},
		"reports a missing input instead of the queue": {
			given: func(w *world) {
				queueJobWithInput(w)
				w.RemoveInput()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonWaitingForObjects,
		},
		"reads its inputs before it reports the queue": {
			given: func(w *world) {
				queueJobWithInput(w)
				w.Body = Body{NotBuilt: true}
			},
			wantStep: BuildMessage{},
		},
		"doesn't read its inputs again while it is queued": {
			given: func(w *world) {
				queueJobWithInput(w)
				w.Settle()
				w.Body = Body{NotBuilt: true}
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonQueued,
		},
		"reports the error of the ping that keeps the breaker open": {
			given: func(w *world) {
				w.Admission = QueuedForBreaker
				w.AddCall(wire.Ping, agentError("no database"))
				w.Result.HTTPStatus = http.StatusInternalServerError
			},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonAgentFailing,
			wantMessage: []string{"no database"},
		},
	})
}

// queueJob makes a job that needs no lookup wait for maxActiveTasks.
func queueJob(w *world) {
	w.UseGeneratedMessageID()
	w.Admission = QueuedForTask
}

func queueJobWithInput(w *world) {
	queueJob(w)
	w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}
}
