// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"context"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Earlier formats have derived other names for receipts, and a restore can bring such a receipt back at any time. So
// the cache watches the receipts that lack the label of the current format, and a job finds them without a request.
// New receipts have that label, and take no memory.

// byCurrentName indexes the receipts that have an earlier name by the name that they would get today.
const byCurrentName = "currentName"

// IndexReceipts registers the index that [ListEarlierReceipts] reads. Call it once, before the manager starts.
func IndexReceipts(mgr ctrl.Manager) error {
	keys := func(obj client.Object) []string {
		name := record.CurrentReceiptName(obj.(*v1alpha1.DelegationReceipt))
		return keyIf(name != obj.GetName(), name)
	}

	return mgr.GetFieldIndexer().IndexField(context.Background(), &v1alpha1.DelegationReceipt{}, byCurrentName, keys)
}

// ListEarlierReceipts returns the keys of the receipts for the messageId of d that have the name of an earlier format.
func ListEarlierReceipts(ctx context.Context, c client.Reader, d *v1alpha1.Delegation) ([]client.ObjectKey, error) {
	list := &v1alpha1.DelegationReceiptList{}
	err := c.List(ctx, list,
		client.InNamespace(d.Namespace),
		client.MatchingFields{byCurrentName: record.ReceiptName(d)},
		client.DisableReadYourWritesConsistency,
	)

	var keys []client.ObjectKey
	for i := range list.Items {
		keys = append(keys, client.ObjectKeyFromObject(&list.Items[i]))
	}
	return keys, err
}

func selectEarlierReceipts() labels.Selector {
	// The key and the value are constants, and valid.
	requirement, _ := labels.NewRequirement(
		v1alpha1.ReceiptFormatLabel, selection.NotEquals, []string{record.ReceiptFormat})

	return labels.NewSelector().Add(*requirement)
}

// keepIndexedFields drops the fields of a receipt's spec that the index doesn't need.
func keepIndexedFields(receipt *v1alpha1.DelegationReceipt) {
	kept := v1alpha1.DelegationReceiptSpec{AgentRef: receipt.Spec.AgentRef, MessageID: receipt.Spec.MessageID}
	if receipt.Spec != kept {
		receipt.Spec = kept
	}
}
