// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// MaxReceipts is how many receipts a namespace keeps. A limit on their age would miss a late rollback in a quiet
	// namespace, and wouldn't bound the size of etcd in a busy one.
	MaxReceipts = 10_000
	// pruneInterval is the time between two searches for excess receipts.
	pruneInterval = time.Hour
	// receiptPageSize is how many receipts are listed with one request.
	receiptPageSize = 500
)

// ReceiptPruner deletes the oldest DelegationReceipts of each namespace that has too many. Only the leader runs it.
type ReceiptPruner struct {
	// Client deletes the receipts.
	Client client.Client
	// APIReader reads from the API server.
	APIReader client.Reader
	// Namespaces are the namespaces that the manager serves. If empty, it serves all.
	Namespaces []string
	// Limit is how many receipts a namespace keeps.
	Limit int
}

// receiptRef is what the pruner remembers of a receipt.
type receiptRef struct {
	key     client.ObjectKey
	uid     types.UID
	created time.Time
}

// Start implements manager.Runnable. It prunes at once, and then every hour until ctx is canceled.
func (p *ReceiptPruner) Start(ctx context.Context) error {
	namespaces := p.Namespaces
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}

	wait.UntilWithContext(ctx, func(ctx context.Context) {
		for _, namespace := range namespaces {
			if err := p.prune(ctx, namespace); err != nil && ctx.Err() == nil {
				ctrl.LoggerFrom(ctx).Error(err, "Can't prune DelegationReceipts", "namespace", namespace)
			}
		}
	}, pruneInterval)

	return nil
}

// prune lists the metadata of receipts in pages. The API server orders them by namespace, so it is enough to remember
// the newest receipts of one namespace at a time.
func (p *ReceiptPruner) prune(ctx context.Context, namespace string) error {
	var newest []receiptRef

	for token := ""; ; {
		page := &metav1.PartialObjectMetadataList{}
		page.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationReceiptList"))
		err := p.APIReader.List(ctx, page,
			client.InNamespace(namespace), client.Limit(receiptPageSize), client.Continue(token))
		if err != nil {
			return err
		}

		for i := range page.Items {
			newest = insertByAge(newest, &page.Items[i])
			if len(newest) <= p.Limit {
				continue
			}

			if err := p.delete(ctx, newest[0]); err != nil {
				return err
			}
			newest = newest[1:]
		}

		token = page.Continue
		if token == "" {
			return nil
		}
	}
}

// insertByAge adds a receipt to a list that has the oldest first. A receipt of another namespace starts a new list.
func insertByAge(refs []receiptRef, receipt *metav1.PartialObjectMetadata) []receiptRef {
	if len(refs) > 0 && refs[0].key.Namespace != receipt.Namespace {
		refs = nil
	}

	ref := receiptRef{
		key:     client.ObjectKeyFromObject(receipt),
		uid:     receipt.UID,
		created: receipt.CreationTimestamp.Time,
	}
	i, _ := slices.BinarySearchFunc(refs, ref, func(a, b receiptRef) int { return a.created.Compare(b.created) })
	return slices.Insert(refs, i, ref)
}

func (p *ReceiptPruner) delete(ctx context.Context, ref receiptRef) error {
	receipt := &v1alpha1.DelegationReceipt{ObjectMeta: metav1.ObjectMeta{Namespace: ref.key.Namespace, Name: ref.key.Name}}
	err := p.Client.Delete(ctx, receipt, client.Preconditions{UID: &ref.uid}, client.DisableReadYourWritesConsistency)
	return client.IgnoreNotFound(err)
}
