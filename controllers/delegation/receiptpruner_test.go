// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestEachNamespaceKeepsItsNewestReceipts(t *testing.T) {
	c := newCluster(t)
	busy := c.NewNamespace()
	quiet := c.NewNamespace()

	c.createReceipt(quiet, "oldest")
	old := c.createReceipt(busy, "b-old")
	controllertest.Eventually(t, func() bool { return time.Since(old.CreationTimestamp.Time) > time.Second })
	c.createReceipt(busy, "a-new")
	c.createReceipt(busy, "c-new")

	pruner := &ReceiptPruner{Client: c.Client, APIReader: c.APIReader, Limit: 2}
	c.Must(pruner.prune(t.Context(), metav1.NamespaceAll))

	c.expectReceipts(busy, "a-new", "c-new")
	c.expectReceipts(quiet, "oldest")
}

func (c *cluster) createReceipt(namespace, name string) *v1alpha1.DelegationReceipt {
	c.Helper()

	receipt := &v1alpha1.DelegationReceipt{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec: v1alpha1.DelegationReceiptSpec{
			AgentRef: v1alpha1.AgentReference{Name: "bank"},
			Phase:    v1alpha1.PhaseCompleted,
		},
	}
	c.Must(c.Admin.Create(c.Context(), receipt))
	return receipt
}

func (c *cluster) expectReceipts(namespace string, want ...string) {
	c.Helper()

	list := &v1alpha1.DelegationReceiptList{}
	c.Must(c.APIReader.List(c.Context(), list, client.InNamespace(namespace)))

	var got []string
	for _, receipt := range list.Items {
		got = append(got, receipt.Name)
	}
	if !slices.Equal(got, want) {
		c.Errorf("namespace %s has the receipts %q, want %q", namespace, got, want)
	}
}
