// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// contactDelay collects the calls for one write, so that an agent that fails every other call costs few writes.
	contactDelay = 2 * time.Second
	// lastContactInterval is how old status.lastContactTime gets before it is worth a write.
	lastContactInterval = time.Minute
)

// unreachableReasons say that no agent responded, though a gateway in front of it may have.
var unreachableReasons = []string{
	v1alpha1.ReasonNameNotResolved, v1alpha1.ReasonConnectionFailed, v1alpha1.ReasonTLSFailed, v1alpha1.ReasonTimeout,
	v1alpha1.ReasonHTTP2Unavailable, v1alpha1.ReasonEgressDenied, v1alpha1.ReasonResponseLost,
	v1alpha1.ReasonEndpointNotFound, v1alpha1.ReasonRedirected, "BadGateway", "ServiceUnavailable", "GatewayTimeout",
}

// ContactReconciler writes what calls have shown into a RemoteAgent's status: whether the agent is up and accepts the
// credentials.
type ContactReconciler struct {
	Client client.Client

	// enqueue starts a pass over a RemoteAgent.
	enqueue func(name types.NamespacedName, after time.Duration)

	mu       sync.Mutex
	contacts map[types.NamespacedName]*contact
}

// contact is what this process's calls showed of one generation of a RemoteAgent.
type contact struct {
	uid          types.UID
	generation   int64
	conditions   []metav1.Condition
	lastResponse time.Time
}

// record notes what a Delegation's call showed of its agent.
func (r *ContactReconciler) record(d *v1alpha1.Delegation, agent *agentView, result *outbox.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.contacts == nil {
		r.contacts = map[types.NamespacedName]*contact{}
	}
	name := d.AgentKey()
	c := r.contacts[name]
	if c == nil || c.uid != agent.id || c.generation < agent.generation {
		c = &contact{uid: agent.id, generation: agent.generation}
		r.contacts[name] = c
	}
	switch {
	case c.generation != agent.generation: // the call went to an earlier address
	case slices.Contains(unreachableReasons, result.Reason):
		c.setCondition(v1alpha1.ConditionReachable, metav1.ConditionFalse, result.Reason, result)
	case result.Outcome == outbox.Unauthorized:
		c.recordResponse(result)
		c.setCondition(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, result.Reason, result)
	case result.Outcome == outbox.Accepted, result.Outcome == outbox.Absent:
		c.recordResponse(result)
		c.setCondition(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, "Accepted", result)
	case result.Outcome == outbox.Refused, result.Reason == v1alpha1.ReasonTooManyRequests:
		c.recordResponse(result)
	}
	r.enqueue(name, contactDelay)
}

func (c *contact) recordResponse(result *outbox.Result) {
	c.lastResponse = result.At
	c.setCondition(v1alpha1.ConditionReachable, metav1.ConditionTrue, "Responded", result)
}

// setCondition leaves the agent's own words out, since they may be about another namespace's message.
func (c *contact) setCondition(kind string, status metav1.ConditionStatus, reason string, result *outbox.Result) {
	message := ""
	switch {
	case status == metav1.ConditionTrue:
	case kind == v1alpha1.ConditionReachable:
		message = fmt.Sprintf("%s failed. Check that the agent runs at status.endpoint.url", result.Operation)
	default:
		message = "the agent doesn't accept the operator's credentials. Correct spec.authentication or its Secret"
	}
	meta.SetStatusCondition(&c.conditions, metav1.Condition{
		Type: kind, Status: status, Reason: reason, Message: message,
		ObservedGeneration: c.generation, LastTransitionTime: metav1.NewTime(result.At),
	})
}

// Reconcile writes a RemoteAgent's status if a condition changed, or if the last contact on record is old.
func (r *ContactReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, req.NamespacedName, ra); client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, err
	}
	if !r.applyContact(req.NamespacedName, ra) {
		return ctrl.Result{}, nil
	}
	return requeueIfStale(r.Client.Status().Update(ctx, ra))
}

// applyContact reports whether it changed the status. The RemoteAgent is empty if it was deleted.
func (r *ContactReconciler) applyContact(name types.NamespacedName, ra *v1alpha1.RemoteAgent) (hasChanged bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, s := r.contacts[name], &ra.Status
	if c == nil || c.uid != ra.UID || c.generation != ra.Generation {
		delete(r.contacts, name)
		return false
	}
	for _, condition := range c.conditions {
		if !meta.IsStatusConditionPresentAndEqual(s.Conditions, condition.Type, condition.Status) {
			hasChanged = meta.SetStatusCondition(&s.Conditions, condition)
		}
	}
	if age := c.lastResponse.Sub(s.LastContactTime.Time); age >= lastContactInterval || (hasChanged && age > 0) {
		s.LastContactTime, hasChanged = metav1.NewTime(c.lastResponse), true
	}
	return hasChanged
}

// removeContact removes the conditions that calls have shown.
func removeContact(s *v1alpha1.RemoteAgentStatus) {
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReachable)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionAuthenticated)
}
