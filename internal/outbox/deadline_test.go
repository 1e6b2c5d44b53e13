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

// overdueJob has a task whose activeDeadlineSeconds passed while no manager ran. A manager starts after a day.
func overdueJob() *world {
	w := oldWorld().bound(v1alpha1.TaskStateWorking).at(24 * time.Hour).restarted()
	w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
	return w
}

// contacted adds a request to cancel and a poll, a time after the start of the process, and makes the writes.
func (w *world) contacted(after time.Duration, cancel wire.Outcome, poll wire.Result) *world {
	w.Now = w.Started.Add(after)
	return w.add(CallKey{wire.CancelTask, "t-5a"}, wire.Result{Outcome: cancel}).add(CallKey{wire.GetTask, "t-5a"}, poll).advance()
}

func TestADeadlineAloneEndsNoTask(t *testing.T) {
	const working = v1alpha1.PhaseWorking
	shows := func(state v1alpha1.TaskState) wire.Result {
		return wire.Result{Outcome: wire.Accepted, Task: taskIn(state)}
	}
	works, down := shows(v1alpha1.TaskStateWorking), wire.Result{Outcome: wire.NotSent}
	asked := func() *world { return overdueJob().contacted(0, wire.Accepted, works) }
	unreachable := func() *world {
		return overdueJob().contacted(0, wire.NotSent, down).contacted(deadlineGrace, wire.NotSent, down)
	}
	unready := overdueJob()
	unready.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Message: "no card"}
	runRows(t,
		calling("an overdue task is polled before it is canceled", overdueJob(), wire.GetTask),
		resting("a task that has completed meanwhile is Completed",
			overdueJob().contacted(0, wire.Refused, shows(v1alpha1.TaskStateCompleted)), v1alpha1.PhaseCompleted,
			v1alpha1.ReasonCompleted),
		resting("the grace period starts with the first call",
			asked(), working, v1alpha1.ReasonCanceling, waits(24*time.Hour+deadlineGrace)),
		resting("a poll from within the grace period doesn't fail the job",
			asked().at(25*time.Hour), working, v1alpha1.ReasonCanceling),
		resting("a task that still works after the grace period fails",
			asked().contacted(deadlineGrace, wire.Accepted, works), v1alpha1.PhaseFailed,
			v1alpha1.ReasonDeadlineExceeded),
		resting("a task at an unreachable agent is Stalled and not Failed",
			unreachable(), working, v1alpha1.ReasonOverdue, stalled(true)),
		resting("a task at an agent that isn't ready is Stalled and not Failed",
			unready, working, v1alpha1.ReasonOverdue, stalled(true)),
		resting("a restart doesn't clear Stalled",
			unreachable().restarted().contacted(0, wire.NotSent, down), working, v1alpha1.ReasonOverdue),
		resting("another kind of failure doesn't clear Stalled",
			unreachable().contacted(time.Hour, wire.Ambiguous, down), working, v1alpha1.ReasonOverdue),
		resting("a poll that reaches the agent clears Stalled",
			unreachable().contacted(time.Hour, wire.Accepted, works), working, v1alpha1.ReasonCanceling),
		resting("an overdue task completes when its agent is back",
			unreachable().contacted(time.Hour, wire.Refused, shows(v1alpha1.TaskStateCompleted)),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
	)
}

func TestDeletionWaitsFromWhenThisProcessSawIt(t *testing.T) {
	deleted := func(after time.Duration) *world {
		w := oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(24 * time.Hour).restarted()
		w.DeletionSeen, w.Now = w.Now, w.Now.Add(after)
		return w
	}
	runRows(t,
		calling("a task is canceled although the deletion is a day old", deleted(0), wire.CancelTask),
		row{
			name:   "the Delegation loses its finalizer five minutes later",
			world:  deleted(deletionTimeout),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonWorking,
		},
	)
}

func TestDeadlinesLimitAttempts(t *testing.T) {
	resent := expiring(unknownFor(time.Second), time.Minute).notFound().notFound()
	resent.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1}
	source := expiring(oldWorld().deduplicating().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous), time.Hour).at(time.Minute)
	source.Body.Digest = "sha256:other"
	queued := edited(expiring(withGeneratedID(), time.Hour), func(d *v1alpha1.Delegation) {
		d.Spec.NotAfter = &metav1.Time{Time: start.Add(time.Minute)}
	})
	forgotten := expiring(oldWorld().deduplicating().recorded(1, wire.Ambiguous), time.Hour).at(3 * time.Second)
	forgotten.Agent.Retention = 10 * time.Minute
	progress := oldWorld().deduplicating().recorded(1, wire.InProgress).at(time.Hour)
	progress.Agent.Retention = 10 * time.Minute
	begins := func(by time.Duration) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
			if s, ok := a.(Call); ok && !s.Until.Equal(start.Add(by)) {
				t.Errorf("the call may begin until start+%s, want start+%s", s.Until.Sub(start), by)
			}
		}
	}
	overdue := expiring(oldWorld().lookup(v1alpha1.LookupNone), time.Hour).recorded(1, wire.Ambiguous).at(time.Hour)
	overdue.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	runRows(t,
		row{
			name:    "the user's Resend is sent even after the deliveryDeadline",
			world:   resent,
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
			check:   sends(2),
		},
		row{
			name:   "an identical message isn't sent again after the deliveryDeadline",
			world:  expiring(oldWorld().deduplicating().recorded(1, wire.Ambiguous), 5*time.Second).at(10 * time.Second),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  waits(timeout),
		},
		row{
			name: "a lookup past the deliveryDeadline waits for its interval",
			world: expiring(oldWorld().recorded(1, wire.Ambiguous), 5*time.Second).at(6*time.Second).
				result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  waits(9 * time.Second),
		},
		row{
			name:   "a message whose source changed waits until the deliveryDeadline",
			world:  source,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonInputChanged,
			check:  waits(time.Hour),
		},
		row{
			name:  "a first attempt that waits for a slot has to begin before notAfter",
			world: queued,
			want:  Call{Operation: wire.SendMessage},
			check: begins(time.Minute),
		},
		row{
			name:   "an identical message that waits for a slot has to begin within the agent's retention",
			world:  forgotten,
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  begins(10*time.Minute - timeout),
		},
		row{
			name:   "InProgress isn't sent again after the agent's retention",
			world:  progress,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		resting("onUnknown Resend sends nothing after the deliveryDeadline",
			overdue, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
}

// Some agents keep showing the question until they have done the work that its reply approves.
func TestActiveDeadlineOfAnOpenQuestionFollowsItsReply(t *testing.T) {
	for outcome, runs := range map[wire.Outcome]bool{wire.Ambiguous: true, wire.NotSent: false} {
		reply := replyToJob(askingJob()).at(time.Hour).sendNext(outcome).advance()
		job := reply.Related.Job
		job.Spec.ActiveDeadlineSeconds = new(int64(60))

		var want time.Time
		if runs {
			want = start.Add(time.Hour + time.Minute).Truncate(time.Second)
		}

		related := Related{ClaimingReply: record.Summarize(reply.Delegation)}
		dec := jobDecision{newDecision(State{Now: start.Add(2 * time.Hour), Delegation: job, Related: related})}
		if got := dec.activeDeadline(); !got.Equal(want) {
			t.Errorf("after a reply that is %s, the deadline is %s, want %s", outcome, got, want)
		}
	}
}

func TestRetryOfARefinedJobDoesNotPauseTheDeadlineOfAnAttemptedRefinement(t *testing.T) {
	retried := jobIn(v1alpha1.TaskStateWorking)

	w := oldWorld().journalled(1).recorded(1, wire.Unauthorized)
	w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: retried.Name}}
	w.Delegation.Spec.DeliveryDeadline = metav1.Duration{Duration: time.Minute}
	w.Related.Refined = []*v1alpha1.Delegation{retried}

	if newDecision(w.state()).deliveryDeadline().IsZero() {
		t.Error("the delivery deadline is paused, although the refinement no longer waits for the job")
	}
}
