// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package security tests the manifests in config on a real API server: the permissions of the manager and of users, Pod
// Security, and access to the metrics.
package security

import (
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var (
	cluster *harness.Cluster
	// admin may do everything.
	admin *rest.Config
)

func TestMain(m *testing.M) {
	testenv.SelectShortTests(
		TestOnlyTrustedUsersWriteTheOperatorsRecord,
		TestOnlyTrustedUsersWriteReceipts,
		TestValueFromNeedsTheRightToGetTheSource,
		TestApproverPolicy,
		TestEveryFieldIsClassified,
	)

	os.Exit(testenv.Run(m, func(config *rest.Config) {
		admin = config
		cluster = harness.NewClusterWith(config, "config/default")
	}))
}
