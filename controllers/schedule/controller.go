// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package schedule has the DelegationSchedule controller, which creates, cancels and deletes runs. A run is a
// Delegation that a schedule has created. The controller only carries out plans; internal/schedule makes them.
package schedule

import (
	"cmp"
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/controllers/internal/recorder"
	"github.com/delegation-dev/delegation-operator/controllers/internal/undecodable"
	"github.com/delegation-dev/delegation-operator/controllers/internal/watches"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

const (
	// workerCount is the number of concurrent reconciles. A worker may block on an admission webhook.
	workerCount = 8
	// maxPlans ends a reconcile that is stuck in a loop.
	maxPlans = 150
	// eventAction is the action of this controller's Events.
	eventAction = "Schedule"
)

// Reconciler reconciles DelegationSchedules.
type Reconciler struct {
	// Client reads from the cache.
	Client client.Client
	// APIReader reads from the API server.
	APIReader client.Reader
	// Recorder receives the Events about schedules.
	Recorder events.EventRecorder
	// Clock determines which runs are due.
	Clock clock.PassiveClock
	// Agents determines whether a schedule may use its RemoteAgent.
	Agents *agentpool.Pool
	// BucketMissing is true if no bucket is configured.
	BucketMissing bool
}

// Reconcile brings the runs and the status of a schedule up to date.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	sched, err := r.getSchedule(ctx, req.NamespacedName)
	if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := undecodable.Reject(ctx, r.Client, sched, r.Clock.Now()); err != nil {
		return optimistic.RequeueIfStale(err)
	}

	result, err := r.syncRuns(ctx, sched)
	if apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: backoff.AfterConflict}, nil
	}
	return result, client.IgnoreNotFound(err)
}

// getSchedule reads a schedule from the cache, or from the API server if the cache has trimmed its template.
func (r *Reconciler) getSchedule(ctx context.Context, name types.NamespacedName) (*v1alpha1.DelegationSchedule, error) {
	cached := &v1alpha1.DelegationSchedule{}
	if err := r.Client.Get(ctx, name, cached); err != nil {
		return nil, err
	}
	if cache.DroppedBytes(cached) == 0 {
		return cached, nil
	}

	complete := &v1alpha1.DelegationSchedule{}
	if err := r.APIReader.Get(ctx, name, complete); err != nil {
		return nil, err
	}
	return complete, nil
}

// syncRuns makes and applies plans until the schedule has to wait.
func (r *Reconciler) syncRuns(ctx context.Context, sched *v1alpha1.DelegationSchedule) (ctrl.Result, error) {
	input, err := r.adoptAndListRuns(ctx, sched)
	if err != nil {
		return ctrl.Result{}, err
	}

	if err := r.observeAgent(ctx, &input); err != nil {
		return ctrl.Result{}, err
	}
	input.MissingInput, err = r.findMissingInput(ctx, sched)
	if err != nil {
		return ctrl.Result{}, err
	}
	input.BucketMissing = r.BucketMissing

	for range maxPlans {
		plan := schedule.Decide(input)
		if plan.DryRun != nil {
			input.Submitted = true
			input.DryRunRefused = r.dryRun(ctx, plan.DryRun)
			continue
		}

		if err := r.applyPlan(ctx, &input, plan); err != nil {
			return ctrl.Result{}, err
		}
		if plan.Create != nil {
			// The next plan records the outcome in the status.
			continue
		}

		if refusal := cmp.Or(input.Refused, input.DryRunRefused); refusal != nil {
			// Return an error so that the work queue retries with backoff. Even an invalid run may be accepted later,
			// because Invalid is also the default reason of an admission policy.
			return ctrl.Result{}, fmt.Errorf("creating a run: %s", refusal.Message)
		}
		if plan.Until.IsZero() {
			return ctrl.Result{}, nil
		}
		return ctrl.Result{RequeueAfter: max(plan.Until.Sub(r.Clock.Now()), time.Millisecond)}, nil
	}

	return ctrl.Result{}, fmt.Errorf("the schedule still has actions after %d plans", maxPlans)
}

// applyPlan carries out a plan, and updates the input for the next one.
func (r *Reconciler) applyPlan(ctx context.Context, input *schedule.Input, plan schedule.Plan) error {
	// This comes first, because no later plan repeats it once the status is written.
	if plan.StoppedBy != "" {
		r.markStoppingRun(ctx, input.Schedule.Namespace, plan.StoppedBy, input.Now)
	}

	// Update even an unchanged status before any action: the update conflicts if the plan is based on a stale schedule.
	hasActions := plan.Create != nil || len(plan.Cancel) > 0 || len(plan.Delete) > 0
	if hasActions || !equality.Semantic.DeepEqual(input.Schedule.Status, plan.Status) {
		updated := input.Schedule.DeepCopy()
		updated.Status = plan.Status
		if err := r.Client.Status().Update(ctx, updated); err != nil {
			return err
		}
		input.Schedule = updated
	}

	for _, e := range plan.Events {
		recorder.Emit(r.Recorder, input.Schedule, nil, eventAction, e)
	}

	for _, run := range plan.Cancel {
		if err := r.cancelRun(ctx, run.Record.Delegation); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	for _, run := range plan.Delete {
		if run.HasNewerJournal {
			continue // the journal may record a retry that this manager can't see
		}
		if err := optimistic.Delete(ctx, r.Client, run); client.IgnoreNotFound(err) != nil {
			return err
		}
	}

	if plan.Create == nil {
		return nil
	}
	return r.createRun(ctx, input, plan.Create)
}

// SetupWithManager registers the controller and its watches. It requires cache.IndexDelegations.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	indexer := mgr.GetFieldIndexer()
	err := indexer.IndexField(context.Background(), &v1alpha1.DelegationSchedule{}, byReference, referenceKeys)
	if err != nil {
		return err
	}

	// The default backoff grows to 16 minutes, in which a schedule could miss its next runs.
	options := workers.FairOptions(workerCount, nil)
	options.RateLimiter = workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](
		backoff.Reconciles.Min, backoff.Reconciles.Max)

	return ctrl.NewControllerManagedBy(mgr).
		Named("delegationschedule").
		For(&v1alpha1.DelegationSchedule{},
			builder.WithPredicates(predicate.Funcs{UpdateFunc: hasChangedBeyondConditions})).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(mapRun),
			builder.WithPredicates(watches.IgnoreInitialList, watches.IgnoreNotifier)).
		Watches(&v1alpha1.RemoteAgent{}, r.enqueueReferrers(agentKind),
			builder.WithPredicates(watches.IgnoreInitialList, predicate.Funcs{UpdateFunc: hasAgentChanged})).
		WatchesMetadata(&corev1.ConfigMap{}, r.enqueueReferrers(auth.KindConfigMap),
			builder.WithPredicates(watches.IgnoreInitialList)).
		WithOptions(options).
		Complete(r)
}

// mapRun maps a run to its schedule.
func mapRun(_ context.Context, o client.Object) []reconcile.Request {
	name := schedule.OwnerName(o.(*v1alpha1.Delegation))
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: types.NamespacedName{Namespace: o.GetNamespace(), Name: name}}}
}

// hasChangedBeyondConditions filters out updates that only change conditions. Otherwise, reporting a failed creation
// would trigger the next attempt without backoff.
func hasChangedBeyondConditions(e event.UpdateEvent) bool {
	resync := e.ObjectOld.GetResourceVersion() == e.ObjectNew.GetResourceVersion()
	return resync || !equality.Semantic.DeepEqual(withoutConditions(e.ObjectOld), withoutConditions(e.ObjectNew))
}

func withoutConditions(obj client.Object) *v1alpha1.DelegationSchedule {
	sched := obj.(*v1alpha1.DelegationSchedule).DeepCopy()
	sched.ResourceVersion = ""
	sched.ManagedFields = nil
	sched.Status.Conditions = nil
	return sched
}
