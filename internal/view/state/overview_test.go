// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestUrgencyPutsUsersFirstAndFailuresBeforeSuccesses(t *testing.T) {
	for _, c := range []struct {
		phase  v1alpha1.Phase
		reason v1alpha1.Reason
		want   int
		// isRoutine is true if a reply in this state has no row of its own.
		isRoutine bool
	}{
		{v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, 0, false},
		{v1alpha1.PhasePending, v1alpha1.ReasonAuthenticationFailed, 0, false},
		{v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed, 1, false},
		{v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceledByAgent, 1, false},
		{v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceledByDeletion, 1, false},
		{v1alpha1.PhaseCompleted, v1alpha1.ReasonResultMissing, 1, false},
		{v1alpha1.PhaseSending, v1alpha1.ReasonRecovering, 2, true},
		{v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled, 3, true},
		{v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, 3, true},
		{v1alpha1.PhaseCompleted, v1alpha1.ReasonOtherTaskStarted, 3, false},
	} {
		d := &v1alpha1.Delegation{}
		d.Spec.Continues, d.Status.Phase = &v1alpha1.QuestionReference{Name: "job"}, c.phase
		d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(c.reason)}}
		if got, isRoutine := Urgency(d), IsRoutineReply(d); got != c.want || isRoutine != c.isRoutine {
			t.Errorf("%s has the urgency %d and is routine: %t; want %d and %t", c.reason, got, isRoutine, c.want, c.isRoutine)
		}
	}
}

func TestAgentIsReadyOnlyIfItTakesWork(t *testing.T) {
	for want, c := range map[string]struct {
		falseCondition string
		isSuspended    bool
	}{
		"Ready":        {},
		"Suspended":    {isSuspended: true},
		"NotReady":     {falseCondition: v1alpha1.ConditionReady},
		"Unreachable":  {falseCondition: v1alpha1.ConditionReachable, isSuspended: true},
		"Unauthorized": {falseCondition: v1alpha1.ConditionAuthenticated},
	} {
		ra := &v1alpha1.RemoteAgent{}
		ra.Spec.Suspend = c.isSuspended
		ra.Status.Conditions = []metav1.Condition{{Type: c.falseCondition, Status: metav1.ConditionFalse}}
		if got := AgentHealth(ra); got.Label != want || got.Healthy != (want == "Ready") {
			t.Errorf("the health is %+v, want %s", got, want)
		}
	}
}
