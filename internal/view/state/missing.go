// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxMissingNames limits how many incomplete results a warning names.
const maxMissingNames = 3

// IsResultMissing reports whether a job has completed, but the operator couldn't store everything the agent returned.
func IsResultMissing(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonResultMissing
}

// CanDownloadMissingResult reports whether a completed job lacks a result that the plugin may get from the agent.
func CanDownloadMissingResult(d *v1alpha1.Delegation) bool {
	return IsResultMissing(d) && canDownload(d)
}

// DescribeMissingJobResults is like ExplainMissingJobResults, and adds the command that downloads the results.
func DescribeMissingJobResults(p Prompt, d *v1alpha1.Delegation) string {
	text := ExplainMissingJobResults(d)
	if text == "" || isDoneWithoutResults(d) || !canDownload(d) {
		return text
	}
	return text + ". To get it from the agent: " + p.downloadCommand(d)
}

// ExplainMissingJobResults is like DescribeMissingResults. For a job that was marked as done without results, it
// reports who did so and why.
func ExplainMissingJobResults(d *v1alpha1.Delegation) string {
	if isDoneWithoutResults(d) && d.Spec.Continues == nil {
		return "there are no results: " + d.Status.Message()
	}
	return DescribeMissingResults(d.Status.Results)
}

// canDownload reports whether the plugin may be able to fetch results that the cluster lacks. It has the operator's
// A2A client, so it can't read a response that the operator couldn't.
func canDownload(d *v1alpha1.Delegation) bool {
	omitted := d.Status.OmittedArtifacts
	onlyUnread := omitted != nil && omitted.Unreadable && omitted.Truncated == 0
	return d.Status.TaskID != "" && !onlyUnread
}

// DescribeMissingResults explains which results weren't stored, and why. It returns an empty string if all were.
func DescribeMissingResults(r v1alpha1.Results) string {
	names := truncatedNames(r)
	omitted := r.OmittedArtifacts
	if len(names) == 0 && omitted == nil {
		return ""
	}

	text := "a result is missing"
	if len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	if omitted != nil && omitted.Message != "" {
		text += ": " + omitted.Message
	}
	return text
}

// truncatedNames returns the names of the first few truncated results, followed by "and more" if others are missing.
func truncatedNames(r v1alpha1.Results) []string {
	var names []string
	for _, entry := range r.Artifacts {
		if entry.Truncated {
			names = append(names, textutil.CleanLine(cmp.Or(entry.Title, entry.Name)))
		}
	}
	if len(names) == 0 {
		return nil
	}

	hasUnlisted := r.OmittedArtifacts != nil && r.OmittedArtifacts.Unlisted > 0
	if len(names) > maxMissingNames || hasUnlisted {
		return append(names[:min(len(names), maxMissingNames)], "and more")
	}
	return names
}
