// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells the admission pool which jobs count against their agent's spec.delivery.maxActiveTasks.

// trackActivity returns an event handler that enqueues nothing, and only keeps the admission pool up to date. The
// workers start after the handler has seen all Delegations, so the count is complete before the first job is admitted.
func (r *Reconciler) trackActivity() handler.Funcs {
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, _ workQueue) {
			d := e.Object.(*v1alpha1.Delegation)

			r.observeActivity(d)
			if e.IsInInitialList && mayBeQueued(d) {
				r.Budgets.Admission.Enqueue(admissionJob(d))
			}
		},

		UpdateFunc: func(_ context.Context, e event.UpdateEvent, _ workQueue) {
			d := e.ObjectNew.(*v1alpha1.Delegation)

			if isStopped(d) {
				r.observeStop(e.ObjectOld.(*v1alpha1.Delegation))
			}
			r.observeActivity(d)
		},

		DeleteFunc: func(_ context.Context, e event.DeleteEvent, _ workQueue) {
			d := e.Object.(*v1alpha1.Delegation)

			r.observeStop(d)
			// Observe, unlike Forget, compares versions. A new Delegation with the same name may already be active.
			r.Budgets.Admission.Observe(admissionJob(d), admission.Activity{ResourceVersion: d.ResourceVersion})
		},
	}
}

func admissionJob(d *v1alpha1.Delegation) admission.Job {
	return admission.Job{Name: client.ObjectKeyFromObject(d), Agent: d.AgentKey(), Created: d.CreationTimestamp.Time}
}

// mayBeQueued reports whether a Delegation belongs in the admission queue that is rebuilt at startup.
func mayBeQueued(d *v1alpha1.Delegation) bool {
	newJob := d.Status.Phase == "" && d.Spec.Continues == nil
	return newJob || d.Status.Delivery.WaitsFor == v1alpha1.WaitsForAdmission
}

// observeActivity records whether d counts against its agent's maxActiveTasks.
func (r *Reconciler) observeActivity(d *v1alpha1.Delegation) {
	r.Budgets.Admission.Observe(admissionJob(d), r.activityOf(d))
}

func (r *Reconciler) activityOf(d *v1alpha1.Delegation) admission.Activity {
	activity := admission.Activity{ResourceVersion: d.ResourceVersion}

	state := r.sharedState(client.ObjectKeyFromObject(d), d.UID)
	if state != nil && state.excluded.Load() {
		return activity
	}

	activity.Active = outbox.IsActive(record.Summarize(d))

	return activity
}

// presumeActivity counts a job as active after a journal write that may have succeeded. The job's next version shows
// whether it has.
func (r *Reconciler) presumeActivity(d *v1alpha1.Delegation, limit time.Duration) {
	if d.Spec.Continues != nil {
		return
	}

	r.Budgets.Admission.Observe(admissionJob(d), admission.Activity{
		ResourceVersion: d.ResourceVersion,
		Active:          true,
		For:             limit,
		Presumed:        true,
	})
}

// observeExclusion stops counting a job whose namespace may no longer use the agent. Otherwise the agent's owner
// couldn't take its capacity back from a tenant.
func (r *Reconciler) observeExclusion(ctx context.Context, rc *reconciliation) error {
	excluded, err := r.Agents.IsExcluded(ctx, rc.delegation)
	if err != nil {
		return err
	}

	wasExcluded := rc.state.excluded.Swap(excluded)
	if excluded || wasExcluded {
		r.observeActivity(rc.delegation)
	}

	return nil
}

// stopKey identifies the jobs of one namespace at one agent.
type stopKey struct {
	namespace string
	agent     types.NamespacedName
}

func isStopped(d *v1alpha1.Delegation) bool {
	return d.Spec.Cancel || d.DeletionTimestamp != nil
}

// observeStop records that an unfinished job has just been canceled or deleted. old is its previous version.
func (r *Reconciler) observeStop(old *v1alpha1.Delegation) {
	if old.Spec.Continues != nil || isStopped(old) || record.IsFinished(old) {
		return
	}

	r.lastStops.Set(stopKey{old.Namespace, old.AgentKey()}, r.Clock.Now(), outbox.StopPause)
}

// lastStop returns the value of outbox.State.LastStop.
func (r *Reconciler) lastStop(d *v1alpha1.Delegation) time.Time {
	stopped, ok := r.lastStops.Get(stopKey{d.Namespace, d.AgentKey()})
	if !ok {
		return time.Time{}
	}

	return stopped.(time.Time)
}
