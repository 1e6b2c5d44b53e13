// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestWorkOf(t *testing.T) {
	failsTask := func(d *v1alpha1.Delegation) {
		d.Status.TaskID = "t-1"
		d.Status.State = v1alpha1.TaskStateFailed
		d.Status.Delivery.State = v1alpha1.DeliveryAccepted
	}
	callsNothing := func(d *v1alpha1.Delegation) {
		failsTask(d)
		d.Status.Verdict.Outcome = v1alpha1.VerdictNoCall
	}
	retries := func(d *v1alpha1.Delegation, retry Retry) {
		retry.Number = 1
		d.Status.Delivery.Retry = 1
		assert.Same(t, "error", SetJournal(d, Journal{Retry: retry}), nil)
	}

	tests := map[string]struct {
		given func(*v1alpha1.Delegation)
		want  Work
	}{
		"a job that never had a task has done none": {given: func(*v1alpha1.Delegation) {}, want: WorkNone},
		"nor has a task that proves no call":        {given: callsNothing, want: WorkNone},
		"nor has a completed task that has only read": {
			given: func(d *v1alpha1.Delegation) {
				failsTask(d)
				d.Status.Verdict = v1alpha1.Verdict{Outcome: v1alpha1.VerdictExpectationNotMet, NoWork: true}
			},
			want: WorkNone,
		},
		"nor has a job whose earlier tasks have done none": {
			given: func(d *v1alpha1.Delegation) { retries(d, Retry{EarlierTasks: 1, NoWork: true}) },
			want:  WorkNone,
		},
		"a task without a proof may have done a part": {given: failsTask, want: WorkPossible},
		"so may an earlier task": {
			given: func(d *v1alpha1.Delegation) { retries(d, Retry{EarlierTasks: 1}) },
			want:  WorkPossible,
		},
		"so may a duplicate": {
			given: func(d *v1alpha1.Delegation) {
				callsNothing(d)
				d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{State: v1alpha1.TaskStateFailed}}
			},
			want: WorkPossible,
		},
		"so may a task whose proof is from an earlier format": {
			given: func(d *v1alpha1.Delegation) {
				callsNothing(d)
				d.Status.Delivery.Internal.Format = 0
			},
			want: WorkPossible,
		},
		"a job that needs force is presumed to have done all": {
			given: func(d *v1alpha1.Delegation) { d.Status.RetryNeedsForce = true },
			want:  WorkDone,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{}
			d.Status.Phase = v1alpha1.PhaseFailed
			d.Status.Delivery.Internal.Format = StatusFormat
			tc.given(d)

			assert.Same(t, "the work", WorkOf(d), tc.want)
		})
	}
}
