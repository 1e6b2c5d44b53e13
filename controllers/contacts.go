// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// Each call shows whether its agent is up and accepts the credentials. This file writes that into the RemoteAgent's
// status, and ends the backoff of waiting Delegations when the agent is back.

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

// contact is what this process's calls showed of one generation of a RemoteAgent.
type contact struct {
	uid          types.UID
	generation   int64
	conditions   []metav1.Condition
	lastResponse time.Time
	// wakeCount is how many Delegations the next success wakes; zero if none waits.
	wakeCount int
}

// recordContact notes what a call showed of its agent.
func (r *DelegationReconciler) recordContact(p *pass, result *outbox.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name, m := p.delegation.AgentKey(), p.memory
	c := r.contacts[name]
	if c == nil || c.uid != p.agent.id || c.generation < p.agent.generation {
		c = &contact{uid: p.agent.id, generation: p.agent.generation}
		r.contacts[name] = c
	}
	wasWoken := m.isWoken
	m.waitsFor, m.isWoken = nil, false
	switch {
	case c.generation != p.agent.generation: // the call went to an earlier address
	case slices.Contains(unreachableReasons, result.Reason):
		c.setCondition(v1alpha1.ConditionReachable, metav1.ConditionFalse, result.Reason, result)
		c.wakeCount = 1
		// A call that fails although others succeed keeps its backoff, and so does one with a Retry-After.
		if !wasWoken && result.RetryAfter == 0 {
			m.waitsFor = c
		}
	case result.Outcome == outbox.Unauthorized:
		c.recordResponse(result)
		c.setCondition(v1alpha1.ConditionAuthenticated, metav1.ConditionFalse, result.Reason, result)
	case result.Outcome == outbox.Accepted, result.Outcome == outbox.Absent:
		c.recordResponse(result)
		c.setCondition(v1alpha1.ConditionAuthenticated, metav1.ConditionTrue, "Accepted", result)
		r.wakeWaiting(c)
	case result.Outcome == outbox.Refused, result.Reason == v1alpha1.ReasonTooManyRequests:
		c.recordResponse(result)
	}
	r.enqueueContact(name, contactDelay)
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

// wakeWaiting wakes one Delegation after the first success, and twice as many after each further one. That protects an
// agent that has just started.
func (r *DelegationReconciler) wakeWaiting(c *contact) {
	left := c.wakeCount
	for name, m := range r.memories {
		if left == 0 {
			c.wakeCount *= 2
			return
		}
		if m.waitsFor == c {
			m.waitsFor, m.isWoken = nil, true
			r.Polls.Enqueue(name, 0)
			left--
		}
	}
	c.wakeCount = 0
}

func (r *DelegationReconciler) isWoken(m *memory) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return m.isWoken
}

// writeContact writes a RemoteAgent's status if a condition changed, or if the last contact on record is old.
func (r *DelegationReconciler) writeContact(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, req.NamespacedName, ra); err != nil && !apierrors.IsNotFound(err) {
		return ctrl.Result{}, err
	}
	if !r.applyContact(req.NamespacedName, ra) {
		return ctrl.Result{}, nil
	}
	err := r.Client.Status().Update(ctx, ra)
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{RequeueAfter: conflictRetry}, nil
	}
	return ctrl.Result{}, err
}

// applyContact reports whether it changed the status. The RemoteAgent is empty if it was deleted.
func (r *DelegationReconciler) applyContact(name types.NamespacedName, ra *v1alpha1.RemoteAgent) (hasChanged bool) {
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
