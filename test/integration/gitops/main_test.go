// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package gitops tests Delegations that are kept in Git or in a backup. The manager and the agents are real, and the
// agent's ledger is the oracle. TestFlux applies and prunes with Flux's own library. TestArgoCD runs Argo CD itself, and
// needs make test-argocd.
package gitops

import (
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var cluster *harness.Cluster

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}
