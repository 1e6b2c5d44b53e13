// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestPowerLoss kills etcd and the API server with SIGKILL in the middle of the work, three times, and starts them again on
// the same disk.
func TestPowerLoss(t *testing.T) {
	t.Parallel()
	const (
		outages        = 3
		jobsPerRound   = 10
		outageDuration = time.Second
	)
	p := startPlane(t)
	s := harness.NewCluster(p.admin).Space(t)
	agent := harness.StartAgent(t, "--delay=500ms")
	relay := harness.StartRelay(t, agent.URL, nil, loseEveryNthResponse(t, 7))
	s.StartManager()
	s.Create(remoteAgentFor(s, relay.URL, messageIDContract).Build())
	s.AwaitAgentReady(harness.AgentName)

	jobs := &batch{space: s}
	for range outages {
		jobs.create(jobsPerRound)
		requireNoError(t, p.options.Stop(t.Context(), "etcd", "kube-apiserver"))
		time.Sleep(outageDuration)
		p.start(t)
	}
	jobs.create(jobsPerRound)

	results.add("power loss, etcd synced/"+messageIDContract.name, jobs.verify(t, agent, messageIDContract))
}
