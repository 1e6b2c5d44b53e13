// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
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
			given: func(w *world) { w.at(ReportWaitAfter - time.Second) },
		},
		"reports a long wait for a send": {
			given:      func(w *world) { w.at(ReportWaitAfter) },
			wantReason: v1alpha1.ReasonAgentBusy,
		},
		"reports the outage that holds up the jobs ahead of it": {
			given:      func(w *world) { w.at(ReportWaitAfter).Unreachable = true },
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.Admission = QueuedForSend
			w.SendLimitSince = start
			test.given(w)

			step, status, _ := takeSteps(t, w.state())

			if wait, ok := step.(Wait); !ok || !wait.KeepsPlace {
				t.Errorf("the next step is %+v, want a Wait that keeps the job's place", step)
			}
			if status.Reason() != test.wantReason {
				t.Errorf("the reason is %q, want %q", status.Reason(), test.wantReason)
			}
		})
	}
}

func TestWhichWaitingJobKeepsItsAdmission(t *testing.T) {
	tests := map[string]struct {
		given func(*world)
		want  bool
	}{
		"an untried job at an agent that is down does": {
			given: func(w *world) { w.result(wire.ListTasks, wire.NotSent) },
			want:  true,
		},
		"a refused message that backs off doesn't": {
			given: func(w *world) { w.recorded(1, wire.NotSent) },
		},
		"a job that waits for an input doesn't": {
			given: func(w *world) { w.notFound().Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec} },
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			test.given(w)

			step, _, _ := takeSteps(t, w.state())

			if wait, ok := step.(Wait); !ok || wait.KeepsPlace != test.want {
				t.Errorf("the next step is %+v, want a Wait with KeepsPlace %t", step, test.want)
			}
		})
	}
}

func TestAQueuedJobIsNotLookedUp(t *testing.T) {
	w := newWorld()
	w.Admission = QueuedForTask

	_, gate := NextWithGate(w.state())

	if gate != "AdmissionBeforeLookup" {
		t.Errorf("the job stops at the gate %q, want AdmissionBeforeLookup", gate)
	}
}

func TestNoTaskIsStartedAtASuspendedAgent(t *testing.T) {
	w := withGeneratedID()
	w.Agent.Suspended = true
	resting("", w, v1alpha1.PhasePending, v1alpha1.ReasonSuspended).run(t)
}

func TestSuspensionHoldsEveryAttemptAndNoLookup(t *testing.T) {
	for who, suspend := range map[string]func(*world){
		"job":   func(w *world) { w.Delegation.Spec.Suspend = true },
		"agent": func(w *world) { w.Agent.Suspended = true },
	} {
		held := func(w *world) *world {
			suspend(w)
			return w
		}
		open := func() *world { return newWorld().deduplicating().recorded(1, wire.Ambiguous).at(time.Hour) }
		runRows(t,
			resting(who+": a reattempt",
				held(newWorld().recorded(1, wire.NotSent).at(time.Hour)),
				v1alpha1.PhasePending, v1alpha1.ReasonSuspended),
			calling(who+": a lookup replaces the replay", held(open()), wire.ListTasks),
			resting(who+": the replay waits if the lookup finds nothing",
				held(open().notFound()), v1alpha1.PhaseSending, v1alpha1.ReasonSuspended),
			resting(who+": a resend",
				held(unknownFor(0).resolved(v1alpha1.ResolutionResend, "").notFound()),
				v1alpha1.PhaseSending, v1alpha1.ReasonSuspended),
		)
	}
}

func TestResendWaitsForAdmission(t *testing.T) {
	w := unknownFor(0).resolved(v1alpha1.ResolutionResend, "").notFound()
	w.Admission = QueuedForTask
	resting("", w, v1alpha1.PhaseSending, v1alpha1.ReasonQueued).run(t)
}

// Two such jobs would hand one admission back and forth forever, and each round would cost calls and writes.
func TestJobThatWaitsForItsContextAtTheAgentIsNotQueued(t *testing.T) {
	w := newWorld()
	w.Delegation.Spec.ContextID = "c-books"
	w.notFound().add(CallKey{Operation: wire.ListContext}, wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{"t-9"}}).advance()
	w.Admission = QueuedForTask
	resting("", w, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext).run(t)
}
