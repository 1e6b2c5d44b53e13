// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAJobThatWaitsForItsStartIsInProgress(t *testing.T) {
	job := newJob(v1alpha1.PhasePending, v1alpha1.ReasonWaitingForStart)

	assert.Equal(t, "the label", Label(job), "WaitingForStart")
	assert.Equal(t, "the exit code", ExitCode(job), Timeout)
	assert.Contains(t, "the advice", NextStep(Prompt{}, job, nil).Advice, "starts by itself")
}

func TestDurationLeavesOutTheWaitForTheStart(t *testing.T) {
	tests := map[string]struct {
		firstAttempt *metav1.Time
		want         time.Duration
	}{
		"an unsent job counts from its start":           {want: 40 * time.Second},
		"a job that was sent earlier keeps its history": {firstAttempt: new(metav1.Unix(10, 0)), want: 100 * time.Second},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			job := &v1alpha1.Delegation{}
			job.CreationTimestamp = metav1.Unix(0, 0)
			job.Spec.NotBefore = new(metav1.Unix(60, 0))
			job.Status.Delivery.FirstAttemptTime = test.firstAttempt

			assert.Equal(t, "the duration", Duration(job, time.Unix(100, 0)), test.want)
		})
	}
}

func TestTheAdviceToRetryWarnsOfAClosedWindow(t *testing.T) {
	job := newJob(v1alpha1.PhaseUndelivered, v1alpha1.ReasonUndelivered)
	job.Spec.NotAfter = new(metav1.Unix(60, 0))
	job.Status.CompletionTime = new(metav1.Unix(60, 0))

	assert.Contains(t, "the advice", NextStep(Prompt{}, job, nil).Advice, "although spec.notAfter has passed")
}
