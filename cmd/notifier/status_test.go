// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// setStatus writes a status in the manager's place. It creates the Delegation if necessary.
func setStatus(t *testing.T, s *harness.Space, name string, status v1alpha1.DelegationStatus) {
	t.Helper()
	must(t, client.IgnoreAlreadyExists(s.Client.Create(t.Context(), s.Delegation(name).Build())))

	must(t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d := s.Get(name)
		d.Status = status
		return s.Client.Status().Update(t.Context(), d)
	}))
}

// awaitRecord waits until a Delegation records that an event was sent to a number of recipients.
func awaitRecord(s *harness.Space, name, key string, recipients int) {
	s.Await(name, "to record "+key, func(d *v1alpha1.Delegation) bool {
		return strings.Count(d.Annotations[v1alpha1.NotifiedAnnotation], key) == recipients
	})
}

// asking returns the status of a job that has just asked these questions.
func asking(questions ...string) v1alpha1.DelegationStatus {
	return askingSince(time.Now(), questions...)
}

func askingSince(at time.Time, questions ...string) v1alpha1.DelegationStatus {
	status := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseInputRequired, State: v1alpha1.TaskStateInputRequired, TaskID: "t-1"}
	for i, text := range questions {
		status.Questions = append(status.Questions, v1alpha1.Question{Number: int32(i + 1), Time: metav1.NewTime(at), Preview: text})
	}
	return status
}

// reporting returns a status whose conditions report a reason.
func reporting(phase v1alpha1.Phase, reason v1alpha1.Reason) v1alpha1.DelegationStatus {
	status := v1alpha1.DelegationStatus{Phase: phase}
	conditions.Writer{Conditions: &status.Conditions, Now: time.Now()}.Report(reason, "the details")
	return status
}

// finished returns the status of a job that has just ended.
func finished(phase v1alpha1.Phase, reason v1alpha1.Reason) v1alpha1.DelegationStatus {
	status := reporting(phase, reason)
	status.CompletionTime = new(metav1.Now())
	return status
}

func failed() v1alpha1.DelegationStatus {
	return finished(v1alpha1.PhaseFailed, v1alpha1.ReasonFailed)
}

func completed(result string) v1alpha1.DelegationStatus {
	status := finished(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
	status.Result = v1alpha1.Result{Artifact: "report.txt", Preview: result}
	status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "report.txt", Size: int64(len(result)), Text: result}}
	return status
}

// backdated moves the completion time of a status into the past.
func backdated(status v1alpha1.DelegationStatus, age time.Duration) v1alpha1.DelegationStatus {
	status.CompletionTime = new(metav1.NewTime(time.Now().Add(-age)))
	return status
}
