// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/controllers/internal/undecodable"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// cardRefresh is how often an agent's card is read again, and cardTimeout limits one read.
	cardRefresh, cardTimeout = 10 * time.Minute, 10 * time.Second
	// A card that can't be read is read again after firstCardRetry, then twice as long each time.
	firstCardRetry, maxCardRetry = 2 * time.Second, 30 * time.Second
	// egressCheckTimeout limits checkEgress, which resolves the endpoint's host name.
	egressCheckTimeout = 5 * time.Second
	// lastContactInterval is how old status.lastContactTime must be before it is updated for its own sake.
	lastContactInterval = time.Minute
)

// Reconciler writes the status of RemoteAgents. The status has two sources. An examination checks the
// credentials, reads the agent's card and selects the endpoint. The agent pool reports how the recent calls to
// the agent went. If none has succeeded, a ping follows each examination, so that a wrong token shows before any job.
type Reconciler struct {
	Client client.Client
	Clock  clock.PassiveClock
	Agents *agentpool.Pool

	// retries is the backoff for examinations that have failed, for example because the card couldn't be read.
	retries workqueue.TypedRateLimiter[types.NamespacedName]
	// examinations maps the name of a RemoteAgent to its latest examination.
	examinations sync.Map
}

// Reconcile brings the status of one RemoteAgent up to date.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, req.NamespacedName, ra); err != nil {
		if apierrors.IsNotFound(err) {
			r.forget(req.NamespacedName)
		}
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if last := r.findExamination(req.NamespacedName); last.uid != "" && last.uid != ra.UID {
		r.forget(req.NamespacedName)
	}
	blocking, hasWritten, err := r.syncFinalizer(ctx, ra)
	if hasWritten || err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := undecodable.Reject(ctx, r.Client, ra, r.Clock.Now()); err != nil {
		return optimistic.RequeueIfStale(err)
	}
	status, latest, err := r.examineIfDue(ctx, ra)
	if err != nil {
		return ctrl.Result{}, err
	}
	if len(blocking) > 0 {
		r.newConditionWriter(status).Set(v1alpha1.ConditionReconciling, metav1.ConditionTrue,
			v1alpha1.ReasonWaitingForDelegation, describeBlockedDeletion(blocking))
	}
	contact := r.Agents.Health(ra)
	applyContact(status, contact)
	applyListingLimitation(status, &ra.Status, contact.ListsTasks)
	if err := r.setContractCondition(ctx, ra, status); err != nil {
		return ctrl.Result{}, err
	}
	if !equality.Semantic.DeepEqual(ra.Status, *status) {
		if err := r.writeStatus(ctx, ra, status); err != nil {
			return optimistic.RequeueIfStale(err)
		}
	}
	if last, _ := r.examinations.Swap(req.NamespacedName, latest); last != latest && !isInContact(status) {
		ctx, cancel := context.WithTimeout(ctx, cardTimeout)
		defer cancel()
		r.Agents.CheckHealth(ctx, ra)
	}
	if latest.next.IsZero() {
		return ctrl.Result{}, nil
	}
	return ctrl.Result{RequeueAfter: max(latest.next.Sub(r.Clock.Now()), time.Millisecond)}, nil
}

// writeStatus updates the status. If the API server refuses values from the agent's card, it writes a status that
// reports this instead. Without any status, the agent's Delegations would wait forever.
func (r *Reconciler) writeStatus(
	ctx context.Context, ra *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus,
) error {
	before := ra.Status.Conditions
	ra.Status = *status
	err := r.Client.Status().Update(ctx, ra)
	if !apierrors.IsInvalid(err) {
		return err
	}
	ra.Status = v1alpha1.RemoteAgentStatus{ObservedGeneration: ra.Generation, Conditions: before}
	r.newConditionWriter(&ra.Status).Report(v1alpha1.ReasonWrongEndpoint,
		"the API server refuses what the agent's card says: "+textutil.CleanLine(err.Error())+
			". Give the endpoint in spec.interfaces")
	return r.Client.Status().Update(ctx, ra)
}

// syncFinalizer adds the finalizer, and removes it from a deleted RemoteAgent when no Delegation needs the agent any
// more to cancel its task. It returns the Delegations that block the deletion. If hasWritten is true, the caller should
// return, since the patch triggers another reconcile.
func (r *Reconciler) syncFinalizer(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (blocking []v1alpha1.Delegation, hasWritten bool, err error) {
	change := controllerutil.AddFinalizer
	if ra.DeletionTimestamp != nil {
		if blocking, err = r.listBlockingDelegations(ctx, ra); err != nil || len(blocking) > 0 {
			return blocking, false, err
		}
		change = controllerutil.RemoveFinalizer
	}
	changed := ra.DeepCopy()
	if !change(changed, v1alpha1.InUseFinalizer) {
		return nil, false, nil
	}
	err = optimistic.Patch(ctx, r.Client, changed, ra)
	if apierrors.IsConflict(err) {
		err = nil
	}
	return nil, true, err
}

// listBlockingDelegations lists the unfinished Delegations that may have sent a message to a RemoteAgent. It skips
// those that aren't allowed to use the agent, because any user can add the finalizer to a Delegation.
func (r *Reconciler) listBlockingDelegations(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) ([]v1alpha1.Delegation, error) {
	list, name := &v1alpha1.DelegationList{}, client.ObjectKeyFromObject(ra)
	if err := r.Client.List(ctx, list, client.MatchingFields{cache.ByAgent: name.String()}); err != nil {
		return nil, err
	}
	var blocking []v1alpha1.Delegation
	for i := range list.Items {
		d := &list.Items[i]
		if !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
			continue
		}
		switch allowed, err := r.Agents.Find(ctx, d); {
		case err != nil:
			return nil, err
		case allowed != nil:
			blocking = append(blocking, *d)
		}
	}
	return blocking, nil
}

func (r *Reconciler) newConditionWriter(s *v1alpha1.RemoteAgentStatus) conditions.Writer {
	return conditions.Writer{Conditions: &s.Conditions, Generation: s.ObservedGeneration, Now: r.Clock.Now()}
}

// describeBlockedDeletion returns the message that says which Delegations the deletion of a RemoteAgent waits for.
func describeBlockedDeletion(blocking []v1alpha1.Delegation) string {
	d := &blocking[0]
	return fmt.Sprintf("the deletion waits for %d Delegations that are in progress, such as %s in namespace %s; "+
		"to end that one: kubectl delete delegation -n %s %s", len(blocking), d.Name, d.Namespace, d.Namespace, d.Name)
}

// forget drops what this process holds for a deleted RemoteAgent.
func (r *Reconciler) forget(name types.NamespacedName) {
	r.Agents.ForgetAgent(name, r.findExamination(name).uid)
	r.examinations.Delete(name)
	r.retries.Forget(name)
	telemetry.ForgetAgent(name)
}

const workerCount = 80
