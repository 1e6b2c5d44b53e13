// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"slices"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// A deletion cancels the task, unless another Delegation has it too. So the others are loaded only after a deletion.
func TestDelegationsWithTheSameTask(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	c.NewAgent(ns, unusedURL, nil)
	c.createWithTask(ns, "first", "t-1")
	second := c.createWithTask(ns, "second", "t-1")
	c.createWithTask(ns, "third", "t-3")

	if got := c.namesWithSameTask(second); len(got) > 0 {
		t.Errorf("loaded %q before the deletion, want none", got)
	}

	c.Must(c.Client.Delete(t.Context(), second))

	want := []string{"first"}
	if got := c.namesWithSameTask(second); !slices.Equal(got, want) {
		t.Errorf("loaded %q after the deletion, want %q", got, want)
	}
}

func (c *cluster) createWithTask(namespace, name, taskID string) *v1alpha1.Delegation {
	c.Helper()

	d := fixtures.Delegation(namespace, "")
	d.Name = name
	d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	c.Create(d)

	d.Status.Phase = v1alpha1.PhaseWorking
	d.Status.TaskID = taskID
	c.UpdateStatus(d)
	return d
}

// namesWithSameTask returns the names of the Delegations that a reconcile of d loads because they share its task.
func (c *cluster) namesWithSameTask(d *v1alpha1.Delegation) []string {
	c.Helper()

	rc := &reconciliation{name: client.ObjectKeyFromObject(d)}
	c.Must(c.load(c.Context(), rc))

	var names []string
	for _, other := range rc.related.SameTask {
		names = append(names, other.Name)
	}
	return names
}
