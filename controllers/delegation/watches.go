// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"slices"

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
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/watches"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

// This file defines which events trigger a reconcile of which Delegation.

// workerCount is high because a worker blocks while it calls an agent or waits for an admission webhook. The
// limits for call slots in package flowcontrol are fractions of it.
const workerCount = 1000

type workQueue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// SetupWithManager registers the controller and its watches. It requires the indexes of cache.IndexDelegations.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	if err := indexContexts(mgr); err != nil {
		return err
	}
	if err := mgr.Add(manager.RunnableFunc(r.drainKeptResponses)); err != nil {
		return err
	}
	r.lastStops = utilcache.NewExpiring()

	wakeUps := watches.NewDelayedQueue()
	wake := func(name types.NamespacedName) { wakeUps.AddAfter(name, 0) }
	r.Agents.Polls.Enqueue = wakeUps.AddAfter
	r.Budgets.Wake = wake
	r.Budgets.Admission.Wake = wake

	options := workers.FairOptions(workerCount, r)
	options.LogConstructor = logConstructor(mgr.GetLogger())
	options.RateLimiter = workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](
		backoff.Reconciles.Min, backoff.Reconciles.Max)

	b := ctrl.NewControllerManagedBy(mgr).
		Named("delegation").
		WithOptions(options).
		For(&v1alpha1.Delegation{}, builder.WithPredicates(watches.IgnoreNotifier, ignoreFinished)).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapDependents),
			builder.WithPredicates(watches.IgnoreInitialList, watches.IgnoreNotifier)).
		Watches(&v1alpha1.Delegation{}, r.trackUsage()).
		Watches(&v1alpha1.RemoteAgent{}, r.trackAgents()).
		Watches(&v1alpha1.RemoteAgent{}, handler.EnqueueRequestsFromMapFunc(r.mapAgent),
			builder.WithPredicates(ignoreHealth)).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapSource(auth.KindConfigMap))).
		WatchesRawSource(wakeUps)

	watches.AddSecrets(b, r.Agents, r.mapSource(auth.KindSecret))
	if r.Agents.WatchesAllNamespaces() {
		b.WatchesMetadata(&corev1.Namespace{}, handler.EnqueueRequestsFromMapFunc(r.mapNamespace),
			builder.WithPredicates(predicate.LabelChangedPredicate{}))
	}

	return b.Complete(r)
}

// logConstructor identifies a Delegation by the same keys as the audit log does.
func logConstructor(base logr.Logger) func(*reconcile.Request) logr.Logger {
	logger := base.WithValues("controller", "delegation")

	return func(req *reconcile.Request) logr.Logger {
		if req == nil {
			return logger
		}
		return logger.WithValues("namespace", req.Namespace, "delegation", req.Name)
	}
}

// EstimateReconcileBytes implements workers.BudgetedReconciler. It counts what the cache has dropped, because the API
// server returns the whole object after each write.
func (r *Reconciler) EstimateReconcileBytes(name types.NamespacedName) int {
	// The size of a finished Delegation is unknown, so assume a large one.
	const finishedBytes = 512 << 10

	d := r.peekDelegation(name)

	switch {
	case d == nil, canSkipReconcile(d):
		return 0
	case record.IsDone(d):
		return finishedBytes
	default:
		return cache.DroppedBytes(d)
	}
}

// ReleaseWhilePostponed implements workers.BudgetedReconciler. It releases the Delegation's call slot, and its
// admission if other namespaces may be waiting for that.
func (r *Reconciler) ReleaseWhilePostponed(name types.NamespacedName) {
	r.Budgets.ReleaseSlot(name)

	// At a private agent, the place would only pass to another job of this namespace, which is postponed too. If the
	// agent is shared later, mapAgent brings the job here again.
	d := r.peekDelegation(name)
	if d != nil && r.Agents.IsPrivate(context.Background(), d) {
		return
	}

	r.Budgets.Admission.Release(name)
}

// peekDelegation returns a Delegation without waiting for the cache, or nil. The caller must not modify it.
func (r *Reconciler) peekDelegation(name types.NamespacedName) *v1alpha1.Delegation {
	d, _ := cache.GetDelegation(context.Background(), r.Client, name.Namespace, name.Name,
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	return d
}

// ignoreFinished filters out the events of Delegations that need no reconcile: the many finished ones in the initial
// list, and the update that finishes a Delegation with a task. If another replica made that update, this process drops
// its state at the next scheduled poll.
var ignoreFinished = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool {
		return !e.IsInInitialList || !canSkipReconcile(e.Object.(*v1alpha1.Delegation))
	},
	UpdateFunc: func(e event.UpdateEvent) bool {
		hadTask := e.ObjectOld.(*v1alpha1.Delegation).Status.TaskID != ""
		return !hadTask || !canSkipReconcile(e.ObjectNew.(*v1alpha1.Delegation))
	},
}

// canSkipReconcile reports whether a Delegation is finished and a reconcile would do nothing.
func canSkipReconcile(d *v1alpha1.Delegation) bool {
	upToDate := d.Status.ObservedGeneration == d.Generation && d.DeletionTimestamp == nil
	needsUpgrade := record.NeedsMigration(d) || record.LacksOutcome(d)
	hasPendingWork := hasTTL(d) || needsUpgrade

	return upToDate && record.IsDone(d) && !hasPendingWork
}

func hasTTL(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() && outbox.HasTTL(record.Summarize(d))
}

// ignoreHealth filters out updates of a RemoteAgent that only report the result of recent calls. Each would trigger a
// reconcile of all the agent's Delegations.
var ignoreHealth = predicate.Funcs{
	UpdateFunc: func(e event.UpdateEvent) bool {
		return !equality.Semantic.DeepEqual(withoutHealth(e.ObjectOld), withoutHealth(e.ObjectNew))
	},
}

func withoutHealth(o client.Object) *v1alpha1.RemoteAgent {
	ra := o.(*v1alpha1.RemoteAgent).DeepCopy()
	ra.ResourceVersion = ""
	ra.Status.LastContactTime = metav1.Time{}
	conditions.RemoveHealth(&ra.Status)
	conditions.RemoveSummary(&ra.Status)

	return ra
}

// mapAgent returns the Delegations, in all namespaces, that refer to a RemoteAgent. The change may let many jobs start,
// so it first puts them into the agent's queue.
func (r *Reconciler) mapAgent(ctx context.Context, o client.Object) []reconcile.Request {
	delegations := r.listDelegations(ctx, metav1.NamespaceAll, cache.ByAgent, client.ObjectKeyFromObject(o).String())
	for i := range delegations {
		r.enqueueIfReady(&delegations[i])
	}

	return requestsFor(delegations)
}

// mapNamespace returns the Delegations of a Namespace that use a RemoteAgent in another namespace. The Namespace's
// labels determine whether they may.
func (r *Reconciler) mapNamespace(ctx context.Context, o client.Object) []reconcile.Request {
	return r.listRequests(ctx, o.GetName(), cache.ByCrossNamespaceAgent, cache.CrossNamespace)
}

// mapSource returns the Delegations whose message or whose agent's credentials come from a Secret or ConfigMap.
func (r *Reconciler) mapSource(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		requests := r.listRequests(ctx, o.GetNamespace(), cache.BySource, kind+"/"+o.GetName())

		if job := results.DelegationName(o.GetName()); job != "" {
			woken := r.listWokenByJob(ctx, o.GetNamespace(), cache.BySource, cache.ResultKey(job), job)
			requests = append(requests, woken...)
		}

		for _, agent := range watches.AgentsReferencing(ctx, r.Client, kind, o) {
			requests = append(requests, r.listRequests(ctx, metav1.NamespaceAll, cache.ByAgent, agent.String())...)
		}

		return requests
	}
}

// mapDependents returns the Delegations that may be waiting for a change of the given Delegation.
func (r *Reconciler) mapDependents(ctx context.Context, o client.Object) []reconcile.Request {
	d := o.(*v1alpha1.Delegation)

	return slices.Concat(
		r.listWokenByJob(ctx, d.Namespace, cache.ByDependency, d.Name, d.Name),
		r.listNextInContext(ctx, d),
		r.listExpiringSources(ctx, d),
		r.listWokenByReply(ctx, d),
	)
}

// listExpiringSources lists the finished Delegations whose TTL is on hold until d has finished.
func (r *Reconciler) listExpiringSources(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	sources, _ := r.listByContext(ctx, d, retention.SharedContexts(d))
	for _, name := range retention.ReferencedNames(d) {
		source, _ := cache.GetSummary(ctx, r.Client, d.Namespace, name, client.DisableReadYourWritesConsistency)
		sources = append(sources, source)
	}

	var requests []reconcile.Request
	for _, source := range sources {
		if source != nil && source.Lifecycle == record.Done && outbox.HasTTL(source) {
			requests = append(requests, reconcile.Request{NamespacedName: source.Key()})
		}
	}

	return requests
}

// listWokenByReply lists the job of d and its other replies, if d is a reply whose change concerns them.
func (r *Reconciler) listWokenByReply(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	if d.Spec.Continues == nil {
		return nil
	}
	jobName := types.NamespacedName{Namespace: d.Namespace, Name: d.Spec.Continues.Name}

	// These reads don't wait for the process's own writes, because that would delay all later events.
	change := caller.ReplyEvent{Reply: d, Current: r.peekDelegation(client.ObjectKeyFromObject(d))}
	job := r.peekDelegation(jobName)

	var requests []reconcile.Request
	if change.WakesOtherReplies() {
		requests = r.listRequests(ctx, d.Namespace, cache.ByContinues, jobName.Name)
	}
	if change.WakesJob(job) {
		requests = append(requests, reconcile.Request{NamespacedName: jobName})
	}

	return requests
}

// listRequests returns a request for each Delegation under an index key.
func (r *Reconciler) listRequests(ctx context.Context, namespace, index, key string) []reconcile.Request {
	return requestsFor(r.listDelegations(ctx, namespace, index, key))
}

// listDelegations lists the Delegations under an index key. The list may miss a write of this process, but that write
// causes an event of its own.
func (r *Reconciler) listDelegations(ctx context.Context, namespace, index, key string) []v1alpha1.Delegation {
	delegations, err := cache.ListDelegations(ctx, r.Client, namespace, index, key)
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't list Delegations")
	}

	return delegations
}

func requestsFor(delegations []v1alpha1.Delegation) []reconcile.Request {
	requests := make([]reconcile.Request, len(delegations))
	for i := range delegations {
		requests[i].NamespacedName = client.ObjectKeyFromObject(&delegations[i])
	}

	return requests
}
