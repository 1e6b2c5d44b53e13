// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// This file reads the other Delegations that a decision depends on.

// Errors of findRoot.
var errCircle, errChainTooLong = errors.New("spec.continues is a circle"), errors.New("spec.continues is too far")

// relate reads the Delegations that d depends on.
func (r *DelegationReconciler) relate(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) (outbox.Related, error) {
	var out outbox.Related
	root, err := r.findRoot(ctx, d)
	out.IsCircle, out.IsChainTooLong = errors.Is(err, errCircle), errors.Is(err, errChainTooLong)
	if out.IsCircle || out.IsChainTooLong {
		return out, nil
	} else if err != nil {
		return out, err
	}
	if root != nil {
		if out.Replier, err = r.findReplier(ctx, root); err != nil {
			return out, err
		}
	}
	if root != nil && root.UID != d.UID {
		out.Root = root
	}
	if d.Status.TaskID != "" {
		if d.DeletionTimestamp != nil && d.Spec.Continues == nil {
			out.SameTask, err = r.findSameTask(ctx, d, endpoint)
		}
		return out, err
	}
	if out.Root != nil {
		if out.OlderReply, err = r.findOlderReply(ctx, d, root); err != nil {
			return out, err
		}
	}
	for _, ref := range d.Spec.Refines {
		target, err := r.find(ctx, d.Namespace, ref.Name)
		if err != nil {
			return out, err
		}
		out.Refined = append(out.Refined, target)
	}
	if endpoint == "" {
		return out, nil
	}
	// The operator may not have made the ids yet, but somebody else may have written them already.
	to := outbox.Address(d, out, false)
	if out.SameMessage, err = r.findSameMessage(ctx, d, to.MessageID, endpoint); err != nil || to.ContextID == "" {
		return out, err
	}
	out.SameContext, err = r.findSameContext(ctx, d, to.ContextID, endpoint)
	return out, err
}

// find returns a Delegation; nil if there is none.
func (r *DelegationReconciler) find(
	ctx context.Context, namespace, name string, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	err := r.Client.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, d, opts...)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return d, err
}

// findRoot follows spec.continues to the Delegation that made the task. If one on the way was deleted, it is the
// earliest one that has the task. It returns nil if there is none. The error may be errCircle or errChainTooLong.
func (r *DelegationReconciler) findRoot(
	ctx context.Context, d *v1alpha1.Delegation, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	for seen := map[string]bool{}; d.Spec.Continues != nil; {
		switch {
		case seen[d.Name]:
			return nil, errCircle
		case len(seen) == outbox.MaxChain:
			return nil, errChainTooLong
		}
		seen[d.Name] = true
		next, err := r.find(ctx, d.Namespace, d.Spec.Continues.Name, opts...)
		if err != nil {
			return nil, err
		}
		if next == nil {
			return r.findEarliest(ctx, d, opts...)
		}
		d = next
	}
	return d, nil
}

// findEarliest returns the earliest open Delegation with d's task; nil if d has none.
func (r *DelegationReconciler) findEarliest(
	ctx context.Context, d *v1alpha1.Delegation, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	if d.Status.TaskID == "" {
		return nil, nil
	}
	list, sameTask := &v1alpha1.DelegationList{}, client.MatchingFields{byTask: d.Status.TaskID}
	if err := r.list(ctx, list, client.InNamespace(d.Namespace), sameTask); err != nil {
		return nil, err
	}
	earliest := outbox.FindEarliest(d, list.Items)
	if earliest == d {
		return d, nil
	}
	return r.find(ctx, earliest.Namespace, earliest.Name, opts...)
}

// findReplier returns the Delegation that claimed the latest question of root's task; nil if there is none.
func (r *DelegationReconciler) findReplier(
	ctx context.Context, root *v1alpha1.Delegation,
) (*v1alpha1.Delegation, error) {
	claim := root.Status.AnsweredBy
	if claim == nil {
		return nil, nil
	}
	replier, err := r.find(ctx, root.Namespace, claim.Name)
	if err != nil || replier == nil || replier.UID != claim.UID {
		return nil, err
	}
	return replier, nil
}

// nameMaker names the Delegation that made root's task. If that was deleted, replies still continue its name.
func nameMaker(root *v1alpha1.Delegation) string {
	if root.Spec.Continues != nil {
		return root.Spec.Continues.Name
	}
	return root.Name
}

// listReplies lists the Delegations that continue one, also through others.
func (r *DelegationReconciler) listReplies(
	ctx context.Context, namespace, name string,
) ([]*v1alpha1.Delegation, error) {
	var out []*v1alpha1.Delegation
	names := []string{name}
	for range outbox.MaxChain {
		var next []string
		for _, name := range names {
			list := &v1alpha1.DelegationList{}
			if err := r.list(ctx, list, client.InNamespace(namespace), client.MatchingFields{byContinues: name}); err != nil {
				return nil, err
			}
			for i := range list.Items {
				out, next = append(out, &list.Items[i]), append(next, list.Items[i].Name)
			}
		}
		names = next
	}
	return out, nil
}

// findOlderReply names the oldest reply to root's task that is older than d and was never sent. One that was sent has
// claimed the question. But the claim is lost if the Delegation that made the task was deleted. Then a reply that the
// task didn't ask again after counts too.
func (r *DelegationReconciler) findOlderReply(ctx context.Context, d, root *v1alpha1.Delegation) (string, error) {
	replies, err := r.listReplies(ctx, root.Namespace, nameMaker(root))
	if err != nil {
		return "", err
	}
	isMakerDeleted, oldest := root.Spec.Continues != nil, d
	for _, other := range replies {
		if isMakerDeleted && other.UID != d.UID && isReplying(other, root) {
			return other.Name, nil
		}
		if !isWaiting(other) || compareAge(other, oldest) >= 0 ||
			outbox.FindQuestion(other, root) != outbox.FindQuestion(d, root) {
			continue
		}
		if isMakerDeleted { // a reply that only leads to the deleted Delegation is never sent
			if target, err := r.findRoot(ctx, other); target == nil || err != nil {
				continue
			}
		}
		oldest = other
	}
	if oldest == d {
		return "", nil
	}
	return oldest.Name, nil
}

// isWaiting reports whether a message is to be sent and never was.
func isWaiting(d *v1alpha1.Delegation) bool {
	return !d.Status.Phase.Finished() && d.Annotations[v1alpha1.AttemptAnnotation] == "" && d.Status.TaskID == "" &&
		d.DeletionTimestamp == nil && !d.Spec.Suspend
}

// isReplying reports whether a reply to the question that root's task asks was sent, or may have been.
func isReplying(d, root *v1alpha1.Delegation) bool {
	s := &d.Status
	wasSent := s.TaskID == root.Status.TaskID || (s.TaskID == "" && d.Annotations[v1alpha1.AttemptAnnotation] != "")
	isCurrent := !s.State.Interrupted() && (s.State.Terminal() || !s.Phase.Finished())
	return root.Status.State.Interrupted() && wasSent && isCurrent
}

func compareAge(a, b *v1alpha1.Delegation) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID))
}

// findSameTask lists the other Delegations of the namespace that have the task of a deleted one.
func (r *DelegationReconciler) findSameTask(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	task := d.Status.TaskID
	return r.findAtEndpoint(ctx, endpoint, []client.MatchingFields{{byTask: task}},
		func(listed *v1alpha1.Delegation) bool { return listed.UID != d.UID && listed.Namespace == d.Namespace },
		func(other *v1alpha1.Delegation) bool { return other.Status.TaskID == task })
}

// findSameMessage lists the other Delegations to an endpoint whose messageId is this one, or will be.
func (r *DelegationReconciler) findSameMessage(
	ctx context.Context, d *v1alpha1.Delegation, id, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	return r.findAtEndpoint(ctx, endpoint, matchMessageID(id),
		func(listed *v1alpha1.Delegation) bool { return listed.UID != d.UID },
		func(other *v1alpha1.Delegation) bool { return outbox.MessageID(other) == id })
}

// findSameContext lists the Delegations of other namespaces to an endpoint with a contextId.
func (r *DelegationReconciler) findSameContext(
	ctx context.Context, d *v1alpha1.Delegation, id, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	entries := []client.MatchingFields{{byContextID: id}}
	if messageID, ok := outbox.ParseContextID(id); ok {
		entries = slices.Concat(matchMessageID(messageID), entries)
	}
	return r.findAtEndpoint(ctx, endpoint, entries,
		func(listed *v1alpha1.Delegation) bool { return listed.Namespace != d.Namespace },
		func(other *v1alpha1.Delegation) bool {
			return outbox.Address(other, outbox.Related{}, false).ContextID == id
		})
}

// matchMessageID returns the index entries of a messageId: the one whose UID it is made of, which may not have it yet,
// and those that have it. In this order, a Delegation that gets the id between the two lists isn't missed.
func matchMessageID(id string) []client.MatchingFields {
	return []client.MatchingFields{{byUID: id[strings.LastIndex(id, "/")+1:]}, {byMessageID: id}}
}

// findAtEndpoint lists the Delegations to an endpoint under some index entries. The lists don't wait for this process's
// writes, or every new Delegation would wait for all of them. So it reads each relevant item again, which does wait,
// and keeps it if it still matches.
func (r *DelegationReconciler) findAtEndpoint(
	ctx context.Context, endpoint string, entries []client.MatchingFields,
	isRelevant, matches func(*v1alpha1.Delegation) bool,
) ([]*v1alpha1.Delegation, error) {
	var out []*v1alpha1.Delegation
	for _, entry := range entries {
		list := &v1alpha1.DelegationList{}
		if err := r.list(ctx, list, entry); err != nil {
			return nil, err
		}
		for i := range list.Items {
			listed := &list.Items[i]
			if !isRelevant(listed) {
				continue
			}
			if leadsThere, err := r.Agents.leadsTo(ctx, listed, endpoint); err != nil {
				return nil, err
			} else if !leadsThere {
				continue
			}
			other, err := r.find(ctx, listed.Namespace, listed.Name)
			if err != nil {
				return nil, err
			}
			if other != nil && matches(other) {
				out = append(out, other)
			}
		}
	}
	return out, nil
}

// list lists objects of the cache without copying them, and without waiting for this process's writes.
func (r *DelegationReconciler) list(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return r.Client.List(ctx, list, append(opts, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)...)
}
