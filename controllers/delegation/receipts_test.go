// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestReceiptInheritsTheLabelsOfItsJob(t *testing.T) {
	shared := newCluster(t)
	setUp := func(t *testing.T) (*cluster, string) {
		c := shared.forSubtest(t)
		ns := c.NewNamespace()
		c.NewAgent(ns, startAgentIn(t, v1alpha1.TaskStateCompleted, nil).URL, func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone
		})
		return c, ns
	}

	t.Run("a label by which a tool prunes is left out", func(t *testing.T) {
		c, ns := setUp(t)

		receipt := c.runAndDelete(ns, map[string]string{"team": "books", "app.kubernetes.io/instance": "shop"})

		assert.Equal(t, "labels", receipt.Labels, withFormat(map[string]string{"team": "books"}))
	})

	t.Run("a replaced receipt has the labels of the later job", func(t *testing.T) {
		c, ns := setUp(t)
		c.runAndDelete(ns, map[string]string{"team": "books"})

		receipt := c.runAndDelete(ns, map[string]string{"owner": "ann"})

		assert.Equal(t, "labels", receipt.Labels, withFormat(map[string]string{"owner": "ann"}))
	})

	t.Run("the largest labels are cut to 1 KiB, and displace no short one", func(t *testing.T) {
		c, ns := setUp(t)
		longestKey := func(i int) string { return fmt.Sprintf("%s/%063d", strings.Repeat("a", 253), i) }
		longestValue := strings.Repeat("v", 63)
		labels := map[string]string{"team": "books"}
		for i := range 100 {
			labels[longestKey(i)] = longestValue
		}

		receipt := c.runAndDelete(ns, labels)

		want := map[string]string{"team": "books", longestKey(0): longestValue, longestKey(1): longestValue}
		assert.Equal(t, "labels", receipt.Labels, withFormat(want))
	})
}

func withFormat(labels map[string]string) map[string]string {
	labels[v1alpha1.ReceiptFormatLabel] = record.ReceiptFormat
	return labels
}

// runAndDelete runs a job with a fixed messageId, deletes it, and returns its receipt.
func (c *cluster) runAndDelete(namespace string, labels map[string]string) *v1alpha1.DelegationReceipt {
	c.Helper()

	d := fixtures.Delegation(namespace, "")
	d.Labels = labels
	d.Spec.MessageID = "pay-17"
	c.Create(d)
	controllertest.Eventually(c.T, func() bool {
		c.reconcile(d)
		return c.Read(d).Status.Phase.Finished()
	})

	c.Must(c.Cached.Delete(c.Context(), d))
	controllertest.Eventually(c.T, func() bool {
		c.reconcile(d)
		return !c.exists(d)
	})

	receipt := &v1alpha1.DelegationReceipt{}
	c.Must(c.APIReader.Get(c.Context(), client.ObjectKey{Namespace: namespace, Name: record.ReceiptName(d)}, receipt))
	return receipt
}
