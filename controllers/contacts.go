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
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// contactDelay collects the calls for one write, so that an agent that fails every other call costs few writes.
	contactDelay = 2 * time.Second
	// lastContactInterval is how old status.lastContactTime gets before it is worth a write.
	lastContactInterval = time.Minute
)

// unreachableCodes say that no agent responded, though a gateway in front of it may have.
var unreachableCodes = []wire.Code{
	wire.CodeNameNotResolved, wire.CodeConnectionFailed, wire.CodeTLSFailed, wire.CodeTimeout,
	wire.CodeHTTP2Unavailable, wire.CodeEgressDenied, wire.CodeResponseLost,
	wire.CodeEndpointNotFound, wire.CodeRedirected, "BadGateway", "ServiceUnavailable", "GatewayTimeout",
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
	w := conditions.Writer{Conditions: &c.conditions, Generation: c.generation, Now: result.At}
	switch {
	case c.generation != agent.generation: // the call went to an earlier address
	case slices.Contains(unreachableCodes, result.Code):
		// The agent's own words are left out, since they may be about another namespace's message.
		w.Set(v1alpha1.ConditionReachable, metav1.ConditionFalse, v1alpha1.ReasonAgentUnreachable, fmt.Sprintf(
			"%s failed (%s). Check that the agent runs at status.endpoint.url", result.Operation, result.Code))
	case result.Outcome == wire.Unauthorized:
		c.recordResponse(w)
		w.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, v1alpha1.ReasonAuthenticationFailed,
			"the agent doesn't accept the operator's credentials. Correct spec.authentication or its Secret")
	case result.Outcome == wire.Accepted, result.Outcome == wire.Absent:
		c.recordResponse(w)
		w.Set(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
	case result.Outcome == wire.Refused, result.Code == wire.CodeTooManyRequests:
		c.recordResponse(w)
	}
	r.enqueue(name, contactDelay)
}

func (c *contact) recordResponse(w conditions.Writer) {
	c.lastResponse = w.Now
	w.Set(v1alpha1.ConditionReachable, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "")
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
