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

// DescribeMissingJobResults is DescribeMissingResults for the results of a job. If a person has marked the job as done,
// it names that person and the note.
func DescribeMissingJobResults(d *v1alpha1.Delegation) string {
	if IsMarkedDone(d) && d.Spec.Continues == nil {
		return "there are no results, because the job was " + Ready(d).Message
	}
	return DescribeMissingResults(d.Status.Results)
}

// DescribeMissingResults says which results the cluster lacks, why, and how to get them; empty if it has all.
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
	if omitted.Fetch != "" {
		text += ". To fetch the complete task, send the agent this request with your credentials, and for A2A 1.0 " +
			"with the header A2A-Version: 1.0: " + omitted.Fetch
	}
	return text
}
