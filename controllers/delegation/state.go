// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"crypto/sha256"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// delegationState is what this process remembers about a Delegation between reconciles. It is lost at a restart, after
// which the operator recovers from the journal.
type delegationState struct {
	uid types.UID

	caller.Memory

	// queue is the wait of a new or Pending Delegation for a limit, or the zero value.
	queue queueWait
	// wasQueued is true if the Delegation has ever waited for a limit, except for a call during outbox.StopPause.
	wasQueued bool
	// rateLimit outlives a reconcile only while the Delegation is queued for a rate token. It may be nil.
	rateLimit *ratelimit.Caller
	// rateLimitAgent is the RemoteAgent that rateLimit belongs to.
	rateLimitAgent types.UID
	// requestGap carries the Gap of rateLimit from one reconcile to the next.
	requestGap time.Duration
	// deletionQueued is when the previous reconcile queued the deleted Delegation for a call, or zero if it didn't.
	deletionQueued time.Time
	// reservedContext is the A2A context that the Delegation reserved most recently.
	reservedContext contextKey
	// lastDecision is the digest of the Delegation's last line in the audit log.
	lastDecision [sha256.Size]byte
	// lastBuild is nil unless the message includes results, and they have been read.
	lastBuild *rememberedBuild

	// Only the Delegation's own reconcile uses the fields above. Those below are shared with other goroutines.

	// sending is true from just before the journal write of an attempt until its response is written.
	sending atomic.Bool
	// excluded is true if the namespace may no longer use the agent.
	excluded atomic.Bool
	// awaitedMember names a job of valueFrom.resultsOf that is missing or unfinished, or is nil. Until that job changes,
	// changes of the other members need no reconcile.
	awaitedMember atomic.Pointer[string]
	// secrets are the values to redact from the agent's responses. A job's replies use them too.
	secrets secretMemory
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
	r.states[name] = &delegationState{uid: uid}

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

// sharedState returns the state of any Delegation, or nil if there is none. The caller may use only its shared fields.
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
