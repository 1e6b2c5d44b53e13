// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	viewstate "github.com/delegation-dev/delegation-operator/internal/view/state"
)

// completionEvents returns an event if d is a job that has succeeded, unless it was restored from a backup.
func completionEvents(d *v1alpha1.Delegation) []event {
	status := &d.Status
	completed := record.HasSucceeded(status) && status.CompletionTime != nil
	if !completed || d.Spec.Continues != nil {
		return nil
	}

	e := event{
		key:     "completed",
		trigger: onCompleted,
		title:   "the work for agent " + d.Spec.AgentRef.Name + " has completed",
		text:    describeOtherResults(status) + describeResult(status),
		time:    status.CompletionTime.Time,
	}
	if caveat := viewstate.CompletionCaveat(d); caveat != "" {
		e.text = "Note: " + caveat + ".\n" + e.text
	}
	if status.OmittedArtifacts != nil && d.Spec.Output.Store != v1alpha1.OutputNone {
		e.title += ", but results are missing"
	}

	if e.isRestored(d) {
		return nil
	}
	return []event{e}
}

// describeOtherResults returns a line that names the results which the notification lacks, or "" if there are none.
func describeOtherResults(status *v1alpha1.DelegationStatus) string {
	const maxNames = 10

	var names []string
	for _, result := range status.OtherResults() {
		names = append(names, result.Name)
	}
	if len(names) == 0 {
		return ""
	}

	if more := len(names) - maxNames; more > 0 {
		names = append(names[:maxNames], fmt.Sprintf("and %d more", more))
	}
	return "Not shown here: " + strings.Join(names, ", ") + ".\n"
}

// describeResult returns the preview of the main result. Caveats come first, because a service may truncate the text.
func describeResult(status *v1alpha1.DelegationStatus) string {
	main := status.FindArtifact("")
	preview := status.Result.Preview

	switch {
	case main == nil && status.OmittedArtifacts != nil:
		return "The main result is missing: " + status.OmittedArtifacts.Message
	case main == nil:
		return "The job has no main result."
	case main.Truncated:
		return fmt.Sprintf("The result has %d bytes and wasn't stored completely. Its beginning:\n%s", main.Size, preview)
	case preview == "":
		return fmt.Sprintf("The result %s has %d bytes and no preview.", main.Name, main.Size)
	case int64(len(preview)) < main.Size:
		return fmt.Sprintf("The result has %d bytes. Its beginning:\n%s", main.Size, preview)
	}
	return preview
}

// redactionNotice returns the replacement for an agent's text if the job keeps its results out of the cluster, or else
// an empty string. Questions and condition messages are redacted too, since they can quote a result.
func redactionNotice(job *v1alpha1.Delegation) string {
	const prefix = "The agent's text isn't shown, because "

	switch {
	case job == nil:
		return prefix + "the job can't be read, and its results may be confidential."
	case job.Spec.Output.Store == v1alpha1.OutputNone:
		return prefix + "spec.output.store is None. Only the agent has the results."
	case job.Spec.Output.Store == v1alpha1.OutputBucket:
		return prefix + "spec.output.store is Bucket. Any results are in the bucket, where the job's status points."
	}
	return ""
}
