// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file reads and writes DelegationReceipts. They are read from the API server, because a cache could miss the
// receipt of a job that was just deleted, and would grow with their number. Writes must not wait for a cache either.

// maxReceiptLabelBytes limits the labels that a receipt inherits, because a namespace keeps thousands of receipts.
const maxReceiptLabelBytes = 1 << 10

// loadReceipt sets outbox.Related.Receipt, unless the read is postponed.
func (r *Reconciler) loadReceipt(ctx context.Context, rc *reconciliation) error {
	if rc.receiptPostponed || !outbox.NeedsReceipt(rc.delegation) {
		return nil
	}

	var err error
	rc.related.Receipt, err = r.findReceipt(ctx, rc.delegation)

	return err
}

// mustLoadReceipt reports whether a step was decided without the receipt, and may not be performed for that reason.
//
// A new job can join its agent's queue without its receipt, because that writes and sends nothing. Each job of a batch
// would otherwise read it twice: when it is queued, and again when it is admitted.
func (rc *reconciliation) mustLoadReceipt(step outbox.Step) bool {
	switch step.(type) {
	case outbox.RequestAdmission:
		return false
	case outbox.Wait:
		return rc.receiptPostponed && rc.admission != outbox.QueuedForSend
	default:
		return rc.receiptPostponed
	}
}

// loadPostponedReceipt reads the receipt. A job that has one may send nothing, so it leaves the queue.
func (r *Reconciler) loadPostponedReceipt(ctx context.Context, rc *reconciliation) error {
	rc.receiptPostponed = false
	if err := r.loadReceipt(ctx, rc); err != nil {
		return err
	}

	if rc.related.Receipt != nil {
		r.Budgets.Admission.Release(rc.name)
		rc.admission = outbox.AdmissionUnknown
		rc.permits.admitted = false
	}

	return nil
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

	return r.loadReceipt(ctx, rc)
}

// leaveReceipt stores the receipt of a deleted job. The deletion waits for that, because a later job with the
// messageId would otherwise repeat the work.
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
	if err == nil || isGoingAway(err) {
		return nil
	}

	if !apierrors.IsConflict(err) && ctx.Err() == nil {
		r.emitEvent(d, blockedDeletionEvent(err))
	}
	return fmt.Errorf("writing the receipt: %w", err)
}

func blockedDeletionEvent(cause error) *record.Event {
	return &record.Event{
		Warning: true,
		Reason:  "NoReceipt",
		Message: "the deletion waits until the operator can write a DelegationReceipt, so fix this error: " +
			textutil.CleanLine(cause.Error()),
	}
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
	err = r.Client.Update(ctx, stored, client.DisableReadYourWritesConsistency)
	if apierrors.IsNotFound(err) {
		return r.storeReceipt(ctx, d, receipt) // it was pruned since the read
	}
	return err
}

// isGoingAway reports whether an error shows that no receipt could last, because its namespace or its CRD is being
// deleted or is gone.
func isGoingAway(err error) bool {
	isNamespaceTerminating := apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)

	// The API server has no cause for this, and its status code differs between versions of Kubernetes.
	isCRDTerminating := strings.Contains(err.Error(), "custom resource definition is terminating")

	return isNamespaceTerminating || isCRDTerminating || apierrors.IsNotFound(err)
}
