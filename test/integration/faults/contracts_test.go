// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// contract is an agent's behavior, as its RemoteAgent declares it.
type contract struct {
	name         string
	deduplicates bool
	lookup       v1alpha1.LookupMode
	// canStayUnknown is whether an outcome may stay Unknown.
	canStayUnknown bool
}

var (
	messageIDContract     = contract{name: "MessageID", deduplicates: true, lookup: v1alpha1.LookupBestEffort}
	authoritativeContract = contract{name: "Authoritative", lookup: v1alpha1.LookupAuthoritative}
	bestEffortContract    = contract{name: "BestEffort", lookup: v1alpha1.LookupBestEffort, canStayUnknown: true}
	noLookupContract      = contract{name: "None", lookup: v1alpha1.LookupNone, canStayUnknown: true}

	contracts = []contract{messageIDContract, authoritativeContract, bestEffortContract, noLookupContract}
)

// These times are short enough for thousands of runs.
const (
	// A manager that recovers from a fault waits for the attempt's deadline, so a longer timeout slows down each run.
	attemptTimeout = 6 * time.Second
	// maxAttemptTimeout limits attemptTimeoutFor.
	maxAttemptTimeout = 20 * time.Second
	// During the preparation, a busy machine or a lagging watch must not make an outcome Unknown.
	prepareTimeout   = time.Minute
	consistencyDelay = time.Second
	poll             = time.Second
)

// attemptTimeoutFor returns a longer timeout if the manager was slow to start. On such a busy machine an attempt
// could otherwise time out without a fault.
func attemptTimeoutFor(startup time.Duration) time.Duration {
	return min(max(attemptTimeout, 3*startup.Truncate(time.Second)), maxAttemptTimeout)
}

// agents are shared by many runs; each run has messages of its own.
type agents map[string]*harness.Agent

func newAgents(t *testing.T) agents {
	t.Helper()
	// With the delay, a task is never finished in the first response.
	return agents{
		"deduplicates":       harness.StartAgent(t, "--push", "--delay=500ms"),
		"forgets":            harness.StartAgent(t, "--push", "--delay=500ms", "--dedup=false"),
		"deduplicates, slow": harness.StartAgent(t, "--push", "--delay=1h"),
		"forgets, slow":      harness.StartAgent(t, "--push", "--delay=1h", "--dedup=false"),
	}
}

func (a agents) of(f *flow, c contract) *harness.Agent {
	name := "forgets"
	if c.deduplicates {
		name = "deduplicates"
	}
	if f.slow {
		name += ", slow"
	}
	return a[name]
}
