// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestInputWithoutARecordedDigestIsNotRead(t *testing.T) {
	for name, given := range map[string]func(*testing.T, *v1alpha1.Delegation){
		"the job has run, but has no journal": func(_ *testing.T, d *v1alpha1.Delegation) {
			d.Status.Phase = v1alpha1.PhaseCompleted
		},
		"the task belongs to an earlier Delegation": func(t *testing.T, d *v1alpha1.Delegation) {
			recordInputDigest(t, d)
			d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Reason: string(v1alpha1.ReasonUncompared)}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			source := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "a", Key: "b"}}
			d := &v1alpha1.Delegation{}
			d.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: source}}
			given(t, d)

			_, err := new(visit).readSent(t.Context(), d, 0)

			if !errors.Is(err, errNoInputDigest) {
				t.Errorf("the error is %v, want %v", err, errNoInputDigest)
			}
		})
	}
}

func recordInputDigest(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()

	attempt := &record.Attempt{Number: 1, First: time.Now(), Deadline: time.Now(), Inputs: map[int]string{0: "sha256:1"}}
	if err := record.SetJournal(d, record.Journal{Attempt: attempt}); err != nil {
		t.Fatal(err)
	}

	if sentAttempt(d).Inputs == nil {
		t.Fatal("the journal has no digest")
	}
}

func TestJoinedResultsAreListedWithoutReadingThem(t *testing.T) {
	batch := &v1alpha1.ResultsReference{Delegations: []string{"a", "b", "c", "d"}, MaxFailed: 1}
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ResultsOf: batch}}}
	recordInputDigest(t, d)

	input := new(visit).listInputs(t.Context(), d)[0]
	_, err := input.read()

	const want = "joins the results of 4 jobs (a, b, c, …; 1 may fail), which their own pages show"
	if input.Name != "results.json" || err == nil || err.Error() != want {
		t.Errorf("got %s with the error %v, want results.json with %q", input.Name, err, want)
	}
}
