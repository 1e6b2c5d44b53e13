// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package faults injects faults around the operator: crashes at each mutating call, stale watches, and bad responses of
// agents and of the API server. Managers, agents and the API server are real processes.
package faults

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var (
	cluster *harness.Cluster
	config  *rest.Config

	full   = flag.Bool("full", false, "run all plans and not a part of them")
	update = flag.Bool("update", false, "rewrite the golden files")
)

func TestMain(m *testing.M) {
	code := testenv.Run(m, func(c *rest.Config) {
		config = c
		cluster = harness.NewCluster(c)
	})

	fmt.Print(results.table())
	os.Exit(code)
}

func requireNoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
