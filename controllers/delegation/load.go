// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/undecodable"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file loads the inputs of outbox.Next: the Delegation, its agent and the related Delegations.

// loadedState is what a reconcile has loaded. refreshState replaces all of it.
type loadedState struct {
	// loadedAt is when loading ended. If it were the start, a slow API server would make the state too old every time.
	loadedAt   time.Time
	delegation *v1alpha1.Delegation
	// isStripped says that delegation is the cache's stripped copy. It may be summarized and patched, but not updated.
	isStripped bool
	agent      agentpool.Agent
	related    outbox.Related
	memory     *delegationState
}

// refreshState loads the Delegation and all that it depends on, and brings the Delegation's memory up to date. If the
// Delegation doesn't exist or can't be decoded, it drops that memory, empties the state and returns an error. See
// undecodable.Reject for what it writes in the second case.
func (r *Reconciler) refreshState(ctx context.Context, rc *reconciliation) error {
	d, isFirstLoad := &v1alpha1.Delegation{}, rc.memory == nil
	if err := r.Client.Get(ctx, rc.name, d); err != nil {
		if apierrors.IsNotFound(err) {
			r.forgetDelegation(rc.name)
			rc.loadedState = loadedState{}
		}
		return err
	}
	if err := undecodable.Reject(ctx, r.Client, d, r.Clock.Now()); err != nil {
		r.forgetDelegation(rc.name)
		rc.loadedState = loadedState{}
		return err
	}
	rc.loadedState = loadedState{
		delegation: d, isStripped: record.IsDone(d), memory: r.ensureMemory(rc.name, d.UID),
	}
	rc.memory.forgetEarlierRetry(d)
	if isFirstLoad {
		r.releaseContext(rc.memory) // the cache now shows the attempt of the previous reconcile
	}
	if d.DeletionTimestamp != nil && rc.memory.deletionSeen.IsZero() {
		rc.memory.deletionSeen = r.Clock.Now()
	}
	err := r.loadRelations(ctx, rc)
	rc.loadedAt = r.Clock.Now()
	return err
}

// readWholeDelegation replaces the stripped copy by the whole object.
func (r *Reconciler) readWholeDelegation(ctx context.Context, rc *reconciliation) error {
	d, err := cache.GetComplete(ctx, r.APIReader, rc.delegation)
	if err == nil {
		rc.delegation, rc.isStripped = d, false
	}
	return err
}

// loadRelations loads the agent and then the related Delegations. The agent comes first because loading it may need the
// API server, and the Delegations would be outdated by then.
func (r *Reconciler) loadRelations(ctx context.Context, rc *reconciliation) (err error) {
	d := rc.delegation
	if !record.IsDone(d) {
		if rc.agent, err = r.Agents.Connect(ctx, d); err != nil {
			return err
		}
		if err = r.observeExclusion(ctx, rc); err != nil {
			return err
		}
		if rc.related, err = r.readRelated(ctx, d, rc.agent.Endpoint); err != nil {
			return err
		}
		if err = r.loadContext(ctx, rc); err != nil {
			return err
		}
	}
	if hasTimeToLive(d) {
		rc.related.HasDependents, err = cache.HasDependents(ctx, r.Client, d)
	}
	return err
}

// loadContext loads the other Delegations in the context of a job that may still be sent.
func (r *Reconciler) loadContext(ctx context.Context, rc *reconciliation) (err error) {
	d := rc.delegation
	if d.Spec.Continues != nil || d.Status.TaskID != "" || d.DeletionTimestamp != nil || rc.agent.Endpoint == "" {
		return nil
	}
	rc.related.InContext, err = r.findInContext(ctx, d, rc.address(), rc.agent.Endpoint)
	return err
}

// readRelated reads the Delegations that d depends on.
func (r *Reconciler) readRelated(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) (out outbox.Related, err error) {
	job := record.Summarize(d)
	if d.Spec.Continues != nil {
		if job, err = cache.GetSummary(ctx, r.Client, d.Namespace, d.Spec.Continues.Name); err != nil {
			return out, err
		}
		out.Job = job
		if out.Replies, err = cache.ListSummaries(ctx, r.Client, d.Namespace, cache.ByContinues, d.Spec.Continues.Name); err != nil {
			return out, err
		}
	}
	if out.Replier, err = findReplier(ctx, r.Client, job); err != nil {
		return out, err
	}
	if d.Status.TaskID != "" {
		if d.DeletionTimestamp == nil {
			return out, nil
		}
		if out.SameMessage, err = r.findSameMessage(ctx, d, endpoint); err != nil {
			return out, err
		}
		out.SameTask, err = r.findSameTask(ctx, d, endpoint)
		return out, err
	}
	out.Refined = make([]*record.Summary, len(d.Spec.Refines))
	for i, ref := range d.Spec.Refines {
		if out.Refined[i], err = cache.GetSummary(ctx, r.Client, d.Namespace, ref.Name); err != nil {
			return out, err
		}
	}
	if endpoint == "" {
		return out, nil
	}
	if out.SameMessage, err = r.findSameMessage(ctx, d, endpoint); err != nil {
		return out, err
	}
	if d.Spec.ContextID != "" && !d.UsesCrossNamespaceAgent() { // all other contextIds derive from the namespace
		out.SameContext, err = r.findSameContext(ctx, d, endpoint)
	}
	return out, err
}

// findReplier returns the reply Delegation that has most recently claimed a question of the job. It returns nil if
// there is no such reply, or if the agent has already accepted it.
func findReplier(ctx context.Context, c client.Reader, job *record.Summary) (*record.Summary, error) {
	if job == nil {
		return nil, nil
	}
	claim := job.LatestClaim()
	if claim == nil || claim.Time != nil {
		return nil, nil
	}
	replier, err := cache.GetSummary(ctx, c, job.Namespace, claim.Name)
	if replier == nil || replier.UID != claim.UID {
		return nil, err
	}
	return replier, nil
}

// findSameTask lists the other Delegations of the namespace that follow the same task as d, which is being deleted.
func (r *Reconciler) findSameTask(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*record.Summary, error) {
	return r.findAtEndpoint(ctx, endpoint, cache.ByTask, d.Status.TaskID, func(other *v1alpha1.Delegation) bool {
		return other.UID != d.UID && other.Namespace == d.Namespace && other.Status.TaskID == d.Status.TaskID
	})
}

// findSameMessage lists the other Delegations that send, or will send, d's messageId to the same endpoint.
func (r *Reconciler) findSameMessage(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*record.Summary, error) {
	id := record.MessageID(d)
	return r.findAtEndpoint(ctx, endpoint, cache.ByMessageID, id, func(other *v1alpha1.Delegation) bool {
		return other.UID != d.UID && record.MessageID(other) == id
	})
}

// findSameContext lists the Delegations of other namespaces that send d's spec.contextId to an endpoint.
func (r *Reconciler) findSameContext(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*record.Summary, error) {
	return r.findAtEndpoint(ctx, endpoint, cache.ByContextID, d.Spec.ContextID, func(other *v1alpha1.Delegation) bool {
		return other.Namespace != d.Namespace && !other.UsesCrossNamespaceAgent() && other.Spec.ContextID == d.Spec.ContextID
	})
}

// findAtEndpoint lists the Delegations under a key of an index that match and that use the endpoint. The list doesn't
// wait until the cache shows this process's writes, because every new Delegation would then wait for all writes.
// Instead it gets each match again, which waits only for the writes to that object.
func (r *Reconciler) findAtEndpoint(
	ctx context.Context, endpoint, index, key string, matches func(*v1alpha1.Delegation) bool,
) ([]*record.Summary, error) {
	listed, err := cache.ListDelegations(ctx, r.Client, metav1.NamespaceAll, index, key)
	if err != nil {
		return nil, err
	}
	var out []*record.Summary
	for i := range listed {
		if !matches(&listed[i]) {
			continue
		}
		if usesEndpoint, err := r.Agents.UsesEndpoint(ctx, record.Summarize(&listed[i]), endpoint); err != nil {
			return nil, err
		} else if !usesEndpoint {
			continue
		}
		other, err := cache.GetDelegation(ctx, r.Client, listed[i].Namespace, listed[i].Name)
		if err != nil {
			return nil, err
		}
		if other != nil && matches(other) {
			out = append(out, record.Summarize(other))
		}
	}
	return out, nil
}
