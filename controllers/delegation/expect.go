// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file checks spec.expect before a decision. That reads a whole response, so it is done once for each, and the
// decision gets only the verdict.

// checkExpectation gives a verdict to each response that may complete a job. The response to a reply may complete the
// reply's job.
func (rc *reconciliation) checkExpectation() {
	job := rc.delegation
	if job.Spec.Continues != nil {
		job = rc.unfinishedJob()
	}
	if job == nil || job.Spec.Expect == nil || job.Status.Phase.Finished() {
		return
	}

	for _, response := range rc.state.calls {
		if response.NeedsVerdict(job) {
			response.Verdict = judge(job, response)
		}
	}
}

func judge(job *v1alpha1.Delegation, response *outbox.CallResult) *outbox.Verdict {
	verdict := &outbox.Verdict{Generation: job.Generation}

	failure := expect.Check(job.Spec.Expect, expect.Response{
		Result:     &response.Result,
		MainResult: results.MainContent(&response.Result, results.EarlierTurns(&job.Status)),
		MessageID:  record.Read(job).SentMessageID(),
	})
	if failure != nil {
		verdict.Unmet = failure.Cause
		verdict.Tools = failure.Tools
	}
	return verdict
}
