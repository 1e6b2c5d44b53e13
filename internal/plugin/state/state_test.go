// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestExitCodeAndSuggestedCommand(t *testing.T) {
	resend := &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
	elsewhere := func(d *v1alpha1.Delegation) { d.Namespace = "other" }
	for _, c := range []struct {
		name  string
		phase v1alpha1.Phase
		with  func(*v1alpha1.Delegation)
		code  Code
		next  string
	}{
		{"new", "", nil, Timeout, ""},
		{"sending", v1alpha1.PhaseSending, nil, Timeout, ""},
		{"completed", v1alpha1.PhaseCompleted, nil, Done, ""},
		{"completed with results", v1alpha1.PhaseCompleted, func(d *v1alpha1.Delegation) { d.Status.Artifacts = make([]v1alpha1.ArtifactStatus, 1) }, Done, "k artifacts x"},
		{"failed", v1alpha1.PhaseFailed, nil, Unsuccessful, ""},
		{"canceled", v1alpha1.PhaseCanceled, nil, Unsuccessful, ""},
		{"rejected", v1alpha1.PhaseRejected, nil, Unsuccessful, ""},
		{"asks", v1alpha1.PhaseInputRequired, func(d *v1alpha1.Delegation) { d.Status.Interruptions = 1 }, Waiting, "k reply x TEXT --question 1"},
		{"asks for credentials", v1alpha1.PhaseAuthRequired, func(d *v1alpha1.Delegation) { d.Status.Interruptions = 1 }, Waiting, "k reply x --from-secret SECRET/KEY --question 1"},
		{"answered", v1alpha1.PhaseInputRequired, func(d *v1alpha1.Delegation) {
			d.Status.Interruptions, d.Status.AnsweredBy = 1, &v1alpha1.Claim{Interruption: 1}
		}, Timeout, ""},
		{"asks again", v1alpha1.PhaseInputRequired, func(d *v1alpha1.Delegation) {
			d.Status.Interruptions, d.Status.AnsweredBy = 2, &v1alpha1.Claim{Interruption: 1}
		}, Waiting, "k reply x TEXT --question 2"},
		{"asks, and is to be canceled", v1alpha1.PhaseInputRequired, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }, Timeout, ""},
		{"unknown", v1alpha1.PhaseUnknown, nil, Unknown, "k resolve x --as adopt|resend|abandon"},
		{"unknown, decided just now", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) { d.Spec.Resolution, d.Generation = resend, 2 }, Timeout, ""},
		{"unknown, decision refused", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) {
			d.Spec.Resolution, d.Generation, d.Status.ObservedGeneration = resend, 2, 2
		}, Unknown, "k resolve x --as adopt|resend|abandon"},
		{"unknown, decided before", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) {
			d.Spec.Resolution, d.Generation, d.Status.Resolution = resend, 2, &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 2}
		}, Unknown, "k resolve x --as adopt|resend|abandon"},
		{"abandoned", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) {
			d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionFinished, Status: metav1.ConditionTrue}}
		}, Unknown, ""},
		{"asks in another namespace", v1alpha1.PhaseInputRequired, elsewhere, Waiting, "k reply -n other x TEXT"},
		{"asks for credentials in another namespace", v1alpha1.PhaseAuthRequired, elsewhere, Waiting, "k reply -n other x --from-secret SECRET/KEY"},
		{"unknown in another namespace", v1alpha1.PhaseUnknown, elsewhere, Unknown, "k resolve -n other x --as adopt|resend|abandon"},
		{"completed with results in another namespace", v1alpha1.PhaseCompleted, func(d *v1alpha1.Delegation) {
			d.Namespace, d.Status.Artifacts = "other", make([]v1alpha1.ArtifactStatus, 1)
		}, Done, "k artifacts -n other x"},
	} {
		d := &v1alpha1.Delegation{}
		d.Namespace, d.Name, d.Status.Phase = "books", "x", c.phase
		if c.with != nil {
			c.with(d)
		}
		if code := ExitCode(d); code != c.code {
			t.Errorf("%s: code %d, want %d", c.name, code, c.code)
		}
		if next := SuggestCommand(Prompt{Called: "k", Namespace: "books"}, d); next != c.next {
			t.Errorf("%s: next is %q, want %q", c.name, next, c.next)
		}
	}
}

func TestWorst(t *testing.T) {
	for _, c := range []struct {
		codes []Code
		want  Code
	}{
		{nil, Done}, {[]Code{Done, Waiting}, Waiting}, {[]Code{Waiting, Unknown}, Unknown}, {[]Code{Unknown, Unsuccessful}, Unsuccessful},
		{[]Code{Timeout, Waiting}, Waiting}, {[]Code{Unsuccessful, Error}, Error},
	} {
		if got := Worst(c.codes...); got != c.want {
			t.Errorf("of %v the worst is %d, want %d", c.codes, got, c.want)
		}
	}
}
