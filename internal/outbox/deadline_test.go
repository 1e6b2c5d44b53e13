// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// overdueJob has a task whose activeDeadlineSeconds passed while no manager ran. A manager starts after a day.
func overdueJob() *world {
	w := newWorld().bound(v1alpha1.TaskStateWorking).at(24 * time.Hour).restarted()
	w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
	return w
}

// contacted adds a request to cancel and a poll, a time after the start of the process, and makes the writes.
func (w *world) contacted(after time.Duration, cancel wire.Outcome, poll wire.Exchange) *world {
	w.Now = w.Started.Add(after)
	return w.add(CallKey{CancelTask, "t-5a"}, wire.Exchange{Outcome: cancel}).add(CallKey{GetTask, "t-5a"}, poll).advance()
}

func TestADeadlineAloneEndsNoTask(t *testing.T) {
	const working = v1alpha1.PhaseWorking
	shows := func(state v1alpha1.TaskState) wire.Exchange {
		return wire.Exchange{Outcome: wire.Accepted, Task: taskIn(state)}
	}
	works, down := shows(v1alpha1.TaskStateWorking), wire.Exchange{Outcome: wire.NotSent}
	asked := func() *world { return overdueJob().contacted(0, wire.Accepted, works) }
	unreachable := func() *world {
		return overdueJob().contacted(0, wire.NotSent, down).contacted(deadlineGrace, wire.NotSent, down)
	}
	unready := overdueJob()
	unready.Agent.Problem = &Problem{Reason: v1alpha1.ReasonAgentUnreachable, Message: "no card"}
	runRows(t,
		calling("the agent is called before the task counts as overdue", overdueJob(), CancelTask),
		resting("a task that has completed meanwhile is Completed", overdueJob().contacted(0, wire.Refused, shows(v1alpha1.TaskStateCompleted)), v1alpha1.PhaseCompleted,
			v1alpha1.ReasonCompleted),
		resting("the grace period starts with the first call", asked(), working, v1alpha1.ReasonCanceling, waits(24*time.Hour+deadlineGrace)),
		resting("a poll from within the grace period doesn't fail the job", asked().at(25*time.Hour), working, v1alpha1.ReasonCanceling),
		resting("a task that still works after the grace period fails", asked().contacted(deadlineGrace, wire.Accepted, works), v1alpha1.PhaseFailed,
			v1alpha1.ReasonDeadlineExceeded),
		resting("a task at an unreachable agent is Stalled and not Failed", unreachable(), working, v1alpha1.ReasonOverdue, stalled(true)),
		resting("a task at an agent that isn't ready is Stalled and not Failed", unready, working, v1alpha1.ReasonOverdue, stalled(true)),
		resting("a restart doesn't clear Stalled", unreachable().restarted().contacted(0, wire.NotSent, down), working, v1alpha1.ReasonOverdue),
		resting("another kind of failure doesn't clear Stalled", unreachable().contacted(time.Hour, wire.Ambiguous, down), working, v1alpha1.ReasonOverdue),
		resting("a poll that reaches the agent clears Stalled", unreachable().contacted(time.Hour, wire.Accepted, works), working, v1alpha1.ReasonCanceling),
		resting("an overdue task completes when its agent is back", unreachable().contacted(time.Hour, wire.Refused, shows(v1alpha1.TaskStateCompleted)),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
	)
}

func TestDeletionWaitsFromWhenThisProcessSawIt(t *testing.T) {
	deleted := func(after time.Duration) *world {
		w := newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(24 * time.Hour).restarted()
		w.DeletionSeen, w.Now = w.Now, w.Now.Add(after)
		return w
	}
	runRows(t,
		calling("a task is canceled although the deletion is a day old", deleted(0), CancelTask),
		row{name: "the Delegation is released five minutes later", world: deleted(deletionTimeout), want: Release{}, phase: v1alpha1.PhaseWorking, reason: v1alpha1.ReasonWorking},
	)
}
