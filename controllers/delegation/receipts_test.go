// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestQueuedJobReadsItsReceiptOnlyWhenItIsAdmitted(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	agent := startAgent(t)
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Delivery.MaxInFlight = 1
		spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone
	})
	d := fixtures.Delegation(ns, "")
	d.Spec.MessageID = "may-have-a-receipt"
	c.Create(d)

	reads := 0
	apiReader := c.APIReader
	c.APIReader = getFunc(func(ctx context.Context, key client.ObjectKey, o client.Object) error {
		if _, isReceipt := o.(*v1alpha1.DelegationReceipt); isReceipt {
			reads++
		}
		return apiReader.Get(ctx, key, o)
	})

	other := c.newCompetitor(ns)
	other.requestAdmission()
	c.reconcile(d)
	assert.Equal(t, "reads while the job is queued", reads, 0)

	other.releaseAdmission()
	c.reconcile(d)
	assert.Equal(t, "reads until the job is sent", reads, 1)
	assert.Equal(t, "messages", len(agent.received("SendMessage")), 1)
}
