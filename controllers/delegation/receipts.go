// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file reads and writes DelegationReceipts. They are read from the API server, because a cache could miss the
// receipt of a job that was just deleted, and would grow with their number. Writes must not wait for a cache either.

const (
	// receiptTimeout is how long errors in writing a receipt may hold up a deletion.
	receiptTimeout = 5 * time.Minute
	// maxReceiptLabelBytes limits the labels that a receipt inherits, because a namespace keeps thousands of receipts.
	maxReceiptLabelBytes = 1 << 10
)

// getReceipt returns the value of outbox.Related.Receipt.
func (r *Reconciler) getReceipt(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.DelegationReceipt, error) {
	if !outbox.NeedsReceipt(d) {
		return nil, nil
	}
	return r.findReceipt(ctx, d)
}

// findReceipt returns the receipt for the messageId of d, or nil if there is none. Format 1 has kept one receipt for
// each agent, so there may be several, and the one for the agent of d takes precedence.
func (r *Reconciler) findReceipt(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.DelegationReceipt, error) {
	earlier, err := cache.ListEarlierReceipts(ctx, r.Client, d)
	if err != nil {
		return nil, err
	}
	current := client.ObjectKey{Namespace: d.Namespace, Name: record.ReceiptName(d)}

	var atOtherAgent *v1alpha1.DelegationReceipt
	for _, key := range slices.Insert(earlier, 0, current) {
		receipt := &v1alpha1.DelegationReceipt{}
		err := r.APIReader.Get(ctx, key, receipt)

		switch {
		case apierrors.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case record.ReceiptAgent(receipt) == d.AgentKey():
			return receipt, nil
		}
		atOtherAgent = cmp.Or(atOtherAgent, receipt)
	}

	return atOtherAgent, nil
}

// loadReceiptWithoutEndpoint loads the receipt of a job whose RemoteAgent is missing or unresolved, and the jobs that
// compete for that receipt. Otherwise a job whose work was done could end as unsent.
func (r *Reconciler) loadReceiptWithoutEndpoint(ctx context.Context, rc *reconciliation) error {
	d := rc.delegation
	if !outbox.NeedsReceipt(d) {
		return nil
	}

	id := record.MessageID(d)
	candidates, err := cache.ListSummaries(ctx, r.Client, d.Namespace, cache.ByMessageID, id)
	if err != nil {
		return err
	}
	rc.related.SameMessage = slices.DeleteFunc(candidates, func(other *record.Summary) bool {
		return other.UID == d.UID || other.MessageID != id || other.Agent != d.AgentKey()
	})

	rc.related.Receipt, err = r.getReceipt(ctx, d)
	return err
}

// resumeFromReceipt performs a ResumeFromReceipt step. The patch conflicts if the job has changed since the decision.
func (r *Reconciler) resumeFromReceipt(ctx context.Context, rc *reconciliation, step outbox.ResumeFromReceipt) error {
	d := rc.delegation.DeepCopy()
	if err := caller.ApplyReceipt(d, step); err != nil {
		return err
	}

	patch := func() error { return optimistic.Patch(ctx, r.Client, d, rc.delegation) }
	if err := rc.withWritePermit(ctx, patch); err != nil {
		return err
	}

	rc.state.Calls = nil
	return r.load(ctx, rc)
}

// leaveReceipt stores the receipt of a deleted job. If that is refused or keeps failing, it emits a warning and returns
// nil, so that the deletion continues.
func (r *Reconciler) leaveReceipt(ctx context.Context, rc *reconciliation, receipt *v1alpha1.DelegationReceipt) error {
	d := rc.delegation
	if cache.DroppedBytes(d) > 0 {
		var err error
		if d, err = cache.GetFull(ctx, r.APIReader, d); err != nil {
			return err
		}
	}
	receipt.Spec.MessageDigest = message.DigestSpec(d)

	labels, err := inherit.ReadLabels(ctx, r.APIReader, d)
	if err != nil {
		return err
	}
	receipt.Labels = inherit.Truncate(labels, maxReceiptLabelBytes)

	err = rc.withWritePermit(ctx, func() error { return r.storeReceipt(ctx, d, receipt) })
	if err == nil {
		return nil
	}

	if rc.state.receiptDeadline.IsZero() {
		rc.state.receiptDeadline = r.Clock.Now().Add(receiptTimeout)
	}
	if !isRefusal(err) && r.Clock.Now().Before(rc.state.receiptDeadline) {
		return fmt.Errorf("writing the receipt: %w", err)
	}

	r.emitEvent(d, &record.Event{
		Warning: true,
		Reason:  "NoReceipt",
		Message: fmt.Sprintf("a new job with messageId %s may repeat the work, because its receipt can't be written: %s",
			d.Spec.MessageID, textutil.CleanLine(err.Error())),
	})
	return nil
}

// storeReceipt creates a receipt, or replaces the one that an earlier job with the messageId has left.
func (r *Reconciler) storeReceipt(
	ctx context.Context, d *v1alpha1.Delegation, receipt *v1alpha1.DelegationReceipt,
) error {
	// Reading first keeps a full quota from refusing a replacement.
	stored, err := r.findReceipt(ctx, d)
	if err != nil {
		return err
	}

	// A receipt that keeps an earlier name has to stay in the cache, which the label would end.
	if stored == nil || stored.Name == receipt.Name {
		metav1.SetMetaDataLabel(&receipt.ObjectMeta, v1alpha1.ReceiptFormatLabel, record.ReceiptFormat)
	}
	if stored == nil {
		return r.Client.Create(ctx, receipt, client.DisableReadYourWritesConsistency)
	}

	stored.Labels = receipt.Labels
	stored.Spec = receipt.Spec
	return r.Client.Update(ctx, stored, client.DisableReadYourWritesConsistency)
}

// isRefusal reports whether repeating a write is pointless: a quota or a policy forbids it, or its namespace or its CRD
// is being deleted.
func isRefusal(err error) bool {
	denied := apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
	return denied || apierrors.IsNotFound(err) || apierrors.IsMethodNotSupported(err)
}
