// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestRejectionThatCancelsTheTaskIsNotReportedAsAccepted(t *testing.T) {
	job := &v1alpha1.Delegation{Status: asking("Pay?")}
	job.Spec.AgentRef.Name = "finance"
	job.Status.Questions[0].Reply = &v1alpha1.Reply{Name: "no", Rejection: true, CancelsTask: true, Time: new(metav1.Now())}

	events := answeredQuestionEvents(job)

	const want = "a rejection cancels the task at agent finance"
	if len(events) != 1 || events[0].title != want {
		t.Errorf("got the events %+v, want one with the title %q", events, want)
	}
}
