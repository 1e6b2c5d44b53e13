// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// A deletion cancels the task, unless another Delegation has it too.
func TestDelegationsWithTheSameTask(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	c.NewAgent(ns, "http://127.0.0.1:1", nil)
	var deleted *v1alpha1.Delegation
	for name, task := range map[string]string{"first": "t-1", "second": "t-1", "third": "t-3"} {
		d := fixtures.Delegation(ns, "")
		d.Name, d.Finalizers = name, []string{v1alpha1.DeliveryFinalizer}
		c.Create(d)
		d.Status.Phase, d.Status.TaskID = v1alpha1.PhaseWorking, task
		c.UpdateStatus(d)
		if name == "second" {
			deleted = d
		}
	}
	find := func() []*record.Summary {
		p := &reconciliation{name: client.ObjectKeyFromObject(deleted)}
		c.Must(c.load(t.Context(), p))
		return p.related.SameTask
	}
	if got := find(); got != nil {
		t.Errorf("%d were read before the deletion, which is needless", len(got))
	}
	c.Must(c.Client.Delete(t.Context(), deleted))
	if got := find(); len(got) != 1 || got[0].Name != "first" {
		t.Errorf("found %v, want first", got)
	}
}
