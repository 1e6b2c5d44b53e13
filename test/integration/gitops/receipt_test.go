// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The test needs a cluster of its own, because it deletes a CRD. A finalizer keeps that CRD in its terminating state.
func TestDeletionNeedsNoReceiptWhileItsCRDIsTerminating(t *testing.T) {
	t.Parallel()
	s := newOwnedCluster(t).Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())
	for _, name := range []string{"first", "second"} {
		s.Create(s.Script(name, "now").MessageID(name).Build())
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	s.Kubectl("delete", "delegation", "first")
	s.Shell(`kubectl patch $(kubectl get delegationreceipts -o name) --type=merge -p '{"metadata":{"finalizers":["example.com/keep"]}}'`)

	s.Kubectl("delete", "crd", "delegationreceipts.a2a.delegation.dev", "--wait=false")
	s.Kubectl("wait", "--for=condition=Terminating", "crd/delegationreceipts.a2a.delegation.dev")

	s.Kubectl("delete", "delegation", "second", "--timeout=30s")
}
