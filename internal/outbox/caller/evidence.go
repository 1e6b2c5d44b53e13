// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file reads the evidence in a response before a decision: what the tools did, and whether spec.expect holds. That
// takes a pass over the whole response, so it is done once for each, and the decision gets only the findings.

// GatherEvidence reads each response that asks, or may end a job. The response to a reply is about the reply's job.
func (m *Memory) GatherEvidence(d *v1alpha1.Delegation, targets record.Targets) {
	job := d
	if d.Spec.Continues != nil {
		job = UnfinishedJob(targets)
	}
	if job == nil || job.Status.Phase.Finished() {
		return
	}

	for _, response := range m.Calls {
		if response.NeedsEvidence(job) {
			response.Evidence = readEvidence(job, response)
		}
	}
}

func readEvidence(job *v1alpha1.Delegation, result *outbox.CallResult) *outbox.Evidence {
	response := expect.NewResponse(&result.Result, record.Read(job).SentMessageID())
	response.Questions = job.Status.Questions

	if result.Task != nil && result.Task.State.Interrupted() {
		return &outbox.Evidence{Generation: job.Generation, Tools: expect.CountToolsSoFar(&job.Spec.JobSpec, response)}
	}

	evidence := &outbox.Evidence{
		Generation:    job.Generation,
		Tools:         expect.CountTools(&job.Spec.JobSpec, response),
		HasCalls:      response.HasCalls(),
		OnlyReads:     response.OnlyReads(),
		ShowsAllCalls: response.ShowsAllCalls(),
		Replies:       response.Replies(),

		HasWholeHistory:        response.HasWholeHistory(),
		FailsBeforeWork:        response.FailsBeforeWork(),
		EndsWithFailureByData:  response.EndsWithFailureByData(),
		ProceedsAfterRejection: response.ProceedsAfterRejection(),
		ReplyCount:             response.ReplyCount(),
		DecisionCount:          response.DecisionCount(),
	}
	evidence.RejectedSuccess = expect.FindRejectedSuccess(evidence.Tools, response)

	expected := job.Spec.Expect
	if expected == nil {
		evidence.Contradiction = expect.FindContradiction(evidence.Tools, response)
		evidence.LacksSuccessfulCall = !response.HasSuccessfulCall()
		return evidence
	}
	if !result.ReportsSuccess() {
		evidence.Succeeded = expect.FindSucceeded(expected.Tools, response)
		return evidence
	}

	if expect.NeedsMainResult(expected) {
		response.MainResult = results.MainContent(&result.Result, results.EarlierTurns(&job.Status))
	}
	if failure := expect.Check(expected, response); failure != nil {
		evidence.Unmet = failure.Cause
		evidence.ToolResults = failure.Tools
	}
	return evidence
}
