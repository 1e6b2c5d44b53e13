// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// limited returns a schedule that stops after two failures, and that the manager has seen before its first run.
func limited(t *testing.T) *builder {
	t.Helper()

	b := hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Spec.ConsecutiveFailureLimit = new(int32(2)) })
	b.reconcile("2026-03-02T06:40Z")
	return b
}

// reconcile decides, and stores the status.
func (b *builder) reconcile(now string, runs ...*v1alpha1.Delegation) Plan {
	plan := b.decide(now, runs...)
	b.s.Status = plan.Status
	return plan
}

// endedRun returns the run of a full hour of the schedule's first day, which has ended for a reason.
func (b *builder) endedRun(hour int, reason v1alpha1.Reason) *v1alpha1.Delegation {
	phase := cmp.Or(map[v1alpha1.Reason]v1alpha1.Phase{
		v1alpha1.ReasonCompleted: v1alpha1.PhaseCompleted,
		v1alpha1.ReasonCanceled:  v1alpha1.PhaseCanceled,

		v1alpha1.ReasonResultMissing: v1alpha1.PhaseCompleted,
	}[reason], v1alpha1.PhaseFailed)

	run := b.run(fmt.Sprintf("2026-03-02T%02d:00Z", hour), phase)
	conditions.Writer{Conditions: &run.Status.Conditions}.Report(reason, "")
	if reason == v1alpha1.ReasonResultMissing {
		conditions.Writer{Conditions: &run.Status.Conditions}.Set(v1alpha1.ConditionSucceeded, "False", reason, "")
	}
	return run
}

func TestFailuresInARow(t *testing.T) {
	const (
		failed    = v1alpha1.ReasonFailed
		completed = v1alpha1.ReasonCompleted
	)

	cases := map[string]struct {
		ends []v1alpha1.Reason
		want int32
	}{
		"each failed run counts":                   {ends: []v1alpha1.Reason{failed, failed}, want: 2},
		"a success restarts the count":             {ends: []v1alpha1.Reason{failed, completed, failed}, want: 1},
		"a run without its result counts":          {ends: []v1alpha1.Reason{failed, v1alpha1.ReasonResultMissing}, want: 2},
		"a rejected approval doesn't count":        {ends: []v1alpha1.Reason{failed, v1alpha1.ReasonApprovalRejected}, want: 1},
		"a canceled run doesn't restart the count": {ends: []v1alpha1.Reason{failed, v1alpha1.ReasonCanceled, failed}, want: 2},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := limited(t)

			// Each run is deleted before the next one ends.
			for i, reason := range tc.ends {
				b.reconcile(fmt.Sprintf("2026-03-02T%02d:20Z", 7+i), b.endedRun(7+i, reason))
			}

			assert.Equal(t, "the failures", b.s.Status.ConsecutiveFailures, tc.want)
		})
	}
}

func TestRunThatFailsAgainAfterARetryCountsOnce(t *testing.T) {
	b := limited(t)
	run := b.endedRun(7, v1alpha1.ReasonFailed)
	b.reconcile("2026-03-02T07:20Z", run)

	run.Status.CompletionTime.Time = at(t, "2026-03-02T07:30Z")
	b.reconcile("2026-03-02T07:31Z", run)

	assert.Equal(t, "the failures", b.s.Status.ConsecutiveFailures, 1)
}

func TestScheduleAtItsFailureLimit(t *testing.T) {
	stopped := func(t *testing.T) (*builder, []*v1alpha1.Delegation) {
		b := limited(t)
		runs := []*v1alpha1.Delegation{b.endedRun(7, v1alpha1.ReasonFailed), b.endedRun(8, v1alpha1.ReasonFailed)}

		assert.Equal(t, "the run to mark", b.reconcile("2026-03-02T08:20Z", runs...).StoppedBy, runs[1].Name)
		return b, runs
	}

	t.Run("misses the runs that are due", func(t *testing.T) {
		b, runs := stopped(t)

		plan := b.reconcile("2026-03-02T10:00Z", runs...)

		assert.Equal(t, "the new run", plan.Create, nil)
		assert.Equal(t, "the run to mark", plan.StoppedBy, "")
		assert.Equal(t, "the missed times", len(plan.Status.MissedTimes), 2)
		assert.Equal(t, "the reason", v1alpha1.ReadyReason(plan.Status.Conditions), v1alpha1.ReasonFailureLimitReached)
	})

	resumptions := map[string]func(*builder, []*v1alpha1.Delegation){
		"continues after a change of its spec": func(b *builder, _ []*v1alpha1.Delegation) { b.s.Generation++ },
		"continues if a failed run is marked as done": func(b *builder, runs []*v1alpha1.Delegation) {
			runs[0] = b.endedRun(7, v1alpha1.ReasonCompleted)
		},
	}
	for name, resume := range resumptions {
		t.Run(name, func(t *testing.T) {
			b, runs := stopped(t)
			b.reconcile("2026-03-02T09:00Z", runs...)

			resume(b, runs)

			assert.Equal(t, "the run for the missed time", b.reconcile("2026-03-02T09:30Z", runs...).Create, nil)
			if b.reconcile("2026-03-02T10:00Z", runs...).Create == nil {
				t.Errorf("the next run doesn't start: %+v", b.s.Status)
			}
		})
	}
}

func TestStoredNameAndMessageIDOfARerun(t *testing.T) {
	b := hourly(t)
	failed := b.endedRun(7, v1alpha1.ReasonFailed)

	rerun, err := NewRerun(b.s, failed)
	if err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the name", rerun.Name, failed.Name+"-rerun")
	assert.Stored(t, "the messageId", rerun.Spec.MessageID, failed.Spec.MessageID+"-rerun")
	assert.Equal(t, "the time", rerun.Annotations[v1alpha1.ScheduledTimeAnnotation], "2026-03-02T07:00:00Z")
}
