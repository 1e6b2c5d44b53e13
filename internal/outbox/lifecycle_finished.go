// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file cleans up after a finished Delegation: it removes the finalizer after a deletion, applies the times to
// live, and keeps observedGeneration current.

// NextFromSummary returns the next step for a Delegation that is Done. Most of these need no write, so the caller
// needn't have the whole object. If the status has to change, the step is ReadObject. hasDependents is
// Related.HasDependents.
func NextFromSummary(d *record.Summary, now time.Time, hasDependents bool) Step {
	expiry, resultsExpiry := d.Expiry, d.ResultsExpiry
	if hasDependents {
		expiry, resultsExpiry = time.Time{}, time.Time{}
	}
	switch {
	case d.IsDeleted && !d.HasFinalizer:
		return Wait{}
	case d.IsDeleted && d.IsOpen:
		return releaseAsOrphan(d.SentMessageID, d.TaskID, "its outcome isn't known")
	case d.IsDeleted:
		return RemoveFinalizer{}
	case hasPassed(expiry, now):
		return Delete{}
	case hasPassed(resultsExpiry, now), !d.IsSpecObserved:
		return ReadObject{}
	}
	return Wait{Until: earliest(expiry, resultsExpiry)}
}

// HasTTL reports whether a finished Delegation, or content that it has stored, is going to be deleted.
func HasTTL(d *record.Summary) bool { return !d.Expiry.IsZero() || !d.ResultsExpiry.IsZero() }

// planCleanup is NextFromSummary with the whole object.
func (dec *decision) planCleanup() Step {
	summary := dec.record.Summarize()
	switch step := NextFromSummary(summary, dec.Now, dec.Related.HasDependents); {
	case step == RemoveFinalizer{}:
		return dec.releaseAfterDuplicates()
	case summary.IsDeleted, step == Delete{}:
		return step
	case dec.hasExpiryBegun(), dec.hasPassed(summary.ResultsExpiry) && !dec.Related.HasDependents:
		return dec.expireResults()
	case summary.IsSpecObserved:
		return step
	}
	s := dec.newDraft()
	s.ObservedGeneration = dec.Delegation.Generation
	for i := range s.Conditions { // kubectl wait ignores a condition of an earlier generation
		s.Conditions[i].ObservedGeneration = s.ObservedGeneration
	}
	return Update{Status: s.DelegationStatus, Event: dec.describeRefusedRequest()}
}

// describeRefusedRequest returns the Event for a retry request that a finished Delegation ignores; nil if there is
// none.
func (dec *decision) describeRefusedRequest() *record.Event {
	if !dec.record.HasNewRetryRequest() {
		return nil
	}
	message := "spec.retryRequest is ignored: " + dec.record.ExplainRefusedRetry()
	return &record.Event{IsWarning: true, Reason: "RetryRefused", Message: message}
}

// hasExpiryBegun reports whether the first write of expireResults has been made. Such an expiry is completed even if
// the time to live has changed.
func (dec *decision) hasExpiryBegun() bool {
	return slices.ContainsFunc(dec.status.ListAllArtifacts(), func(e *v1alpha1.ArtifactStatus) bool {
		return e.Expired && e.HasConfigMaps()
	})
}

// expireResults returns the next of the two writes that expire the results. The first marks the entries as expired, and
// keeps their references to ConfigMaps. The second drops the references, after the ConfigMaps are deleted. So a reader
// never finds an unmarked entry without its content, and after a crash the status still says what is left to delete.
func (dec *decision) expireResults() Step {
	s := dec.status.DeepCopy()
	for _, e := range s.ListAllArtifacts() {
		if e.Expired {
			e.ConfigMapRef, e.Chunks = nil, nil
		}
		e.Expired, e.Text = e.Expired || e.Text != "" || e.HasConfigMaps(), ""
	}
	dropPreviews(s)
	s.StoredBytes = s.CountStoredBytes()
	return Update{Status: *s, DeletesExpired: true}
}

// dropPreviews removes the copies of expired content. What the agent said about a failure stays.
func dropPreviews(s *v1alpha1.DelegationStatus) {
	s.Result.Preview = ""
	if s.Phase == v1alpha1.PhaseCompleted && s.StateMessage != "" {
		sentence := "the task " + spellState(s.State)
		for i := range s.Conditions {
			if strings.HasPrefix(s.Conditions[i].Message, sentence) { // it goes on to quote the state's message
				s.Conditions[i].Message = sentence
			}
		}
		s.StateMessage = ""
	}
	for i := range s.Questions {
		if q := &s.Questions[i]; q.HasExpired() {
			q.Preview = ""
		}
	}
}
