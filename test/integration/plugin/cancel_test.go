// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestCancelingABatchLeavesItsFailuresRetryable(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createBatch(t, s, inPhase(v1alpha1.PhaseFailed), asking())

	ran := expectOutput(t, s, "cancel --all -o name", exitSuccess)

	assert.Equal(t, "canceled jobs", ran.Stdout, namePrefix+"job-2\n")
}

func TestCancelWaitsForTheEnd(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("x", "ask=Pay?").Build())
	s.AwaitPhase("x", v1alpha1.PhaseInputRequired)

	expectOutput(t, s, "cancel x --wait", exitSuccess, "x Canceled")
}

func TestCancelOfAFailedSourceEndsTheWaitForIt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(batchJob(s, "source", "fail=1"))
	expectOutput(t, s, "create next --agent finance --text next --from-artifact source/out.txt", exitSuccess)
	s.AwaitReason("next", v1alpha1.ReasonDependencyFailed)

	expectOutput(t, s, "cancel source", exitSuccess, "source canceling")

	s.AwaitReason("next", v1alpha1.ReasonRejected, "can't be retried, so it has no results")
}

func TestCancelEndsARequestedRetryAndRefusesFurtherOnes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), inPhase(v1alpha1.PhaseUndelivered))

	expectOutput(t, s, "retry x", exitSuccess, "x retrying")
	expectOutput(t, s, "retry x", exitSuccess, "in progress")
	expectOutput(t, s, "get x --exit-code", exitInProgress, "Pending", "a retry is requested")

	expectOutput(t, s, "cancel x", exitSuccess, "x canceling")
	expectOutput(t, s, "get x --exit-code", exitFailed)
	expectOutput(t, s, "retry x", exitError, "--from x")
}
