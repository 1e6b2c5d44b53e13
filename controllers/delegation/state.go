// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"crypto/sha256"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// delegationState is what this process remembers about a Delegation between reconciles. It is lost at a restart, after
// which the operator recovers from the journal.
type delegationState struct {
	uid types.UID

	// calls holds the results of the calls to the agent.
	calls outbox.Calls
	// retry is the number of the retry that calls belongs to.
	retry int32
	// sentBody describes the message of the last attempt, for comparison with the response.
	sentBody *outbox.Body
	// unwrittenSince is when a reconcile first ended without having written the response, or zero if none is waiting.
	unwrittenSince time.Time
	// failures summarizes the failed attempts of the message.
	failures outbox.Failures

	// lastTaskUpdate is when this process last wrote a change of the task's state or state message.
	lastTaskUpdate time.Time
	// queue is the wait of a new or Pending Delegation for a limit, or the zero value.
	queue queueWait
	// wasQueued is true if the Delegation has ever waited for a limit.
	wasQueued bool
	// rateLimit outlives a reconcile only while the Delegation is queued for a rate token. It may be nil.
	rateLimit *ratelimit.Caller
	// rateLimitAgent is the RemoteAgent that rateLimit belongs to.
	rateLimitAgent types.UID
	// requestGap carries the Gap of rateLimit from one reconcile to the next.
	requestGap time.Duration
	// deletionSeen is when this process first saw the deletion timestamp, plus what extendDeletionTimeout has added.
	deletionSeen time.Time
	// deletionQueued is when the previous reconcile queued the deleted Delegation for a call, or zero if it didn't.
	deletionQueued time.Time
	// receiptDeadline is when a deletion stops waiting for its receipt, or zero if no write of it has failed.
	receiptDeadline time.Time
	// reservedContext is the A2A context that the Delegation reserved most recently.
	reservedContext contextKey
	// lastDecision is the digest of the Delegation's last line in the audit log.
	lastDecision [sha256.Size]byte

	// Only the Delegation's own reconcile uses the fields above. Those below are shared with other goroutines.

	// sending is true from just before the journal write of an attempt until its response is written.
	sending atomic.Bool
	// excluded is true if the namespace may no longer use the agent.
	excluded atomic.Bool
}

func (s *delegationState) beginSending(body outbox.Body) {
	s.sending.Store(true)
	s.sentBody = &body
	s.unwrittenSince = time.Time{}
}

// endSending forgets the response to an attempt, once the status has its outcome.
func (s *delegationState) endSending() {
	delete(s.calls, outbox.CallKey{Operation: wire.SendMessage})
	s.sending.Store(false)
}

// unwrittenResponse returns the response to the last attempt if the status lacks it, and otherwise nil. s may be nil.
func (s *delegationState) unwrittenResponse() *outbox.CallResult {
	if s == nil || s.sentBody == nil {
		return nil
	}

	response := s.calls[outbox.CallKey{Operation: wire.SendMessage}]
	if response == nil || response.Code == wire.CodeJournalWriteFailed {
		return nil
	}

	return response
}

// keepsResponse reports whether a response is being kept for a later reconcile to write.
func (s *delegationState) keepsResponse() bool {
	return !s.unwrittenSince.IsZero() && s.unwrittenResponse() != nil
}

// dropResponses frees the content of all responses, and keeps only their outcomes.
func (s *delegationState) dropResponses() {
	s.calls.DropPayload()
	s.sending.Store(false)
	s.sentBody = nil
	s.unwrittenSince = time.Time{}
}

// forgetEarlierRetry drops the results of calls if a new retry has begun, because they are about the previous message.
func (s *delegationState) forgetEarlierRetry(d *v1alpha1.Delegation) {
	if retry := record.Read(d).Retry.Number; retry != s.retry {
		s.calls = outbox.Calls{}
		s.retry = retry
	}
}

// ensureState returns the state of a Delegation, and creates it if needed.
func (r *Reconciler) ensureState(name types.NamespacedName, uid types.UID) *delegationState {
	r.mu.Lock()
	defer r.mu.Unlock()

	if state := r.states[name]; state != nil && state.uid == uid {
		return state
	}
	r.dropStateLocked(name) // that of a deleted Delegation with the same name

	if r.states == nil {
		r.states = map[types.NamespacedName]*delegationState{}
	}
	r.states[name] = &delegationState{uid: uid, calls: outbox.Calls{}}

	return r.states[name]
}

// forget drops all that this process holds for a Delegation that is finished or gone.
func (r *Reconciler) forget(name types.NamespacedName) {
	r.mu.Lock()
	r.dropStateLocked(name)
	r.mu.Unlock()

	r.Budgets.Admission.Forget(name)
}

// dropStateLocked drops a Delegation's state, together with the reservations that outlive a reconcile.
func (r *Reconciler) dropStateLocked(name types.NamespacedName) {
	state := r.states[name]
	if state == nil {
		return
	}

	r.Agents.Polls.Forget(state.uid)
	r.Budgets.ReleaseSlot(name)
	r.Budgets.ReleaseUnwritten(name)
	r.releaseContext(state)
	state.releaseRateToken()
	delete(r.states, name)
}

// sharedState returns the state of any Delegation, or nil if there is none. The caller may use only its atomic fields.
func (r *Reconciler) sharedState(name types.NamespacedName, uid types.UID) *delegationState {
	r.mu.Lock()
	defer r.mu.Unlock()

	state := r.states[name]
	if state == nil || state.uid != uid {
		return nil
	}

	return state
}

// isSending reports whether this process is sending the message of a Delegation, or has yet to write the response.
func (r *Reconciler) isSending(d *record.Summary) bool {
	state := r.sharedState(d.Key(), d.UID)
	return state != nil && state.sending.Load()
}
