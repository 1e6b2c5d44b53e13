// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMigrationGivesAnEarlierFailureItsVerdict(t *testing.T) {
	storeAsError := func(d *v1alpha1.Delegation, code, message string) {
		d.Status.Delivery.LastError = v1alpha1.DeliveryError{Code: code, Message: message}
		d.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForForce
	}

	cases := map[string]struct {
		given func(*v1alpha1.Delegation)
		want  v1alpha1.Verdict
	}{
		"a verdict moves out of lastError": {
			given: func(d *v1alpha1.Delegation) { storeAsError(d, "FailedAfterWork", "pay succeeded") },
			want:  v1alpha1.Verdict{Outcome: v1alpha1.VerdictFailedAfterWork, Message: "pay succeeded"},
		},
		"a rejection that only the message names is kept": {
			given: func(d *v1alpha1.Delegation) { storeAsError(d, "ExpectationNotMet", "no evidence after a rejection") },
			want:  v1alpha1.Verdict{Outcome: v1alpha1.VerdictExpectationNotMet, Message: "no evidence after a rejection", AfterRejection: true},
		},
		"a rejection doesn't excuse a call that has returned an error": {
			given: func(d *v1alpha1.Delegation) {
				storeAsError(d, "ApprovalRejected", "")
				d.Status.Tools = []v1alpha1.ToolStatus{{Name: "pay", Failed: 1}}
			},
			want: v1alpha1.Verdict{Outcome: v1alpha1.VerdictExpectationNotMet, AfterRejection: true},
		},
		"a missing verdict is no proof that nothing was called": {
			given: func(*v1alpha1.Delegation) {},
			want:  v1alpha1.Verdict{Outcome: v1alpha1.VerdictFailedAfterWork, Message: "a tool may have run"},
		},
		"nor is a NoCall that has trusted an agent's silence": {
			given: func(d *v1alpha1.Delegation) { d.Status.Verdict.Outcome = v1alpha1.VerdictNoCall },
			want:  v1alpha1.Verdict{Outcome: v1alpha1.VerdictFailedAfterWork, Message: "a tool may have run"},
		},
		"a call counts although the job expects none": {
			given: func(d *v1alpha1.Delegation) {
				d.Spec.Expect = nil
				d.Status.Tools = []v1alpha1.ToolStatus{{Name: "ship", Succeeded: 1}}
			},
			want: v1alpha1.Verdict{Outcome: v1alpha1.VerdictFailedAfterWork, Message: "a tool may have run"},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := earlierFailure()
			tc.given(d)

			d.Status = *CurrentStatus(d)

			assert.Equal(t, "the verdict", d.Status.Verdict, tc.want)
			assert.Equal(t, "the last error", d.Status.Delivery.LastError, v1alpha1.DeliveryError{})
			assert.Equal(t, "retryNeedsForce", d.Status.RetryNeedsForce, true)
			assert.Equal(t, "the phase", d.Status.Phase, v1alpha1.PhaseFailed)
			assert.Equal(t, "whether it is migrated again", NeedsMigration(d), false)
		})
	}
}

func TestMigrationReadsTheTaskAgainBeforeAnUnprovenRetry(t *testing.T) {
	d := earlierFailure()
	d.Status.Phase = v1alpha1.PhasePending

	d.Status = *CurrentStatus(d)

	assert.Equal(t, "the delivery", Read(d).Delivery, Accepted)
}

func TestEarlierJournalKeepsTheForceOfItsRetry(t *testing.T) {
	cases := map[string]struct {
		retry string
		want  bool
	}{
		"the request shows the force":          {retry: `"requested":true,"request":2`, want: true},
		"a later request shows nothing":        {retry: `"requested":true,"request":1`},
		"an automatic retry has no force":      {retry: `"request":2`},
		"an edit of the request doesn't count": {retry: `"requested":true,"request":2,"forced":false`},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{}
			d.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 2, Force: true}
			d.Annotations = map[string]string{v1alpha1.JournalAnnotation: `{"format":1,"retry":{"number":1,` + tc.retry + `}}`}

			assert.Equal(t, "the force", Read(d).Retry.Forced, tc.want)
		})
	}
}

// earlierFailure returns a job that expects the tool pay, and whose task has failed in format 1 or 2.
func earlierFailure() *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Spec.Expect = &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay"}}}
	d.Status = v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseFailed,
		State:    v1alpha1.TaskStateFailed,
		TaskID:   "t-1",
		Delivery: v1alpha1.DeliveryStatus{State: v1alpha1.DeliveryAccepted},
	}
	return d
}
