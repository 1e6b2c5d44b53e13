// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// blockingTime is how long the agent takes to respond to a message.
	blockingTime = time.Minute
	// maxHandover is the longest that a new job may wait while the old leader drains.
	maxHandover = 20 * time.Second
)

// The agent neither deduplicates nor lists its tasks, so a job completes only if the old leader records the response.
func testDrain(in *installation) {
	books := in.books
	endpoint := in.agentURL("honest") + "/slow/" + blockingTime.String()
	books.Create(books.RemoteAgent("").Named("blocking").Endpoint(endpoint).AttemptTimeout(5 * time.Minute).Build())
	books.AwaitAgentReady("blocking")
	oldLeader := in.findLeader()

	blocked := []string{"blocked-1", "blocked-2", "blocked-3", "blocked-4"}
	earliestResponse := time.Now().Add(blockingTime)
	for _, name := range blocked {
		books.Create(books.Script(name, "").Agent("blocking").Build())
	}
	for _, name := range blocked {
		in.requireOneArrival(name)
	}

	in.kubectl("rollout", "restart", "deployment/"+manager, "--namespace", in.system)
	in.awaitTerminating(oldLeader)
	drainBegan := time.Now()
	in.await("the old leader to stop leading", func() (bool, string) {
		return in.readLeaseHolder() != oldLeader.Name, "it holds the Lease"
	})

	books.Create(in.buildHonestMessage("during-drain"))
	arrived := in.requireOneArrival("during-drain")
	in.t.Logf("the new job was sent after %s, and %s before the first response", arrived.Sub(drainBegan), earliestResponse.Sub(arrived))
	if waited := arrived.Sub(drainBegan); waited > maxHandover {
		in.t.Errorf("the new job was sent after %s, want at most %s", waited, maxHandover)
	}
	if arrived.After(earliestResponse) {
		in.t.Errorf("the new job was sent at %s, want it before %s, while the old leader drains", arrived, earliestResponse)
	}

	in.awaitRollouts(in.system)
	for _, name := range blocked {
		books.AwaitPhase(name, v1alpha1.PhaseCompleted)
		in.requireOneArrival(name)
	}
}

// requireOneArrival waits until the honest agent has received a Delegation's message, and returns when it did.
func (in *installation) requireOneArrival(name string) time.Time {
	in.t.Helper()

	var arrivals []time.Time
	in.await("the arrival of "+name, func() (bool, string) {
		arrivals = in.readLedger("honest").Arrivals[name]
		return len(arrivals) > 0, fmt.Sprint(in.books.Get(name).Status.Conditions)
	})

	if len(arrivals) > 1 {
		in.t.Errorf("%s arrived at %v; want one arrival", name, arrivals)
	}
	return arrivals[0]
}
