// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// permits holds what one reconcile has acquired from flow control. A step acquires what it needs, and
// Reconciler.release returns whatever is left, however the reconcile ends. Package flowcontrol lists the waits.
type permits struct {
	budgets *flowcontrol.Budgets
	holder  types.NamespacedName

	// admitted is true if the job has a place in the agent's limits.
	admitted bool
	// hadSlot is true if the reconcile has had a call slot.
	hadSlot bool
	// hasCalled is true if the reconcile has begun a call to the agent.
	hasCalled bool
	// responses is nil before the first call.
	responses *agentclient.Reservation

	// waitsFor is the permit for which the Delegation is queued when the reconcile ends. It keeps its position there,
	// and the permits that precede that one.
	waitsFor permit
}

// permit names one of the permits that a message acquires one after the other.
type permit int

const (
	noPermit permit = iota
	admissionPermit
	slotPermit
	ratePermit
)

// release returns everything that a reconcile holds, except what the Delegation's next reconcile needs.
func (r *Reconciler) release(rc *reconciliation) {
	if rc.permits.waitsFor < slotPermit {
		r.Budgets.ReleaseSlot(rc.name)
	}
	if rc.permits.waitsFor < admissionPermit {
		r.Budgets.Admission.Release(rc.name)
	}
	r.Budgets.ReleaseWrite(rc.name)
	rc.permits.releaseResponseMemory()

	if rc.state == nil {
		return // the Delegation wasn't loaded
	}

	if rc.permits.waitsFor < ratePermit {
		rc.state.releaseRateToken()
	}

	// After an attempt, the A2A context stays reserved until the cache shows that attempt.
	if !rc.attempted {
		r.releaseContext(rc.state)
	}

	keepsResponse := rc.state.EndReconcile()
	if keepsResponse {
		r.keptResponses.Store(rc.name, struct{}{})
		return
	}
	rc.state.sending.Store(false)
	r.Budgets.ReleaseUnwritten(rc.name)
}

// queuedError ends a reconcile whose Delegation waits for a call slot or for the agent's rate limit.
type queuedError struct {
	// limit is what the Delegation waits for.
	limit record.Limit
	// until is when to decide again even if it isn't woken. Zero means never.
	until time.Time
}

func (*queuedError) Error() string { return "the call is throttled by the agent's limits" }

// acquireSlot takes a call slot, together with the memory for a message. If none is free, it queues the Delegation and
// returns a *queuedError.
func (rc *reconciliation) acquireSlot(slot flowcontrol.Slot, until time.Time) error {
	urgentFrom := outbox.UrgentFrom(rc.delegation, rc.related)
	slot.Urgent = !urgentFrom.IsZero() && !rc.loadedAt.Before(urgentFrom)

	// Nothing else wakes a queued reply when it becomes urgent.
	urgentFirst := until.IsZero() || urgentFrom.Before(until)
	if urgentFirst && urgentFrom.After(rc.loadedAt) {
		until = urgentFrom
	}

	if !rc.permits.trySlot(&rc.agent, slot) {
		rc.permits.waitsFor = slotPermit
		return &queuedError{limit: rc.permits.budgets.SlotLimit(rc.name), until: until}
	}

	rc.permits.waitsFor = noPermit
	rc.permits.hadSlot = true

	return nil
}

// queueWait returns the wait that may have to be reported. A wait for a call is over once the reconcile has had a slot,
// which the status write would give up.
func (rc *reconciliation) queueWait() outbox.QueueWait {
	wait := rc.state.queue.QueueWait
	wait.ForCall = wait.ForCall && !rc.permits.hadSlot
	return wait
}

func (p *permits) trySlot(agent *agentpool.Agent, slot flowcontrol.Slot) bool {
	slot.Agent = agent.UID
	slot.Limits = agent.Limits
	slot.Admitted = p.admitted

	return p.budgets.TryAcquireSlot(p.holder, slot)
}

// slotFor returns the slot that a call needs. The memory of a message that is already built stays reserved.
func (rc *reconciliation) slotFor(call outbox.Call, priority fair.Priority) flowcontrol.Slot {
	slot := flowcontrol.Slot{Class: rc.slotClass(call.ForSend, priority), Priority: priority}
	if rc.message.reservesMemory() {
		slot.MessageBytes = rc.message.bytes
	}

	return slot
}

func (rc *reconciliation) slotClass(forSend bool, priority fair.Priority) flowcontrol.SlotClass {
	switch {
	case !forSend && priority == fair.ForCancel:
		return flowcontrol.Cancellation
	case !forSend:
		return flowcontrol.ShortCall
	case rc.delegation.Spec.Continues != nil:
		return flowcontrol.ReplySend
	default:
		return flowcontrol.JobSend
	}
}

// shrinkSlot returns the slot's memory beyond the given size.
func (p *permits) shrinkSlot(messageBytes int) {
	p.budgets.ShrinkSlot(p.holder, messageBytes)
}

// releaseSlot frees the call slot early, and drops a large message whose memory was reserved with it.
func (rc *reconciliation) releaseSlot() {
	rc.permits.budgets.ReleaseSlot(rc.name)

	if rc.message != nil && rc.message.isLarge() {
		rc.message.request = nil
		rc.message.recalled = false
	}
}

// acquireForCall takes all permits that a call needs. For a message they include the write permit for its journal. The
// reconcile keeps them if it has to decide again, so that no wait comes between the last decision and the journal
// write.
func (r *Reconciler) acquireForCall(rc *reconciliation, call outbox.Call) error {
	p := &rc.permits
	priority := callPriority(rc.delegation, call.Operation)

	if err := rc.acquireSlot(rc.slotFor(call, priority), call.Until); err != nil {
		return err
	}
	if rc.managerCtx.Err() != nil {
		return errShutdown
	}

	if err := r.requireNoMessagePause(rc, call); err != nil {
		return err
	}
	if err := r.acquireRateToken(rc, priority, call.Until); err != nil {
		return err
	}

	if call.Operation != wire.SendMessage {
		p.budgets.ReleaseWrite(p.holder) // left over if the previous decision was to send
		return nil
	}

	err := p.budgets.AcquireWrite(rc.managerCtx, p.holder, priority)
	if rc.managerCtx.Err() != nil {
		return errShutdown
	}

	return err
}

// withWritePermit runs write while holding one of the namespace's write permits.
func (rc *reconciliation) withWritePermit(ctx context.Context, write func() error) error {
	if err := rc.permits.budgets.AcquireWrite(ctx, rc.name, priorityOf(rc.delegation)); err != nil {
		return err
	}
	defer rc.permits.budgets.ReleaseWrite(rc.name)

	return write()
}

// withSpareSlot makes an optional call, but only if the agent has a free slot and hasn't asked for a pause.
func (rc *reconciliation) withSpareSlot(ctx context.Context, call func(context.Context)) {
	acquired := rc.permits.trySlot(&rc.agent, flowcontrol.Slot{Class: flowcontrol.ShortCall, Priority: fair.ForPoll})
	defer rc.permits.budgets.ReleaseSlot(rc.name)
	if !acquired || rc.rateLimit().RemainingPause() > 0 {
		return
	}

	ctx, stop := rc.yieldToSuccessor(ctx)
	defer stop()
	ctx, cancel := rc.rateLimit().WithTimeout(ctx, agentpool.TaskCallTimeout)
	defer cancel()

	call(ctx)
}

// responseMemory returns the reservation for large responses. It counts against the Delegation's namespace, and during
// a call also against the agent's, so that neither a tenant nor a shared agent can take all of the memory.
func (p *permits) responseMemory(from *agentclient.ResponseMemory, d *v1alpha1.Delegation) *agentclient.Reservation {
	if p.responses == nil {
		p.responses = from.NewReservation(d.Namespace, d.AgentKey().Namespace)
	}

	return p.responses
}

func (p *permits) releaseResponseMemory() {
	if p.responses != nil {
		p.responses.Release()
	}
}

func callPriority(d *v1alpha1.Delegation, operation wire.Operation) fair.Priority {
	if operation == wire.CancelTask {
		return fair.ForCancel
	}

	return priorityOf(d)
}

// priorityOf ranks the calls and writes of a Delegation. Delivering a message is more urgent than polling a task, and a
// task that waits for a user comes last.
func priorityOf(d *v1alpha1.Delegation) fair.Priority {
	stopped := d.Spec.Cancel || d.DeletionTimestamp != nil

	switch {
	case d.Spec.Continues != nil:
		return fair.ForReply
	case d.Status.OpenQuestion() != nil:
		return fair.ForBackground
	case d.Status.TaskID != "":
		return fair.ForPoll
	case stopped && d.Spec.Attempted:
		return fair.ForCancel // its task has to be found before it can be canceled
	default:
		return fair.ForMessage
	}
}
