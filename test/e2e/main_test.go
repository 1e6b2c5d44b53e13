// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package e2e runs the manager and the agents as processes against a real API server. It compares what the operator
// reports with what the agents counted.
package e2e

import (
	"flag"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/harness"
	"github.com/delegation-dev/delegation-operator/test/testenv"
)

var cluster *harness.Cluster

func TestMain(m *testing.M) {
	flag.Parse()
	raiseParallelism()
	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}

// raiseParallelism raises the default of -parallel, because the tests mostly wait.
func raiseParallelism() {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", "8") // the flag exists and takes a number
	}
}
