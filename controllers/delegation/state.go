// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"crypto/sha256"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// delegationState is what this process keeps in memory about a Delegation between reconciles. It is lost at a restart,
// after which the operator recovers from the journal.
type delegationState struct {
	uid types.UID
	// calls has the results of the calls to the agent. They belong to the retry whose number is in retry.
	calls outbox.Calls
	retry int32
	// sentBody describes the message of the last attempt, for comparison with the response. It is nil after the
	// response has been written.
	sentBody *outbox.Body
	// unwrittenSince is when a reconcile first failed to write the response, which is still in calls. It is zero if no
	// response is waiting.
	unwrittenSince time.Time
	// isSending is true from just before the journal write of an attempt until its response is written. It is atomic
	// because the reconcile of a job reads it for the job's reply.
	isSending atomic.Bool
	// isExcluded says that the namespace may no longer use the agent. It is atomic because an event handler reads it.
	isExcluded atomic.Bool
	// lastTaskUpdate is when this process last wrote a change of the task's state or state message.
	lastTaskUpdate time.Time
	// queuedSince is when a Delegation without a status began to wait for a slot; zero once it has one.
	queuedSince time.Time
	// deletionSeen is when this process first saw the deletion timestamp.
	deletionSeen time.Time
	// reservedContext is the A2A context that the Delegation has reserved most recently.
	reservedContext contextKey
	// lastDecision is the digest of the last line that logDecision has written for the Delegation.
	lastDecision [sha256.Size]byte
	// call is the call to the agent that is in progress, or the zero value.
	call runningCall
}

type runningCall struct {
	cancel context.CancelFunc
	// canLookUp is true if a lookup can find the job's task, so that the response isn't the only way to get its id.
	canLookUp bool
}

// findUnwrittenResponse returns the result of the last attempt if it isn't in the status yet, and otherwise nil.
func (m *delegationState) findUnwrittenResponse() *outbox.CallResult {
	if m == nil || m.sentBody == nil {
		return nil
	}
	if r := m.calls[outbox.CallKey{Operation: wire.SendMessage}]; r != nil && r.Code != wire.CodeJournalWriteFailed {
		return r
	}
	return nil
}

// forgetEarlierRetry drops the results of calls if a new retry has begun, because they are about the previous message.
func (m *delegationState) forgetEarlierRetry(d *v1alpha1.Delegation) {
	if retry := record.Read(d).Retry.Number; retry != m.retry {
		m.calls, m.retry = outbox.Calls{}, retry
	}
}

// ensureMemory returns the memory of a Delegation, and creates it if needed. It replaces the memory of a deleted
// Delegation that had the same name.
func (r *Reconciler) ensureMemory(name types.NamespacedName, uid types.UID) *delegationState {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.memories[name]
	if m != nil && m.uid == uid {
		return m
	}
	if m != nil {
		r.Agents.ForgetDelegation(name, m.uid)
		r.releaseContext(m)
	}
	if r.memories == nil {
		r.memories = map[types.NamespacedName]*delegationState{}
	}
	m = &delegationState{uid: uid, calls: outbox.Calls{}}
	r.memories[name] = m
	return m
}

func (r *Reconciler) forgetDelegation(name types.NamespacedName) {
	r.Agents.Places.Forget(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.memories[name]; m != nil {
		r.Agents.ForgetDelegation(name, m.uid)
		r.releaseContext(m)
		delete(r.memories, name)
	}
}

// findMemory returns the memory of a Delegation; nil if there is none. Only its atomic fields may be read.
func (r *Reconciler) findMemory(name types.NamespacedName, uid types.UID) *delegationState {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.memories[name]; m != nil && m.uid == uid {
		return m
	}
	return nil
}

// isSending reports whether this process is sending the message of a Delegation, or has yet to write the response.
func (r *Reconciler) isSending(d *record.Summary) bool {
	m := r.findMemory(d.Key(), d.UID)
	return m != nil && m.isSending.Load()
}

func (r *Reconciler) setRunningCall(m *delegationState, call runningCall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.call = call
}

// interruptCall cancels the call in progress if a person has ended, deleted or canceled its Delegation, because no
// other reconcile can start while the call blocks. After a deletion or a cancel, the call still gets callGracePeriod. A
// canceled Delegation keeps waiting if only the response can tell it which task to cancel.
func (r *Reconciler) interruptCall(d *v1alpha1.Delegation) {
	want := d.Spec.Resolution
	isEnded := want != nil && want.Action.Ends() && record.Read(d).ExplainRefusedResolution(*want) == ""
	r.mu.Lock()
	defer r.mu.Unlock()
	switch m := r.memories[client.ObjectKeyFromObject(d)]; {
	case m == nil, m.uid != d.UID, m.call.cancel == nil:
	case isEnded:
		m.call.cancel()
	case d.DeletionTimestamp != nil, d.Spec.Cancel && m.call.canLookUp:
		time.AfterFunc(callGracePeriod, m.call.cancel)
	}
}
