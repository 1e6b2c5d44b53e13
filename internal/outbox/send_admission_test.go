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

func TestWhatCountsAsARunningTask(t *testing.T) {
	released := newWorld().bound(v1alpha1.TaskStateWorking).deleted(time.Minute)
	released.Delegation.Finalizers = []string{"example.com/audit"}
	unknown := newWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Minute).advance()
	invalidAgent := newWorld().bound(v1alpha1.TaskStateWorking)
	invalidAgent.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec, WaitsFor: v1alpha1.WaitsForAgent}
	invalidInput := newWorld().notFound()
	invalidInput.Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec}
	for name, c := range map[string]struct {
		world    *world
		isActive bool
	}{
		"an unsent message":                      {world: newWorld()},
		"an attempt without an outcome":          {world: newWorld().journalled(1), isActive: true},
		"an attempt that didn't reach the agent": {world: newWorld().recorded(1, wire.NotSent)},
		"an Unknown message":                     {world: unknown},
		"a resend that isn't admitted yet":       {world: unknownFor(0).resolved(v1alpha1.ResolutionResend, "").advance()},
		"a task whose RemoteAgent is invalid":    {world: invalidAgent.advance(), isActive: true},
		"an attempt of a job that was Stalled":   {world: invalidInput.advance().journalled(1), isActive: true},
		"a working task":                         {world: newWorld().bound(v1alpha1.TaskStateWorking), isActive: true},
		"a task that waits for a reply":          {world: newWorld().bound(v1alpha1.TaskStateInputRequired)},
		"a completed task":                       {world: newWorld().bound(v1alpha1.TaskStateCompleted)},
		"a deleted job whose task isn't canceled": {
			world:    newWorld().bound(v1alpha1.TaskStateWorking).deleted(time.Minute),
			isActive: true,
		},
		"a deleted job that another finalizer has": {world: released},
	} {
		if isActive := IsActive(record.Summarize(c.world.Delegation)); isActive != c.isActive {
			t.Errorf("%s: active is %t; want %t", name, isActive, c.isActive)
		}
	}
}

func TestWhichWaitingJobKeepsItsAdmission(t *testing.T) {
	unreachable := func() *v1alpha1.Delegation { return newWorld().recorded(1, wire.NotSent).advance().Delegation }
	suspended, refusedOften := unreachable(), newWorld()
	suspended.Spec.Suspend = true
	for attempt := range int32(5) {
		refusedOften.recorded(attempt+1, wire.NotSent)
	}
	if d := unreachable(); !KeepsAdmission(record.Summarize(d)) {
		t.Errorf("a job with the reason %q gives up its admission after one attempt", d.Status.Reason())
	}
	if KeepsAdmission(record.Summarize(suspended)) || KeepsAdmission(record.Summarize(refusedOften.Delegation)) {
		t.Error("a job keeps its admission although it is suspended, or the agent has refused it five times")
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
	w.Agent.MaxActiveTasks, w.Admission = 1, AdmissionQueued
	resting("", w, v1alpha1.PhaseSending, v1alpha1.ReasonQueued).run(t)
}

// Two such jobs would hand one admission back and forth forever, and each round would cost calls and writes.
func TestJobThatWaitsForItsContextAtTheAgentIsNotQueued(t *testing.T) {
	w := newWorld()
	w.Delegation.Spec.ContextID = "c-books"
	w.notFound().add(CallKey{Operation: wire.ListContext}, wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{"t-9"}}).advance()
	w.Agent.MaxActiveTasks, w.Admission = 1, AdmissionQueued
	resting("", w, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext).run(t)
}
