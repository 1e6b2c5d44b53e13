// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxNamedMembers is how many jobs of a batch a [Batch] names.
const maxNamedMembers = 10

// Batch is the state of the jobs whose results a job joins: as they are until it is sent, and then as they were.
type Batch struct {
	// Progress is a text such as "17 of 20 done, 2 failed".
	Progress string
	// Caption introduces NotDone.
	Caption string
	// NotDone names the first jobs without a result, beginning with those that have ended. More counts the others.
	NotDone []string
	More    int
}

// ReadBatch returns the zero Batch unless a job waits for its batch, or a member lacks a result. find returns a job by
// its name, or nil.
func ReadBatch(d *v1alpha1.Delegation, find func(name string) *v1alpha1.Delegation) Batch {
	batch := d.Spec.Message.ResultsOf()
	if batch == nil {
		return Batch{}
	}

	leftOut, isSent := sentWithout(d)
	if !isSent {
		return readCurrentBatch(d, find)
	}
	if len(leftOut) == 0 {
		return Batch{}
	}

	total := len(batch.Delegations)
	return newBatch(fmt.Sprintf("sent with %d of %d results", total-len(leftOut), total), "left out", leftOut)
}

// sentWithout returns the jobs whose results a message has left out. It returns false if the message is unsent, or if
// an earlier release has sent it.
func sentWithout(d *v1alpha1.Delegation) ([]string, bool) {
	job := record.Read(d)
	if job.IsUnsent() {
		return nil, false
	}
	return job.LeftOut()
}

func readCurrentBatch(d *v1alpha1.Delegation, find func(name string) *v1alpha1.Delegation) Batch {
	batch := d.Spec.Message.ResultsOf()

	missing := 0
	names := map[state.Member][]string{}
	for _, name := range batch.Delegations {
		if job := find(name); job != nil {
			member := state.MemberOf(job)
			names[member] = append(names[member], name)
		} else {
			missing++
		}
	}

	failed := names[state.MemberFailed]
	withoutText := names[state.MemberWithoutText]
	waits := state.WaitsForJobs(d)
	if len(failed) == 0 && !waits {
		return Batch{}
	}

	done := len(names[state.MemberJoinable])
	progress := fmt.Sprintf("%d of %d done", done, len(batch.Delegations))
	if len(failed) > 0 || len(withoutText) == 0 {
		progress += fmt.Sprintf(", %d failed", len(failed))
	}
	if len(withoutText) > 0 {
		progress += fmt.Sprintf(", %d ended without a text", len(withoutText))
	}
	if missing > 0 {
		progress += fmt.Sprintf(", %d not found", missing)
	}
	if waits && len(failed)+len(withoutText) > int(batch.MaxFailed) {
		progress += fmt.Sprintf(", but only %d may lack a result", batch.MaxFailed)
	}

	return newBatch(progress, "no result from", slices.Concat(failed, withoutText, names[state.MemberUnfinished]))
}

func newBatch(progress, caption string, notDone []string) Batch {
	named := min(len(notDone), maxNamedMembers)
	return Batch{Progress: progress, Caption: caption, NotDone: notDone[:named], More: len(notDone) - named}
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
	return b.Progress + "; " + b.Caption + ": " + names
}
