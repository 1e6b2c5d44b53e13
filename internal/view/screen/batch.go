// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxNamedMembers is how many jobs of a batch a [Batch] names.
const maxNamedMembers = 10

// Batch is the current state of the jobs whose results a job joins.
type Batch struct {
	// Progress is a text such as "17 of 20 done, 2 failed".
	Progress string
	// NotDone names the first jobs that haven't completed, and More counts the others.
	NotDone []string
	More    int
}

// ReadBatch returns the zero Batch unless a job waits for its batch, or a member has failed. find returns a job by its
// name, or nil.
func ReadBatch(d *v1alpha1.Delegation, find func(name string) *v1alpha1.Delegation) Batch {
	batch := d.Spec.Message.ResultsOf()
	if batch == nil {
		return Batch{}
	}

	var done, failed, missing int
	var notDone []string
	for _, name := range batch.Delegations {
		member := find(name)
		switch {
		case member == nil:
			missing++
		case !record.IsFinished(member):
			notDone = append(notDone, name)
		case member.Status.Phase == v1alpha1.PhaseCompleted:
			done++
		default:
			failed++
			notDone = append(notDone, name)
		}
	}
	if failed == 0 && !state.WaitsForJobs(d) {
		return Batch{}
	}

	progress := fmt.Sprintf("%d of %d done, %d failed", done, len(batch.Delegations), failed)
	if missing > 0 {
		progress += fmt.Sprintf(", %d not found", missing)
	}

	named := min(len(notDone), maxNamedMembers)
	return Batch{Progress: progress, NotDone: notDone[:named], More: len(notDone) - named}
}

// String returns the batch as one line, which is empty for the zero Batch.
func (b Batch) String() string {
	if len(b.NotDone) == 0 {
		return b.Progress
	}

	names := strings.Join(b.NotDone, ", ")
	if b.More > 0 {
		names += fmt.Sprintf(" and %d more", b.More)
	}
	return b.Progress + "; not done: " + names
}
