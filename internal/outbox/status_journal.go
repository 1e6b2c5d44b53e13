// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps the journal able to stand in for the status, which a restore may drop.

// planJournal returns the journal that has to be written before the status s; nil if the journal needn't change.
func (dec *decision) planJournal(s *statusDraft) *record.Journal {
	j := dec.record.Journal
	done := s.Delivery.Resolution
	if !isSameResolution(done, dec.status.Delivery.Resolution) && !isSameResolution(done, j.Resolution) {
		j.Resolution = done
	}
	if !dec.status.Phase.Finished() && dec.Delegation.DeletionTimestamp == nil {
		dec.addProgress(&j, s)
	}
	if j == dec.record.Journal {
		return nil
	}
	return &j
}

// addProgress adds to a journal what a restore without the status needs to know of the status s.
func (dec *decision) addProgress(j *record.Journal, s *statusDraft) {
	hasOwnTask := s.TaskID != "" && !dec.record.IsReply()
	switch {
	case (!hasOwnTask || s.isOwnEnd) && s.CompletionTime != nil && (j.End == nil || j.End.Phase != s.Phase):
		j.End = &record.End{
			Phase: s.Phase, Time: s.CompletionTime.UTC(), Reason: s.reported.Reason, Message: s.reported.Message,
			WaitsFor: s.Delivery.WaitsFor, Delivery: s.Delivery.State, Code: s.Delivery.LastError.Code, Task: s.TaskID,
		}
	case hasOwnTask && dec.status.TaskID == "" && dec.needsEndpointOfFoundTask(s):
		j.FoundAt = dec.Agent.Endpoint
	}
}

// needsEndpointOfFoundTask reports whether the journal has to say where the task is that a draft binds. An attempt says
// that, unless a lookup has found the task at another endpoint. That endpoint doesn't matter if the task has ended.
func (dec *decision) needsEndpointOfFoundTask(s *statusDraft) bool {
	sent := dec.Calls[CallKey{Operation: wire.SendMessage}]
	isFromResponse := sent != nil && sent.Task != nil
	return !isFromResponse && dec.taskEndpoint() != dec.Agent.Endpoint && (dec.attempt == nil || !s.State.Terminal())
}

func isSameResolution(a, b *v1alpha1.ResolutionStatus) bool { return equality.Semantic.DeepEqual(a, b) }

// taskEndpoint returns the digest of the endpoint that has the task; empty if the journal doesn't say.
func (dec *decision) taskEndpoint() string {
	if dec.record.FoundAt != "" || dec.attempt == nil {
		return dec.record.FoundAt
	}
	return dec.attempt.Endpoint
}

// restoreEnd writes the status that the journal's end describes, after a crash between the two writes or a restore.
func (dec *decision) restoreEnd() Step {
	s, end := dec.newDraft(), dec.record.End
	dec.recordAttempt(s)
	s.Delivery.State, s.Delivery.LastError = end.Delivery, v1alpha1.DeliveryError{Code: shorten(end.Code)}
	s.CompletionTime = stampTime(end.Time)
	switch {
	case end.Phase != v1alpha1.PhaseCompleted:
	case !dec.record.IsReply():
		s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
			Message: "the status has no results, and the agent can't show them again",
		}
	case isTaskOf(end.Task, dec.Related.Job):
		s.TaskID = end.Task
	}
	s.report(&record.Report{Phase: end.Phase, Reason: end.Reason, Message: end.Message, WaitsFor: end.WaitsFor})
	return cmp.Or[Step](dec.planUpdateWithOutcome(s), Wait{})
}
