// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// MaxTrimmedText is more than any list displays of a text.
	MaxTrimmedText = 1024
	// maxTrimmedLabels is how many of a Delegation's labels a filter sees, in alphabetical order.
	maxTrimmedLabels = 100
)

// Trim strips a Delegation for an index, and replaces its message with a text. Its label, its summary, its actions and
// its next step stay the same, except for the step that shows the results of a completed job.
func Trim(d *v1alpha1.Delegation, text string) {
	trimMetadata(d)
	trimSpec(d, text)
	trimStatus(&d.Status)
}

// trimSpec keeps the parts that name the jobs that d waits for.
func trimSpec(d *v1alpha1.Delegation, text string) {
	parts := []v1alpha1.Part{{Text: &text}}
	for _, part := range d.Spec.Message.Parts {
		if WaitsForJobs(d) && len(part.ValueFrom.Delegations()) > 0 {
			parts = append(parts, v1alpha1.Part{ValueFrom: part.ValueFrom})
		}
	}

	d.Spec.Message = v1alpha1.MessageTemplate{Parts: parts}
	d.Spec.AcceptedOutputModes = nil
	d.Spec.RequestMetadata = nil
	d.Spec.Expect = nil
}

func trimMetadata(d *v1alpha1.Delegation) {
	d.ManagedFields = nil
	d.OwnerReferences = nil
	d.Labels = limitLabels(d.Labels)

	hasFinalizer := slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer)
	d.Finalizers = nil
	if hasFinalizer {
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	}

	// The journal shows whether a failed job is waiting for a retry, whether a job is being sent, and whether a user has
	// retried it after its window.
	isUnfinishedRetry := d.Status.Delivery.Retry > 0 && !d.Status.Phase.Finished()
	journal, hasJournal := d.Annotations[v1alpha1.JournalAnnotation]
	d.Annotations = nil
	if hasJournal && (d.Status.Phase.Retryable() || d.Status.StartTime == nil || isUnfinishedRetry) {
		d.Annotations = map[string]string{v1alpha1.JournalAnnotation: journal}
	}
}

func trimStatus(s *v1alpha1.DelegationStatus) {
	s.Results = trimResults(s)
	s.TaskMetadata = nil
	s.Delivery.EarlierResolutions = nil
	s.Question = textutil.Abbreviate(s.Question, MaxTrimmedText)
	s.StateMessage = textutil.Abbreviate(s.StateMessage, MaxTrimmedText)
	s.Result.Preview = textutil.Abbreviate(s.Result.Preview, MaxTrimmedText)

	for i := range s.Questions {
		s.Questions[i].Results = v1alpha1.Results{}
		s.Questions[i].Preview = ""
	}

	for i := range s.RetryHistory {
		s.RetryHistory[i].Message = ""
		s.RetryHistory[i].Questions = nil
	}

	// The advice for a failed job depends on its tools.
	if !s.Phase.Retryable() {
		s.Tools = nil
		for i := range s.RetryHistory {
			s.RetryHistory[i].Tools = nil
		}
	}
}

// trimResults keeps what statements about a job depend on: whether its main result is whole, and any are missing.
func trimResults(s *v1alpha1.DelegationStatus) v1alpha1.Results {
	kept := v1alpha1.Results{OmittedArtifacts: s.OmittedArtifacts}

	if main := s.FindArtifact(""); main != nil {
		kept.Artifacts = []v1alpha1.ArtifactStatus{{
			Name:      main.Name,
			MediaType: main.MediaType,
			Truncated: main.Truncated,
			Expired:   main.Expired,
		}}
	}
	return kept
}

func limitLabels(labels map[string]string) map[string]string {
	if len(labels) <= maxTrimmedLabels {
		return labels
	}

	kept := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(labels))[:maxTrimmedLabels] {
		kept[key] = labels[key]
	}

	return kept
}
