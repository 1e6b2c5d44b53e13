// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
)

// pingSchedule is the backoff of an agent's pings. The zero value means that a ping is due.
type pingSchedule struct {
	next  time.Time
	delay time.Duration
}

// pingIfDue pings an agent whose health is in doubt, and writes the result to its status. It returns the time of the
// next ping, or zero if none is needed.
func (r *Reconciler) pingIfDue(ctx context.Context, agent *v1alpha1.RemoteAgent) (time.Time, error) {
	name := client.ObjectKeyFromObject(agent)
	stored, _ := r.pings.Load(name)
	schedule, _ := stored.(pingSchedule)

	if r.needsPing(agent) && !r.Clock.Now().Before(schedule.next) {
		r.Agents.CheckHealth(ctx, agent)

		schedule.delay = min(max(2*schedule.delay, initialBackoff), maxBackoff)
		schedule.next = r.Clock.Now().Add(schedule.delay)
		r.pings.Store(name, schedule)

		if err := r.updateWithHealth(ctx, agent, agent.Status.DeepCopy()); err != nil {
			return time.Time{}, err
		}
	}

	if !r.needsPing(agent) {
		r.pings.Delete(name)
		return time.Time{}, nil
	}
	return schedule.next, nil
}

// needsPing reports whether a configured agent may become ready, or has had a failure that a ping can confirm.
func (r *Reconciler) needsPing(agent *v1alpha1.RemoteAgent) bool {
	if !isConfigured(&agent.Status) || !agentpool.CanPing(agent) {
		return false
	}

	ready := v1alpha1.ReadyReason(agent.Status.Conditions) == v1alpha1.ReasonAsExpected
	mayBecomeReady := !ready && agent.DeletionTimestamp == nil

	return mayBecomeReady || r.Agents.Health(agent).Suspect
}
