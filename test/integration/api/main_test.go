// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package api tests what the API server accepts, refuses, defaults and shows for the four kinds. No operator runs.
package api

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
