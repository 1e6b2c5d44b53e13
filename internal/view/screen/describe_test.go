// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func TestDescribe(t *testing.T) {
	cases := map[string]struct {
		all      []*v1alpha1.Delegation
		describe string
		golden   string
	}{
		"shows an open question": {
			all:      all(askingJob()),
			describe: "q",
			golden:   "describe-asks",
		},
		"explains an unknown outcome": {
			all: all(delegation("x", "Hello").phase(v1alpha1.PhaseUnknown, "OutcomeUnknown", "message m-1 may have been accepted").
				with(func(s *v1alpha1.DelegationStatus) { s.Delivery.MessageID = "m-1" })),
			describe: "x",
			golden:   "describe-unknown",
		},
		"shows a reply that waits for another one": {
			all: all(
				askingJob(),
				delegation("a", "Approve").continues("q").later(time.Second).
					phase(v1alpha1.PhasePending, "WaitingForDelegation", "b has the question"),
				delegation("b", "Reject").continues("q").later(2*time.Second).phase(v1alpha1.PhaseSending, "Sending", ""),
			),
			describe: "a",
			golden:   "describe-waits",
		},
		"shows a refinement of two jobs": {
			all: all(
				delegation("one", "1").phase(v1alpha1.PhaseCompleted, "Completed", ""),
				delegation("two", "2").phase(v1alpha1.PhaseFailed, "Failed", ""),
				delegation("r", "Merge them").refines("one", "two").phase(v1alpha1.PhasePending, "WaitingForDelegation", "waits for two"),
			),
			describe: "r",
			golden:   "describe-two-targets",
		},
		"shows a refinement whose target is missing": {
			all:      all(delegation("r", "More").refines("gone").phase(v1alpha1.PhasePending, "ObjectNotFound", "gone is not there")),
			describe: "r",
			golden:   "describe-missing-target",
		},
		"explains an outcome that comes from a receipt": {
			all: all(delegation("x", "Hello").phase(v1alpha1.PhaseCompleted, "Completed", "").
				with(func(s *v1alpha1.DelegationStatus) { s.RecoveredBy = v1alpha1.RecoveredByReceipt })),
			describe: "x",
			golden:   "describe-receipt",
		},
		"ends on a cycle of replies": {
			all:      all(delegation("a", "1").continues("b"), delegation("b", "2").continues("a")),
			describe: "a",
			golden:   "describe-circle",
		},
		"shows retries, duplicates and results": {
			all:      all(delegation("x", "Hello").phase(v1alpha1.PhaseCompleted, "Completed", "").with(retriesAndResults)),
			describe: "x",
			golden:   "describe-results",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			golden(t, tc.golden, describe(tc.all, tc.describe, 80))
		})
	}
}

// The first reply is deleted, and Mallory has taken the name of the second. The spec names her for both decisions.
func TestDescribeShowsTheAuthorsThatTheOperatorRecorded(t *testing.T) {
	at := metav1.NewTime(noon)
	job := delegation("x", "Pay").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
		s.Delivery.Resolution = &v1alpha1.ResolutionStatus{
			Action:  v1alpha1.ResolutionAdopt,
			TaskID:  "t-1",
			Attempt: 2,
			Author:  "carl",
			Time:    at,
		}
		s.Question = "Pay 900?"
		s.Questions = []v1alpha1.Question{
			{
				Number:  1,
				Time:    at,
				Preview: "Pay 5?",
				Reply:   &v1alpha1.Reply{Name: "x-reply-1", UID: "1", Author: "anna", Preview: strings.Repeat("да", 64), Time: &at},
			},
			{
				Number:  2,
				Time:    at,
				Preview: "Pay 900?",
				Reply:   &v1alpha1.Reply{Name: "x-reply-2", UID: "2", Author: "ben", Preview: "no", Time: &at},
			},
		}
	})
	job.d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionDone, Author: "mallory"}
	job.d.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, Author: "mallory"}

	retry := record.Retry{Number: 1, Started: noon, Requested: true, Request: 1, Author: "dora"}
	if err := record.SetJournal(&job.d, record.Journal{Retry: retry}); err != nil {
		t.Fatal(err)
	}

	later := delegation("x-reply-2", "yes").continues("x")
	later.d.Spec.Author = "mallory"

	golden(t, "describe-record", describe(all(job, later), "x", 0))
}

func describe(list []*v1alpha1.Delegation, name string, width int) string {
	return Describe(here, state.MapByName(list)[name], list, width, noon)
}

func askingJob() *builder {
	return delegation("q", "Reconcile").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
		s.TaskID = "t-1"
		s.Question = "Approve?\nAnswer approve."
		s.Questions = []v1alpha1.Question{{Number: 1, Time: metav1.NewTime(noon), Preview: s.Question, Digest: "0123456789abcdef"}}
	})
}

func retriesAndResults(s *v1alpha1.DelegationStatus) {
	after := func(seconds time.Duration) metav1.Time { return metav1.NewTime(noon.Add(seconds * time.Second)) }

	s.Delivery.Retry = 2
	s.RetryHistory = []v1alpha1.RetryRecord{
		{Reason: "Undelivered", Time: after(10)},
		{Reason: "Failed", TaskID: "t-0", Message: "CRM returned 504", Time: after(40)},
	}

	s.Attempts = 4
	s.Delivery.FirstAttemptTime = new(after(41))
	s.RecoveredBy = v1alpha1.RecoveredByLookup
	s.Delivery.State = v1alpha1.DeliveryAccepted
	s.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-2"}}

	s.CompletionTime = new(after(95))
	s.TaskMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"cost": "$0.04", "usage": {"tokens": 1200}}`)}
	s.Artifacts = []v1alpha1.ArtifactStatus{
		{Name: "a.txt", Text: "a", Size: 1},
		{Name: "b.pdf", URL: "https://x"},
		{Name: "c", Size: 3 << 20, Truncated: true},
	}
}
