// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxSummaryText is more than any list displays of a text.
	maxSummaryText = 1024
	// maxSummaryLabels is how many of a Delegation's labels a filter sees, in alphabetical order.
	maxSummaryLabels = 100
)

// summarize strips an object of everything that lists don't display.
func summarize(object any) {
	switch o := object.(type) {
	case *v1alpha1.Delegation:
		summarizeMetadata(o)
		o.Spec.Message = textMessage(jobTitle(o))
		o.Spec.AcceptedOutputModes = nil
		o.Spec.RequestMetadata = nil
		o.Spec.Expect = nil
		summarizeStatus(&o.Status)
	case *v1alpha1.DelegationSchedule:
		generation := o.Generation
		o.ObjectMeta = identity(o)
		o.Generation = generation
		o.Spec.Template = v1alpha1.DelegationTemplate{Spec: v1alpha1.JobSpec{AgentRef: o.Spec.Template.Spec.AgentRef}}
		o.Status.Active = nil
	case *v1alpha1.RemoteAgent:
		o.ManagedFields = nil
		o.Annotations = nil
	case *corev1.Namespace:
		*o = corev1.Namespace{ObjectMeta: identity(o)}
	}
}

func summarizeMetadata(d *v1alpha1.Delegation) {
	d.ManagedFields = nil
	d.OwnerReferences = nil
	d.Labels = limitLabels(d.Labels)

	hasFinalizer := slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer)
	d.Finalizers = nil
	if hasFinalizer {
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	}

	// The journal shows whether a failed job is waiting for a retry, and whether a job is being sent.
	journal, hasJournal := d.Annotations[v1alpha1.JournalAnnotation]
	d.Annotations = nil
	if hasJournal && (d.Status.Phase.Retryable() || d.Status.StartTime == nil) {
		d.Annotations = map[string]string{v1alpha1.JournalAnnotation: journal}
	}
}

func summarizeStatus(s *v1alpha1.DelegationStatus) {
	s.Results = summarizeResults(s)
	s.TaskMetadata = nil
	s.Tools = nil
	s.Delivery.EarlierResolutions = nil
	s.Question = textutil.Abbreviate(s.Question, maxSummaryText)
	s.StateMessage = textutil.Abbreviate(s.StateMessage, maxSummaryText)
	s.Result.Preview = textutil.Abbreviate(s.Result.Preview, maxSummaryText)

	for i := range s.Questions {
		s.Questions[i].Results = v1alpha1.Results{}
		s.Questions[i].Preview = ""
	}

	for i := range s.RetryHistory {
		s.RetryHistory[i].Message = ""
		s.RetryHistory[i].Tools = nil
		s.RetryHistory[i].Questions = nil
	}
}

// summarizeResults keeps what statements about a job depend on: whether its main result is whole, and any are missing.
func summarizeResults(s *v1alpha1.DelegationStatus) v1alpha1.Results {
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
	if len(labels) <= maxSummaryLabels {
		return labels
	}

	kept := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(labels))[:maxSummaryLabels] {
		kept[key] = labels[key]
	}

	return kept
}

func identity(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: o.GetNamespace(), Name: o.GetName(), ResourceVersion: o.GetResourceVersion()}
}
