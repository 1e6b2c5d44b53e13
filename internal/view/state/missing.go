// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// maxMissingNames is how many incomplete results a warning names.
const maxMissingNames = 3

// DescribeMissingJobResults is DescribeMissingResults for the results of a job, with the command that fetches them. If
// a person has marked the job as done, it names that person and the note.
func DescribeMissingJobResults(d *v1alpha1.Delegation) string {
	if IsMarkedDone(d) && d.Spec.Continues == nil {
		return "there are no results, because the job was " + Ready(d).Message
	}
	text := DescribeMissingResults(d.Status.Results)
	if text != "" && d.Status.TaskID != "" {
		text += ". To get it from the agent: " + Prompt{}.Command("artifacts", d) + " --from-agent --save " + d.Name
	}
	return text
}

// DescribeMissingResults says which results the cluster lacks, and why; empty if it has all.
func DescribeMissingResults(r v1alpha1.Results) string {
	var names []string
	for _, entry := range r.Artifacts {
		if entry.Truncated {
			names = append(names, entry.Name)
		}
	}
	omitted := cmp.Or(r.OmittedArtifacts, &v1alpha1.OmittedArtifacts{})
	if len(names) == 0 && r.OmittedArtifacts == nil {
		return ""
	}
	text := "a result is missing"
	if len(names) > maxMissingNames || len(names) > 0 && omitted.Unlisted > 0 {
		names = append(names[:min(len(names), maxMissingNames)], "and more")
	}
	if len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	if omitted.Message != "" {
		text += ": " + omitted.Message
	}
	return text
}
