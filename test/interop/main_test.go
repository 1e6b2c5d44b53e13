// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"flag"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var cluster *harness.Cluster

var isolated = flag.Bool("isolated", false, "run OpenClaw and nginx; needs a network namespace that has only loopback")

func TestMain(m *testing.M) {
	flag.Parse()
	if *withFrameworks {
		testenv.RaiseParallelism(64)
	} else {
		testenv.RaiseParallelism(16)
	}

	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}

// requireIsolation skips a test unless -isolated is set, and fails it if its programs could reach a network.
func requireIsolation(t *testing.T) {
	t.Helper()
	if !*isolated {
		t.Skip("this test needs a network namespace, and takes minutes: use make interop-isolated")
	}
	need.OnlyLoopback(t)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
