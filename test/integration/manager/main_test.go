// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package manager runs the manager and the agents as processes against a real API server. It compares what the operator
// reports with what the agents counted.
package manager

import (
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var cluster *harness.Cluster

func TestMain(m *testing.M) {
	testenv.SelectShortTests(
		TestGuarantees,
		TestTheMessageIDIsStoredBeforeTheFirstByte,
		TestCrashBeforeTheMessageArrives,
		TestRecreatedDelegationFindsItsTask,
		TestOneOfTwoRepliesIsSentAndTheOtherRejected,
		TestDeletionFindsAndCancelsATaskWhoseResponseWasLost,
		TestEqualIDsOfDifferentNamespacesStayApart,
	)

	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}
