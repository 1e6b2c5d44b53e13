// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// artifact is a status entry with the name under which it is displayed and saved.
type artifact struct {
	v1alpha1.ArtifactStatus
	fileName string
}

// listArtifacts returns a job's results, and then its questions' attachments with a prefix such as "question-1-".
func listArtifacts(d *v1alpha1.Delegation) []artifact {
	all := nameArtifacts(results.List(d.Status.Results))
	for _, q := range d.Status.Questions {
		for _, e := range nameArtifacts(results.List(q.Results)) {
			all = append(all, e.withPrefix(fmt.Sprintf("question-%d-", q.Number)))
		}
	}

	// The name of a result may have such a prefix too.
	names := make([]string, len(all))
	for i, e := range all {
		names[i] = e.fileName
	}
	for i, name := range results.NumberDuplicates(names) {
		all[i].fileName = name
	}

	return all
}

func nameArtifacts(entries []v1alpha1.ArtifactStatus) []artifact {
	all := make([]artifact, len(entries))
	for i, name := range results.FileNames(entries) {
		all[i] = artifact{ArtifactStatus: entries[i], fileName: name}
	}
	return all
}

func (e artifact) withPrefix(prefix string) artifact {
	e.Name = prefix + e.Name
	e.fileName = prefix + e.fileName
	return e
}

// findArtifact accepts a file name or a stored name.
func findArtifact(all []artifact, name string) (artifact, bool) {
	at := slices.IndexFunc(all, func(e artifact) bool { return e.fileName == name || e.Name == name })
	if at < 0 {
		return artifact{}, false
	}
	return all[at], true
}

func withStoredNames(all []artifact) (entries []v1alpha1.ArtifactStatus) {
	for _, e := range all {
		entries = append(entries, e.ArtifactStatus)
	}
	return entries
}

func withFileNames(all []artifact) []v1alpha1.ArtifactStatus {
	entries := withStoredNames(all)
	for i, e := range all {
		entries[i].Name = e.fileName
	}
	return entries
}
