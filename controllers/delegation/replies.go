// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

// deleteReplies deletes the finished replies of a job that is being deleted.
//
// Owner references would cost each reply another write, and the garbage collector would also delete a reply that has
// yet to report whether the agent received it.
func (r *Reconciler) deleteReplies(ctx context.Context, job *v1alpha1.Delegation) error {
	replies, err := cache.ListSummaries(ctx, r.Client, job.Namespace, cache.ByAnsweredJob, job.Name)
	if err != nil {
		return err
	}

	for _, reply := range replies {
		err := r.deleteReply(ctx, reply)
		if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
			// A policy that protects approvals must not block the deletion of the job.
			loggerFor(ctx, job).Error(err, "Can't delete a reply", "reply", reply.Name)
			continue
		}
		if err != nil {
			return fmt.Errorf("deleting reply %s: %w", reply.Name, err)
		}
	}

	return nil
}

// deleteReply deletes a reply, unless a deployment tool would recreate it.
func (r *Reconciler) deleteReply(ctx context.Context, reply *record.Summary) error {
	if reply.Deleted {
		return nil
	}

	full, err := cache.GetDelegation(ctx, r.APIReader, reply.Namespace, reply.Name)
	if err != nil {
		return err
	}
	if full == nil || retention.RecreatedBy(full) != "" {
		return nil
	}

	return client.IgnoreNotFound(optimistic.Delete(ctx, r.Client, reply))
}
