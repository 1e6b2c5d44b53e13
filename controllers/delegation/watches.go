// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/watches"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file defines which events trigger a reconcile of which Delegation.

// SetupWithManager registers the controller, its watches and its indexes.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	if err := indexContexts(mgr); err != nil {
		return err
	}
	r.lastStops = utilcache.NewExpiring()
	queue := watches.NewDelayedQueue()
	r.Agents.Polls.Enqueue = queue.AddAfter
	r.Agents.Places.Wake = func(name types.NamespacedName) { queue.AddAfter(name, 0) }
	b := ctrl.NewControllerManagedBy(mgr)
	if r.Agents.WorksEverywhere() {
		b.WatchesMetadata(&corev1.Namespace{}, handler.EnqueueRequestsFromMapFunc(r.mapNamespace),
			builder.WithPredicates(predicate.LabelChangedPredicate{}))
	}
	watches.AddSecrets(b, r.Agents, r.mapSource(auth.KindSecret))
	options := workers.FairOptions(workerCount, r)
	options.RateLimiter = workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](
		5*time.Millisecond, writeBackoff.Max)
	options.LogConstructor = func(req *reconcile.Request) logr.Logger { // with the keys that the audit log has too
		log := mgr.GetLogger().WithValues("controller", "delegation")
		if req == nil {
			return log
		}
		return log.WithValues("namespace", req.Namespace, "delegation", req.Name)
	}
	return b.Named("delegation").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(watches.IgnoreNotifier, ignoreFinished)).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapDependents),
			builder.WithPredicates(watches.IgnoreInitialList, watches.IgnoreNotifier)).
		Watches(&v1alpha1.Delegation{}, handler.Funcs{UpdateFunc: r.onStop}).
		Watches(&v1alpha1.Delegation{}, r.countPlaces()).
		Watches(&v1alpha1.RemoteAgent{}, handler.EnqueueRequestsFromMapFunc(r.mapAgent),
			builder.WithPredicates(predicate.Funcs{UpdateFunc: hasChangedBeyondContact})).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapSource(auth.KindConfigMap))).
		WatchesRawSource(queue).
		WithOptions(options).
		Complete(r)
}

// EstimateReconcileBytes implements workers.BudgetedReconciler. It counts what the cache has dropped, because the API server
// returns the whole object after each write. The size of a finished Delegation is unknown, so it assumes a large one.
func (r *Reconciler) EstimateReconcileBytes(name types.NamespacedName) int {
	const finishedBytes = 512 << 10
	d, _ := cache.GetDelegation(context.Background(), r.Client, name.Namespace, name.Name,
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	switch {
	case d == nil, canSkipReconcile(d):
		return 0
	case record.IsDone(d):
		return finishedBytes
	}
	return cache.DroppedBytes(d)
}

// ReleaseWhilePostponed implements workers.BudgetedReconciler. It releases the Delegation's slot at the agent, which
// Delegations of other namespaces may be waiting for.
func (r *Reconciler) ReleaseWhilePostponed(name types.NamespacedName) {
	r.Agents.ReleaseSlot(name)
}

// onStop enqueues nothing. It interrupts a reconcile that is blocked in a call to the agent, and so can't see
// that its Delegation was deleted, canceled or resolved.
func (r *Reconciler) onStop(
	_ context.Context, e event.UpdateEvent, _ workqueue.TypedRateLimitingInterface[reconcile.Request],
) {
	r.interruptCall(e.ObjectNew.(*v1alpha1.Delegation))
}

// ignoreFinished filters out the events of Delegations that need no reconcile: the many finished ones in the initial
// list, and the update that finishes a Delegation with a task. If another replica made that update, this process frees
// its memory in the reconcile of the next scheduled poll.
var ignoreFinished = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool {
		return !e.IsInInitialList || !canSkipReconcile(e.Object.(*v1alpha1.Delegation))
	},
	UpdateFunc: func(e event.UpdateEvent) bool {
		return e.ObjectOld.(*v1alpha1.Delegation).Status.TaskID == "" || !canSkipReconcile(e.ObjectNew.(*v1alpha1.Delegation))
	},
}

// hasChangedBeyondContact filters out updates of a RemoteAgent that only report the result of recent calls. Each would
// trigger a reconcile of all the agent's Delegations.
func hasChangedBeyondContact(e event.UpdateEvent) bool {
	strip := func(o client.Object) *v1alpha1.RemoteAgent {
		ra := o.(*v1alpha1.RemoteAgent).DeepCopy()
		ra.ResourceVersion, ra.Status.LastContactTime = "", metav1.Time{}
		conditions.RemoveHealth(&ra.Status)
		return ra
	}
	return !equality.Semantic.DeepEqual(strip(e.ObjectOld), strip(e.ObjectNew))
}

// listRequests returns a request for each Delegation under a key of an index. The list may miss a write of this
// process, but that write causes an event of its own.
func (r *Reconciler) listRequests(ctx context.Context, namespace, index, key string) []reconcile.Request {
	listed, err := cache.ListDelegations(ctx, r.Client, namespace, index, key)
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't list Delegations")
	}
	requests := make([]reconcile.Request, len(listed))
	for i := range listed {
		requests[i].NamespacedName = client.ObjectKeyFromObject(&listed[i])
	}
	return requests
}

// mapAgent returns the Delegations of all namespaces that name a RemoteAgent.
func (r *Reconciler) mapAgent(ctx context.Context, o client.Object) []reconcile.Request {
	return r.listRequests(ctx, metav1.NamespaceAll, cache.ByAgent, client.ObjectKeyFromObject(o).String())
}

// mapNamespace returns the Delegations of a Namespace that use a RemoteAgent in another namespace. The Namespace's
// labels decide whether they may.
func (r *Reconciler) mapNamespace(ctx context.Context, o client.Object) []reconcile.Request {
	return r.listRequests(ctx, o.GetName(), cache.ByCrossNamespaceAgent, cache.CrossNamespace)
}

// mapSource returns the Delegations whose message or whose agent's credentials come from a Secret or ConfigMap.
func (r *Reconciler) mapSource(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		requests := r.listRequests(ctx, o.GetNamespace(), cache.BySource, kind+"/"+o.GetName())
		if job := results.FindDelegationName(o.GetName()); job != "" {
			requests = append(requests, r.listRequests(ctx, o.GetNamespace(), cache.BySource, "Delegation/"+job)...)
		}
		for _, agent := range watches.AgentsReferencing(ctx, r.Client, kind, o) {
			requests = append(requests, r.listRequests(ctx, metav1.NamespaceAll, cache.ByAgent, agent.String())...)
		}
		return requests
	}
}

// mapDependents returns the Delegations that may be waiting for a change of the given Delegation. These are the ones
// that refine it, take its results or reply to it, the next ones in its context, and the finished ones whose expiry it
// delays. For a reply, they also include the other replies to the same job.
func (r *Reconciler) mapDependents(ctx context.Context, o client.Object) []reconcile.Request {
	d := o.(*v1alpha1.Delegation)
	requests := slices.Concat(
		r.listRequests(ctx, d.Namespace, cache.ByRefines, d.Name),
		r.listRequests(ctx, d.Namespace, cache.BySource, "Delegation/"+d.Name),
		r.listRequests(ctx, d.Namespace, cache.ByContinues, d.Name),
		r.listNextInContext(ctx, d))
	requests = append(requests, r.listExpiringSources(ctx, d)...)
	if d.Spec.Continues == nil {
		return requests
	}
	// A reply that is still waiting unblocks no other reply. Enqueuing them anyway would make n replies cause n²
	// reconciles. The read doesn't wait for this process's writes, because that would delay all later events.
	now, _ := cache.GetDelegation(ctx, r.Client, d.Namespace, d.Name, client.DisableReadYourWritesConsistency)
	if now != nil && now.UID == d.UID && record.Read(now).IsWaiting() && record.Read(d).IsWaiting() {
		return requests
	}
	return append(requests, r.listRequests(ctx, d.Namespace, cache.ByContinues, d.Spec.Continues.Name)...)
}

// listExpiringSources returns the finished Delegations that d depends on and that have a time to live. They don't
// expire until d has finished.
func (r *Reconciler) listExpiringSources(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	names := cache.RefinedNames(d)
	for _, source := range cache.SourceKeys(d) {
		if name, isDelegation := strings.CutPrefix(source, "Delegation/"); isDelegation {
			names = append(names, name)
		}
	}
	var requests []reconcile.Request
	for _, name := range names {
		source, _ := cache.GetSummary(ctx, r.Client, d.Namespace, name, client.DisableReadYourWritesConsistency)
		if source != nil && source.Lifecycle == record.Done && outbox.HasTTL(source) {
			requests = append(requests, reconcile.Request{NamespacedName: source.Key()})
		}
	}
	return requests
}

// canSkipReconcile reports whether a Delegation is finished and a reconcile would do nothing: it isn't being deleted,
// nothing of it expires, and the status reflects the latest spec.
func canSkipReconcile(d *v1alpha1.Delegation) bool {
	return record.IsDone(d) && d.DeletionTimestamp == nil && !hasTimeToLive(d) &&
		d.Status.ObservedGeneration == d.Generation
}

func hasTimeToLive(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() && outbox.HasTTL(record.Summarize(d))
}
