// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file enforces a RemoteAgent's spec.delivery.maxActiveTasks, which works like a semaphore. The agent has that
// many places, and a job must take one before it starts a task. internal/flowcontrol/admission counts them.

// countPlaces returns an event handler that enqueues nothing, and only keeps the count of active tasks current. At
// startup it also rebuilds the queue of waiting jobs. The workers start only after the handler has seen all
// Delegations, so the count is complete before any job asks to start a task.
func (r *Reconciler) countPlaces() handler.Funcs {
	type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, _ queue) {
			d := e.Object.(*v1alpha1.Delegation)
			r.observeActivity(d)
			mayWait := d.Status.Delivery.WaitsFor == v1alpha1.WaitsForPlace ||
				(d.Status.Phase == "" && d.Spec.Continues == nil)
			if e.IsInInitialList && mayWait {
				r.Agents.Places.Enqueue(describeJob(d))
			}
		},
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, _ queue) {
			old, d := e.ObjectOld.(*v1alpha1.Delegation), e.ObjectNew.(*v1alpha1.Delegation)
			if d.Spec.Cancel || d.DeletionTimestamp != nil {
				r.observeStop(old)
			}
			r.observeActivity(d)
		},
		DeleteFunc: func(_ context.Context, e event.DeleteEvent, _ queue) {
			// Observe, unlike Forget, compares versions. A new Delegation with the same name may be active already.
			d := e.Object.(*v1alpha1.Delegation)
			r.observeStop(d)
			r.Agents.Places.Observe(describeJob(d), admission.Activity{ResourceVersion: d.ResourceVersion})
		},
	}
}

func describeJob(d *v1alpha1.Delegation) admission.Job {
	return admission.Job{Name: client.ObjectKeyFromObject(d), Agent: d.AgentKey(), Created: d.CreationTimestamp.Time}
}

// stopKey names the jobs of one namespace at one agent.
type stopKey struct {
	namespace string
	agent     types.NamespacedName
}

// observeStop records that a Delegation has just been canceled or deleted, if it was an unfinished job. old is its
// version before that.
func (r *Reconciler) observeStop(old *v1alpha1.Delegation) {
	if old.Spec.Continues == nil && !old.Spec.Cancel && old.DeletionTimestamp == nil && !record.IsFinished(old) {
		r.lastStops.Set(stopKey{old.Namespace, old.AgentKey()}, r.Clock.Now(), outbox.StopPause)
	}
}

// findLastStop returns the value of outbox.State.LastStop.
func (r *Reconciler) findLastStop(d *v1alpha1.Delegation) time.Time {
	if at, ok := r.lastStops.Get(stopKey{d.Namespace, d.AgentKey()}); ok {
		return at.(time.Time)
	}
	return time.Time{}
}

// observeExclusion frees the place of a job whose namespace may no longer use the agent. Otherwise the agent's owner
// couldn't take the places away from a tenant.
func (r *Reconciler) observeExclusion(ctx context.Context, rc *reconciliation) error {
	isExcluded, err := r.Agents.IsExcluded(ctx, rc.delegation)
	if err == nil && (rc.memory.isExcluded.Swap(isExcluded) || isExcluded) {
		r.observeActivity(rc.delegation)
	}
	return err
}

// observeActivity records whether d counts against its agent's maxActiveTasks.
func (r *Reconciler) observeActivity(d *v1alpha1.Delegation) {
	isActive, until := outbox.IsActive(record.Summarize(d))
	if m := r.findMemory(client.ObjectKeyFromObject(d), d.UID); m != nil && m.isExcluded.Load() {
		isActive, until = false, time.Time{}
	}
	activity := admission.Activity{ResourceVersion: d.ResourceVersion, IsActive: isActive}
	if !until.IsZero() {
		activity.For = until.Sub(r.Clock.Now())
		activity.IsActive = activity.For > 0
	}
	r.Agents.Places.Observe(describeJob(d), activity)
}

// presumeActivity counts a job as active after a write of its journal that may have succeeded. The next version of the
// job shows whether it has.
func (r *Reconciler) presumeActivity(d *v1alpha1.Delegation, limit time.Duration) {
	activity := admission.Activity{ResourceVersion: d.ResourceVersion, IsActive: true, IsPresumed: true, For: limit}
	if d.Spec.Continues == nil {
		r.Agents.Places.Observe(describeJob(d), activity)
	}
}

// reservePlace reserves one of the agent's maxActiveTasks for the job, or queues the job if the agent is at its
// limit.
func (r *Reconciler) reservePlace(rc *reconciliation) {
	rc.place = outbox.AdmissionQueued
	if r.Agents.Places.Acquire(describeJob(rc.delegation), int(rc.agent.MaxActiveTasks)) {
		rc.place = outbox.Admitted
	}
}

// releasePlace ends that reservation when the reconcile ends, unless the job is still queued or will soon try to
// send. A job that has started a task counts as active without a reservation.
func (r *Reconciler) releasePlace(rc *reconciliation) {
	switch {
	case rc.delegation == nil:
		r.Agents.Places.Release(rc.name)
	case rc.awaitsPlace:
	case rc.awaitsSlot, rc.agent.Problem == nil && outbox.KeepsAdmission(record.Summarize(rc.delegation)):
		r.Agents.Places.LeaveQueue(rc.name)
	default:
		r.Agents.Places.Release(rc.name)
	}
}
