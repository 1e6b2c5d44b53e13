// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// listCompletion returns the event of a completed job; none for a reply, or for a job that a restore has brought back.
func listCompletion(d *v1alpha1.Delegation) []event {
	status := &d.Status
	if status.Phase != v1alpha1.PhaseCompleted || status.CompletionTime == nil || d.Spec.Continues != nil {
		return nil
	}
	e := event{
		key: "completed", trigger: onCompleted, time: status.CompletionTime.Time, text: describeResult(status),
		title: "the work for agent " + d.Spec.AgentRef.Name + " has completed",
	}
	if status.OmittedArtifacts != nil && d.Spec.Output.Store != v1alpha1.OutputNone {
		e.title += ", but results are missing"
	}
	if e.isRestored(d) {
		return nil
	}
	return []event{e}
}

// describeResult returns the preview of the main result. Remarks come first, because a service may cut a long text.
func describeResult(status *v1alpha1.DelegationStatus) string {
	main, preview := status.FindArtifact(""), status.Result.Preview
	switch {
	case main == nil && status.OmittedArtifacts != nil:
		return "The main result is missing: " + status.OmittedArtifacts.Message
	case main == nil:
		return fmt.Sprintf("The job has no main result. Other results: %d.", len(status.Artifacts))
	case main.Truncated:
		return fmt.Sprintf("The result has %d bytes and wasn't stored completely. Its beginning:\n%s", main.Size, preview)
	case preview == "":
		return fmt.Sprintf("The result %s has %d bytes and no preview.", main.Name, main.Size)
	case int64(len(preview)) < main.Size:
		return fmt.Sprintf("The result has %d bytes. Its beginning:\n%s", main.Size, preview)
	}
	return preview
}

// explainConfidentiality returns what replaces an agent's text about a job that keeps its results out of the cluster;
// empty for other jobs. It also replaces questions and the messages of conditions, since they can quote a result.
func explainConfidentiality(job *v1alpha1.Delegation) string {
	const prefix = "The agent's text isn't shown, because "
	switch {
	case job == nil:
		return prefix + "the job can't be read, and its results may be confidential."
	case job.Spec.Output.Store == v1alpha1.OutputNone:
		return prefix + "spec.output.store is None. Only the agent has the results."
	case job.Spec.Output.Store == v1alpha1.OutputBucket:
		return prefix + "spec.output.store is Bucket. Results are in the bucket, and the job's status has their locations."
	}
	return ""
}
