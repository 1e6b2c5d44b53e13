// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"maps"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Memory is what a process remembers about one Delegation between decisions. It is lost at a restart, after which the
// operator recovers from the journal. The zero value is ready to use. It isn't safe for concurrent use.
type Memory struct {
	// Calls holds the results of the calls to the agent.
	Calls outbox.Calls
	// Failures summarizes the failed attempts of the message.
	Failures outbox.Failures
	// LastTaskUpdate is when this process last wrote a change of the task's state or state message.
	LastTaskUpdate time.Time
	// DeletionSeen is the value of outbox.State.DeletionSeen.
	DeletionSeen time.Time
	// UnwrittenSince is when a reconcile first ended without having written the response, or zero if none is waiting.
	UnwrittenSince time.Time

	// retry is the number of the retry that Calls belongs to.
	retry int32
	// sentBody describes the message of the last attempt, for comparison with the response.
	sentBody *outbox.Body
}

// Observe notes a version of the Delegation that the caller has read, or whose journal it has replaced.
func (m *Memory) Observe(d *v1alpha1.Delegation, now time.Time) {
	m.forgetEarlierRetry(d)
	m.ObserveDeletion(d, now)
}

// forgetEarlierRetry drops the results of calls if a new retry has begun, because they are about the previous message.
func (m *Memory) forgetEarlierRetry(d *v1alpha1.Delegation) {
	if retry := record.Read(d).Retry.Number; retry != m.retry {
		m.Calls = nil
		m.retry = retry
	}
}

// ObserveDeletion notes when the Delegation was first seen with a deletion timestamp.
func (m *Memory) ObserveDeletion(d *v1alpha1.Delegation, now time.Time) {
	if d.DeletionTimestamp != nil && m.DeletionSeen.IsZero() {
		m.DeletionSeen = now
	}
}

// Recall returns the state with the fields that come from the memory, apart from the Body. See [Memory.UnbuiltBody].
func (m *Memory) Recall(state outbox.State) outbox.State {
	state.Calls = m.Calls
	state.Failures = m.Failures
	state.LastTaskUpdate = m.LastTaskUpdate
	state.DeletionSeen = m.DeletionSeen

	return state
}

// UnbuiltBody returns the value of outbox.State.Body for a reconcile that hasn't built the message.
func (m *Memory) UnbuiltBody() outbox.Body {
	if m.UnwrittenResponse() == nil {
		return outbox.Body{NotBuilt: true}
	}

	body := *m.sentBody
	body.Released = true
	return body
}

// BeginSend notes the message of an attempt, just before its journal write.
func (m *Memory) BeginSend(body outbox.Body) {
	m.sentBody = &body
	m.UnwrittenSince = time.Time{}
}

// AddResult keeps the result of a call that has just ended.
func (m *Memory) AddResult(call outbox.Call, result *outbox.CallResult, now time.Time) {
	m.writableCalls().Add(call.Key(), result, now)
	m.Failures.Observe(result)
}

// TakeCalls adds the results of the calls that were made with another memory while a send was open.
func (m *Memory) TakeCalls(other *Memory) {
	maps.Copy(m.writableCalls(), other.Calls)
}

func (m *Memory) writableCalls() outbox.Calls {
	if m.Calls == nil {
		m.Calls = outbox.Calls{}
	}

	return m.Calls
}

// NoteUpdate notes that the caller has written an Update over the old status. If the update has the outcome of an
// attempt, the response is forgotten.
func (m *Memory) NoteUpdate(old *v1alpha1.DelegationStatus, update outbox.Update, now time.Time) {
	if update.WritesOutcome {
		delete(m.Calls, outbox.CallKey{Operation: wire.SendMessage})
	}
	if update.Status.State != old.State || update.Status.StateMessage != old.StateMessage {
		m.LastTaskUpdate = now
	}
}

// UnwrittenResponse returns the response to the last attempt if the status lacks it, and otherwise nil.
func (m *Memory) UnwrittenResponse() *outbox.CallResult {
	if m.sentBody == nil {
		return nil
	}

	response := m.Calls[outbox.CallKey{Operation: wire.SendMessage}]
	if response == nil || response.Code == wire.CodeJournalWriteFailed {
		return nil
	}

	return response
}

// KeepResponse keeps the unwritten response for a later reconcile, and returns when that is due. The delay grows.
func (m *Memory) KeepResponse(now time.Time) time.Time {
	if m.UnwrittenSince.IsZero() {
		m.UnwrittenSince = now
	}

	delay := backoff.Writes.AfterWaiting(now.Sub(m.UnwrittenSince))
	return now.Add(max(delay, time.Second))
}

// EndReconcile frees the content of the responses, and keeps only their outcomes. It spares a response that
// KeepResponse has kept, and reports whether there is one.
func (m *Memory) EndReconcile() (keepsResponse bool) {
	if !m.UnwrittenSince.IsZero() && m.UnwrittenResponse() != nil {
		m.Calls.DropSnapshots()
		return true
	}

	m.Calls.DropPayload()
	m.sentBody = nil
	m.UnwrittenSince = time.Time{}
	return false
}
