// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file records in the status that the user's resolution has been carried out.

// maxEarlierResolutions is the maximum length of status.delivery.earlierResolutions.
const maxEarlierResolutions = 10

// setResolution sets status.delivery.resolution, which marks the resolution as carried out.
func (dec *decision) setResolution(draft *statusDraft, resolution *v1alpha1.Resolution) {
	draft.Delivery.Resolution = &v1alpha1.ResolutionStatus{
		Action:  resolution.Action,
		TaskID:  resolution.TaskID,
		Attempt: resolution.Attempt,
		Time:    *stampTime(dec.Now),
		Author:  resolution.Author,
		Note:    resolution.Note,
	}
}

// resolutionsBefore returns status.delivery.earlierResolutions for a new status with the given resolution.
func (dec *decision) resolutionsBefore(latest *v1alpha1.ResolutionStatus) []v1alpha1.ResolutionStatus {
	earlier := slices.Clone(dec.status.Delivery.EarlierResolutions)

	replaced := dec.status.Delivery.Resolution
	if replaced != nil && !isSameResolution(replaced, latest) {
		earlier = append(earlier, *replaced)
	}
	return earlier[max(0, len(earlier)-maxEarlierResolutions):]
}

// planResendStatus returns the update that acknowledges a Resend. The resulting attempt gets the next number, so any
// attempt after it needs a new resolution, except as in applyRefusedResend.
func (dec *decision) planResendStatus(resolution *v1alpha1.Resolution) Step {
	draft := dec.newDraft()
	dec.setResolution(draft, resolution)
	draft.applyReport(dec.explainResolution(text.Resending, draft))

	return dec.planUpdate(draft, Wait{})
}

// explainResolution builds a report that includes the author and the note of the draft's resolution.
func (dec *decision) explainResolution(template text.Template, draft *statusDraft) *record.Report {
	resolution := draft.Delivery.Resolution

	report := dec.explain(template, "author", resolutionAuthor(resolution))
	if resolution.Note != "" {
		report.Message += ": " + resolution.Note
	}
	return report
}

// resolutionAuthor returns the author of a resolution, for use in a sentence.
func resolutionAuthor(resolution *v1alpha1.ResolutionStatus) string {
	return cmp.Or(resolution.Author, "an unnamed user")
}

// isSameResolution reports whether two resolutions, either of which may be nil, are equal.
func isSameResolution(a, b *v1alpha1.ResolutionStatus) bool {
	return equality.Semantic.DeepEqual(a, b)
}
