// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package gitops tests what people expect who keep Delegations in Git: that applying changes nothing that is as it should
// be, that a cluster rebuilt from Git or from a backup finds its tasks again, and that Argo CD and Flux read their state as
// it is. The manager and the agents are processes; what is claimed is held against what the agent counted.
package gitops

import (
	"flag"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/harness"
	"github.com/delegation-dev/delegation-operator/test/testenv"
)

var cluster *harness.Cluster

var argocd = flag.String("argocd", "", "path of Argo CD's CLI, which then runs the scripts for health and available actions")

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}
