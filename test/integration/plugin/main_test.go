// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package plugin tests kubectl delegation as a user uses it: through kubectl, against a real API server, with the operator
// and agents as processes.
package plugin

import (
	"flag"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// unusedURL is the address of an agent that a test needs to exist, but never calls.
const unusedURL = "http://127.0.0.1:1"

var (
	config  *rest.Config
	cluster *harness.Cluster
	update  = flag.Bool("update", false, "write the screens in testdata")
)

func TestMain(m *testing.M) {
	testenv.SelectShortTests(TestPluginAloneLeadsFromTheFirstMessageToARevision)

	os.Exit(testenv.Run(m, func(c *rest.Config) {
		config = c
		cluster = harness.NewCluster(c)
	}))
}
