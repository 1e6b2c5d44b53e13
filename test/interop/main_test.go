// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"flag"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var cluster *harness.Cluster

func TestMain(m *testing.M) {
	flag.Parse()
	if *withFrameworks {
		testenv.RaiseParallelism(64)
	} else {
		testenv.RaiseParallelism(16)
	}
	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}
