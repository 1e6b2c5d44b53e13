// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSucceeded(t *testing.T) {
	tests := map[string]struct {
		given func(w *world)
		want  metav1.ConditionStatus
	}{
		"is Unknown in phase Pending": {
			given: func(w *world) { w.RecordAttempt(1, wire.Unauthorized) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase Sending": {
			given: func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase Submitted": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateSubmitted) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase Working": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase InputRequired": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateInputRequired) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase AuthRequired": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateAuthRequired) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown in phase Unknown": {
			given: func(w *world) { w.StayUnknownFor(0) },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown between two tasks": {
			given: func(w *world) { w.FailWithRetriesLeft() },
			want:  metav1.ConditionUnknown,
		},
		"is Unknown again after a user's retry": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
				w.Settle()
			},
			want: metav1.ConditionUnknown,
		},
		"is True in phase Completed": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateCompleted) },
			want:  metav1.ConditionTrue,
		},
		"is False in phase Canceled": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateCanceled) },
			want:  metav1.ConditionFalse,
		},
		"is False in phase Failed": {
			given: func(w *world) { w.BindTask(v1alpha1.TaskStateFailed) },
			want:  metav1.ConditionFalse,
		},
		"is False in phase Rejected": {
			given: func(w *world) { w.RecordAttempt(1, wire.Refused) },
			want:  metav1.ConditionFalse,
		},
		"is False in phase Undelivered": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Delegation.Spec.NotAfter = stampTime(start.Add(-time.Hour))
				w.WriteOnce()
			},
			want: metav1.ConditionFalse,
		},
		"is False after spec.cancel, although Ready is True": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Cancel()
				w.Settle()
			},
			want: metav1.ConditionFalse,
		},
		"is False for an abandoned message": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionAbandon)
				w.Settle()
			},
			want: metav1.ConditionFalse,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)

			test.given(w)

			status := &w.Delegation.Status
			succeeded := requireCondition(t, status, v1alpha1.ConditionSucceeded)
			assert.Equal(t, "Succeeded", succeeded.Status, test.want)
			assert.Equal(t, "the reason of Succeeded", succeeded.Reason, string(status.Reason()))
		})
	}
}

// kubectl wait ignores the conditions of an earlier generation.
func TestConditionsFollowAnEditOfAFinishedDelegation(t *testing.T) {
	for _, state := range []v1alpha1.TaskState{v1alpha1.TaskStateCompleted, v1alpha1.TaskStateFailed} {
		t.Run(string(state), func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(state)
			w.SetClock(time.Hour)

			want := roundTrip(t, w.Delegation.Status)
			want.ObservedGeneration = 2
			for i := range want.Conditions {
				want.Conditions[i].ObservedGeneration = 2
			}

			w.Delegation.Generation = 2
			got := w.Decide()

			assert.Equal(t, "the number of writes", len(got.Updates), 1)
			if diff := cmp.Diff(want, got.Status); diff != "" {
				t.Errorf("unexpected status (-want +got):\n%s", diff)
			}
		})
	}
}

func TestConditionMentionsTextsBesideTheMainResult(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateCompleted)
	w.Delegation.Status.Result = v1alpha1.Result{Artifact: "york.txt", HasOtherTexts: true}

	ReportStoredResults(w.Delegation, Update{})

	w.ExpectReason(v1alpha1.ReasonCompleted, "several texts")
}
