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

func TestOnlyAQuestionOfAJobWithBothTimesNamesItsWindow(t *testing.T) {
	start := new(metav1.Date(2027, 1, 9, 2, 0, 0, 0, time.UTC))
	end := new(metav1.Date(2027, 1, 9, 4, 0, 0, 0, time.UTC))

	job := &v1alpha1.Delegation{}
	job.Status.Phase = v1alpha1.PhaseInputRequired
	job.Status.State = v1alpha1.TaskStateInputRequired
	job.Status.Questions = []v1alpha1.Question{{Number: 1}}
	job.Spec.NotAfter = end
	assert.Same(t, "the note without notBefore", WindowNote(job, start.Time), "")

	job.Spec.NotBefore = start
	assert.Contains(t, "the note", WindowNote(job, start.Time), "window ends at 2027-01-09 04:00:00 UTC")

	later := end.In(time.FixedZone("CET", 3600))
	assert.Contains(t, "the later note", WindowNote(job, later), "closed at 2027-01-09 05:00:00 CET", "only be rejected")
}
