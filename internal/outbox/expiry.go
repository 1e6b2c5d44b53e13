// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Results expire in two status writes. The first marks the entries as expired, and keeps their references to
// ConfigMaps. The second drops the references, after the ConfigMaps are deleted. So a reader never finds an unmarked
// entry without its content, and after a crash the status still says what is left to delete.

// HasTimeToLive reports whether d, or content that it has stored, is deleted some time after d has finished.
func HasTimeToLive(d *v1alpha1.Delegation) bool {
	return d.Spec.TTLSecondsAfterFinished != nil ||
		(d.Spec.Output.TTLSecondsAfterFinished != nil && d.Status.StoredBytes > 0)
}

// ttlEnd is when a time to live ends; zero for never, and while another Delegation needs this one.
func (dec *decision) ttlEnd(ttl *int32) time.Time {
	end := dec.status.CompletionTime
	if ttl == nil || end == nil || dec.Related.HasDependents {
		return time.Time{}
	}
	return end.Add(time.Duration(*ttl) * time.Second)
}

// resultsExpiry is when the stored results expire; zero for never.
func (dec *decision) resultsExpiry() time.Time {
	if dec.status.StoredBytes == 0 {
		return time.Time{}
	}
	return dec.ttlEnd(dec.spec.Output.TTLSecondsAfterFinished)
}

// expireResults returns the next of the two writes that expire the results; nil if none is due. An expiry that has
// begun is completed even if the time to live has changed. It has to come before the write of observedGeneration: the
// caller's cache omits the result entries of finished Delegations, and a new generation is what makes the caller read
// the whole object.
func (dec *decision) expireResults() Step {
	hasBegun := slices.ContainsFunc(dec.status.ListAllArtifacts(), func(e *v1alpha1.ArtifactStatus) bool {
		return e.Expired && e.HasConfigMaps()
	})
	if !hasBegun && !dec.hasPassed(dec.resultsExpiry()) {
		return nil
	}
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
		for i := range s.Conditions {
			if strings.Contains(s.Conditions[i].Message, string(s.State)+": ") { // it quotes the state's message
				s.Conditions[i].Message = fmt.Sprintf("task %s is in state %s", s.TaskID, s.State)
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
