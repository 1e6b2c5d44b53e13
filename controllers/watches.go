// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// This file says which events start a pass over which object.

const (
	// A call to an agent occupies a worker, and so does the reading of a card. Slots limit both for each namespace.
	delegationWorkers = 1000
	agentWorkers      = 200
	scheduleWorkers   = 4
	// maxWriteBackoff bounds the pause after failed writes. The default of 1,000 s would go on long after an outage.
	maxWriteBackoff = 30 * time.Second
)

// SetupWithManager registers the controller, its watches and its indexes.
func (r *DelegationReconciler) SetupWithManager(mgr ctrl.Manager) error {
	if err := indexDelegations(mgr); err != nil {
		return err
	}
	queue := newDelayedQueue()
	r.Polls.Enqueue = queue.add
	b := ctrl.NewControllerManagedBy(mgr)
	if r.Agents.worksEverywhere() {
		b.WatchesMetadata(&corev1.Namespace{}, handler.EnqueueRequestsFromMapFunc(r.mapNamespace),
			builder.WithPredicates(predicate.LabelChangedPredicate{}))
	}
	r.Agents.watchSecrets(b, r.mapSource(auth.KindSecret))
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](5*time.Millisecond, maxWriteBackoff)
	return b.Named("delegation").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(ignoreNotifier, needsPass)).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapConversation),
			builder.WithPredicates(afterStart, ignoreNotifier)).
		Watches(&v1alpha1.RemoteAgent{}, handler.EnqueueRequestsFromMapFunc(r.mapAgent),
			builder.WithPredicates(predicate.Funcs{UpdateFunc: hasChangedBeyondContact})).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapSource(auth.KindConfigMap))).
		WatchesRawSource(queue).
		WithOptions(controller.Options{MaxConcurrentReconciles: delegationWorkers, RateLimiter: backoff}).
		Complete(r)
}

// SetupWithManager registers the controller, its watches and its index.
func (r *RemoteAgentReconciler) SetupWithManager(mgr ctrl.Manager) error {
	listReferences := func(o client.Object) []string {
		var values []string
		for _, ref := range auth.References(o.(*v1alpha1.RemoteAgent)) {
			values = append(values, ref.Kind+"/"+ref.Name)
		}
		return values
	}
	err := mgr.GetFieldIndexer().IndexField(context.Background(), &v1alpha1.RemoteAgent{}, byCredentials, listReferences)
	if err != nil {
		return err
	}
	r.retries, r.queue = newCardRetries(), newDelayedQueue()
	b := ctrl.NewControllerManagedBy(mgr)
	r.Agents.watchSecrets(b, r.mapReference(auth.KindSecret))
	return b.Named("remoteagent").
		For(&v1alpha1.RemoteAgent{},
			builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, finalizersChanged))).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapDelegation),
			builder.WithPredicates(afterStart)).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapReference(auth.KindConfigMap))).
		WatchesRawSource(r.queue).
		WithOptions(controller.Options{MaxConcurrentReconciles: agentWorkers}).
		Complete(r)
}

// SetupWithManager registers the controller. Calls start its passes, and a deleted or edited RemoteAgent's cleans up.
func (r *ContactReconciler) SetupWithManager(mgr ctrl.Manager) error {
	queue := newDelayedQueue()
	r.enqueue = queue.add
	return ctrl.NewControllerManagedBy(mgr).Named("contact").
		For(&v1alpha1.RemoteAgent{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		WatchesRawSource(queue).
		Complete(r)
}

// SetupWithManager registers the controller and its watches. Its index is one of those of the Delegations.
func (r *ScheduleReconciler) SetupWithManager(mgr ctrl.Manager) error {
	if err := r.setUpRunOwners(mgr); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).Named("delegationschedule").
		For(&v1alpha1.DelegationSchedule{}, builder.WithPredicates(predicate.Funcs{UpdateFunc: hasChangedBeyondConditions})).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(mapRun),
			builder.WithPredicates(afterStart, ignoreNotifier)).
		WithOptions(controller.Options{MaxConcurrentReconciles: scheduleWorkers}).
		Complete(r)
}

// mapRun returns the schedule that a Delegation is a run of, if any.
func mapRun(_ context.Context, o client.Object) []reconcile.Request {
	name := schedule.FindScheduleName(o.(*v1alpha1.Delegation))
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: types.NamespacedName{Namespace: o.GetNamespace(), Name: name}}}
}

// watchSecrets watches the metadata of Secrets, if the operator may list them. The right to list Secrets is the right
// to read them all, so the operator also works with the right to get single ones. Then it reads them once a minute.
func (a *Agents) watchSecrets(b *builder.Builder, mapped handler.MapFunc) {
	if !a.UnwatchedSecrets {
		b.WatchesMetadata(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(mapped))
	}
}

// needsPass ignores Delegations that need nothing: very many at the start, and each one after its task's last write. If
// another replica made that write, the next poll's pass cleans up here.
var needsPass = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool {
		return !e.IsInInitialList || !needsNoPass(e.Object.(*v1alpha1.Delegation))
	},
	UpdateFunc: func(e event.UpdateEvent) bool {
		return e.ObjectOld.(*v1alpha1.Delegation).Status.TaskID == "" || !needsNoPass(e.ObjectNew.(*v1alpha1.Delegation))
	},
}

// afterStart ignores the objects that exist at the start. Each gets a pass of its own then.
var afterStart = predicate.Funcs{CreateFunc: func(e event.CreateEvent) bool { return !e.IsInInitialList }}

// ignoreNotifier ignores an update that changes nothing but the notifier's record. The cache drops that record from a
// finished Delegation.
var ignoreNotifier = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
	strip := func(o client.Object) v1alpha1.Delegation {
		d := *o.(*v1alpha1.Delegation)
		d.ResourceVersion, d.ManagedFields, d.Annotations = "", nil, maps.Clone(d.Annotations)
		delete(d.Annotations, v1alpha1.NotifiedAnnotation)
		return d
	}
	return !equality.Semantic.DeepEqual(strip(e.ObjectOld), strip(e.ObjectNew))
}}

// finalizersChanged lets the event of a RemoteAgent's own finalizer through, whose write ends a pass.
var finalizersChanged = predicate.Funcs{
	UpdateFunc: func(e event.UpdateEvent) bool {
		return !slices.Equal(e.ObjectOld.GetFinalizers(), e.ObjectNew.GetFinalizers())
	},
}

// hasChangedBeyondContact keeps a RemoteAgent's last contact from starting a pass over all its Delegations.
func hasChangedBeyondContact(e event.UpdateEvent) bool {
	strip := func(o client.Object) *v1alpha1.RemoteAgent {
		ra := o.(*v1alpha1.RemoteAgent).DeepCopy()
		ra.ResourceVersion, ra.Status.LastContactTime = "", metav1.Time{}
		removeContact(&ra.Status)
		return ra
	}
	return !equality.Semantic.DeepEqual(strip(e.ObjectOld), strip(e.ObjectNew))
}

// delayedQueue adds objects to the controller's queue that something happened to outside the API server.
type delayedQueue struct {
	queue workqueue.TypedRateLimitingInterface[reconcile.Request]
	ready chan struct{}
}

// Start implements source.Source.
func (q *delayedQueue) Start(_ context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	q.queue = queue
	close(q.ready)
	return nil
}

func newDelayedQueue() *delayedQueue { return &delayedQueue{ready: make(chan struct{})} }

func (q *delayedQueue) add(name types.NamespacedName, after time.Duration) {
	<-q.ready // passes, and whatever follows from them, begin later
	q.queue.AddAfter(reconcile.Request{NamespacedName: name}, after)
}

// listRequests is listCached for event handlers. If it misses a write of this process, that write has its own event.
func (r *DelegationReconciler) listRequests(ctx context.Context, namespace, index, key string) []reconcile.Request {
	listed, err := listCached(ctx, r.Client, namespace, index, key)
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
func (r *DelegationReconciler) mapAgent(ctx context.Context, o client.Object) []reconcile.Request {
	return r.listRequests(ctx, metav1.NamespaceAll, byAgent, client.ObjectKeyFromObject(o).String())
}

// mapNamespace returns the Delegations of a Namespace, whose labels changed, that name RemoteAgents of others.
func (r *DelegationReconciler) mapNamespace(ctx context.Context, o client.Object) []reconcile.Request {
	return r.listRequests(ctx, o.GetName(), byForeignAgent, foreign)
}

// mapSource returns the Delegations whose message or whose agent's credentials come from a Secret or ConfigMap.
func (r *DelegationReconciler) mapSource(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		requests := r.listRequests(ctx, o.GetNamespace(), bySource, kind+"/"+o.GetName())
		for _, agent := range listAgentsWithReference(ctx, r.Client, kind, o) {
			requests = append(requests, r.listRequests(ctx, metav1.NamespaceAll, byAgent, agent.String())...)
		}
		return requests
	}
}

// mapConversation returns the Delegations that wait for a change of one: those that refine it, take its results or
// reply to it, and for a reply the other replies to its job.
func (r *DelegationReconciler) mapConversation(ctx context.Context, o client.Object) []reconcile.Request {
	d := o.(*v1alpha1.Delegation)
	r.endCallAfterDeletion(d)
	requests := slices.Concat(
		r.listRequests(ctx, d.Namespace, byRefines, d.Name),
		r.listRequests(ctx, d.Namespace, bySource, "Delegation/"+d.Name),
		r.listRequests(ctx, d.Namespace, byContinues, d.Name))
	requests = append(requests, r.listExpiringSources(ctx, d)...)
	if d.Spec.Continues == nil {
		return requests
	}
	// A reply that still waits doesn't concern the others. Otherwise n replies would cause n² passes.
	// An event handler must not wait for writes: all later events would wait too.
	now, _ := findDelegation(ctx, r.Client, d.Namespace, d.Name, client.DisableReadYourWritesConsistency)
	if now != nil && now.UID == d.UID && outbox.IsWaiting(now) && outbox.IsWaiting(d) {
		return requests
	}
	return append(requests, r.listRequests(ctx, d.Namespace, byContinues, d.Spec.Continues.Name)...)
}

// listExpiringSources returns the finished Delegations with a time to live that may have waited for the end of d.
func (r *DelegationReconciler) listExpiringSources(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	names := listRefined(d)
	for _, source := range listSources(d) {
		if name, isDelegation := strings.CutPrefix(source, "Delegation/"); isDelegation {
			names = append(names, name)
		}
	}
	var requests []reconcile.Request
	for _, name := range names {
		source, _ := findDelegation(ctx, r.Client, d.Namespace, name, client.DisableReadYourWritesConsistency)
		if source != nil && source.Spec.TTLSecondsAfterFinished != nil && needsNoAgent(source) {
			requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(source)})
		}
	}
	return requests
}

// mapDelegation returns the RemoteAgent of a Delegation, if that concerns it: the message became several tasks, the
// egress policy denied the connection, or the RemoteAgent is being deleted and waits for it.
func (r *RemoteAgentReconciler) mapDelegation(ctx context.Context, o client.Object) []reconcile.Request {
	d := o.(*v1alpha1.Delegation)
	name := d.AgentKey()
	if !r.Agents.worksIn(name.Namespace) {
		return nil
	}
	isDenied := d.Status.Reason() == v1alpha1.ReasonEgressDenied
	if len(d.Status.Delivery.Duplicates) == 0 && !isDenied {
		ra := &v1alpha1.RemoteAgent{}
		err := r.Client.Get(ctx, name, ra, client.DisableReadYourWritesConsistency)
		if err != nil || ra.DeletionTimestamp == nil {
			return nil
		}
	}
	return []reconcile.Request{{NamespacedName: name}}
}

// mapReference returns the RemoteAgents whose credentials are in a Secret or ConfigMap.
func (r *RemoteAgentReconciler) mapReference(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		return listAgentsWithReference(ctx, r.Client, kind, o)
	}
}

// listAgentsWithReference lists the RemoteAgents whose credentials are in an object.
func listAgentsWithReference(ctx context.Context, c client.Reader, kind string, o client.Object) []reconcile.Request {
	list, reference := &v1alpha1.RemoteAgentList{}, client.MatchingFields{byCredentials: kind + "/" + o.GetName()}
	if err := c.List(ctx, list, client.InNamespace(o.GetNamespace()), reference,
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't list RemoteAgents", "kind", kind, "name", o.GetName())
	}
	var requests []reconcile.Request
	for i := range list.Items {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&list.Items[i])})
	}
	return requests
}
