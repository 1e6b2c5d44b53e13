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

func TestMessageIsBuiltOnlyWhenNothingElseHoldsItBack(t *testing.T) {
	unusable := withGeneratedID()
	unusable.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	for name, c := range map[string]struct {
		world   *world
		isBuilt bool
	}{
		"a message that can be sent": {withGeneratedID(), true},
		"a suspended message": {
			withGeneratedID().withSpec(func(s *v1alpha1.DelegationSpec) { s.Suspend = true }), false,
		},
		"a canceled message":                   {withGeneratedID().withCancel(), false},
		"a message to an unusable agent":       {unusable, false},
		"a message before its lookup":          {oldWorld(), false},
		"a message during its backoff":         {withGeneratedID().sendNext(wire.NotSent).advance(), false},
		"a message after its backoff":          {withGeneratedID().sendNext(wire.NotSent).advance().at(time.Minute), true},
		"a message whose task has been found":  {oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start), true},
		"a message whose task is being polled": {oldWorld().bound(v1alpha1.TaskStateWorking), false},
	} {
		t.Run(name, func(t *testing.T) {
			c.world.Body = Body{NotBuilt: true}
			step, _, _ := takeSteps(t, c.world.state())
			if _, isBuilt := step.(BuildMessage); isBuilt != c.isBuilt {
				t.Errorf("the next step is %T; want BuildMessage: %t", step, c.isBuilt)
			}
		})
	}
}

func TestReleasedMessageIsRebuiltAfterAllGates(t *testing.T) {
	released := func(w *world) *world {
		w.Body.Released = true
		return w
	}
	endsAtDeadline := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if build, _ := step.(BuildMessage); !build.Until.Equal(start.Add(time.Hour)) {
			t.Errorf("Until is %s, want the delivery deadline", build.Until)
		}
	}
	unpinged := withGeneratedID().lookup(v1alpha1.LookupNone)
	unpinged.Calls = nil

	runRows(t,
		row{
			name:  "BuildMessage replaces the SendMessage call",
			world: released(expiring(withGeneratedID(), time.Hour)),
			want:  BuildMessage{},
			check: endsAtDeadline,
		},
		calling("the last gate still comes first", released(unpinged), wire.Ping),
	)
}

func TestLongWaitForASlotIsReportedOnce(t *testing.T) {
	queued := func(wait time.Duration) *world {
		w := withGeneratedID().at(wait)
		w.QueuedSince = start
		return w
	}
	runRows(t,
		row{name: "a short wait causes no write", world: queued(time.Second), want: Call{Operation: wire.SendMessage}},
		row{name: "a long wait has a condition", world: queued(time.Minute), want: Call{Operation: wire.SendMessage}, writes: 1,
			phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonAgentBusy, message: "waiting for capacity"},
	)
}

func TestResultsThatCannotBeStored(t *testing.T) {
	unstored := func(w *world, cause string) *world {
		w.Result.StoreError = cause
		return w
	}
	completed := func(w *world) *world { return w.polled(taskIn(v1alpha1.TaskStateCompleted)) }
	working := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking) }
	waiting := func() *world { return unstored(completed(working()), "the webhook is down").advance() }
	overdue := waiting().withSpec(func(s *v1alpha1.DelegationSpec) { s.ActiveDeadlineSeconds = new(int64(1)) }).at(time.Hour)
	overdue.Delegation.Status.Delivery.Cancellation = v1alpha1.CancellationRefused
	completed(overdue).at(2 * time.Hour).NextPoll = start.Add(3 * time.Hour)
	const phase, reason = v1alpha1.PhaseWorking, v1alpha1.ReasonResultsNotStored
	runRows(t,
		resting("the job doesn't finish without its results",
			unstored(completed(working()), "the webhook is down"), phase, reason, names("the webhook is down")),
		row{
			name:    "another wording of the error is no write",
			world:   unstored(completed(waiting()), "port 4711"),
			want:    Wait{},
			phase:   phase,
			reason:  reason,
			message: "webhook",
		},
		resting("a completed task doesn't fail at its deadline", unstored(completed(overdue), "the webhook is down"), phase, reason),
		resting("a later poll completes the job", completed(waiting()), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
	)
}

func TestResponseBeyondTheBudgetKeepsItsTask(t *testing.T) {
	for name, c := range map[string]struct {
		isReply bool
		state   v1alpha1.TaskState
	}{
		"a job's task is polled again":                 {false, v1alpha1.TaskStateSubmitted},
		"the response to a reply keeps the task's end": {true, v1alpha1.TaskStateCompleted},
	} {
		t.Run(name, func(t *testing.T) {
			r := CallResult{Result: wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted)}}
			r.Task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: make([]byte, 1<<20)}}}}
			r.DropContent(c.isReply)
			if r.Task.ID == "" || r.Task.State != c.state || !r.ContentLost || r.Size() > 4096 {
				t.Errorf("%+v with %d bytes; marked as lost: %t", r.Task, r.Size(), r.ContentLost)
			}
		})
	}
}
