// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import "time"

// The durations of the product that scenarios depend on. They are copies, so that a change of the product fails a
// scenario. The limits for sends are in agent_test.go.
const (
	// defaultResponseTimeout is how long a send waits for a slow agent that doesn't deduplicate.
	defaultResponseTimeout = time.Hour
	// defaultConsistencyDelay is how long a new task may take to appear in a lookup.
	defaultConsistencyDelay = time.Minute

	// leaseDuration is how long the leader's Lease is valid without a renewal.
	leaseDuration = 15 * time.Second
	// drainTimeout is how long a manager continues after SIGTERM with work other than a send.
	drainTimeout = 20 * time.Second

	// firstBreakerPause is how long a circuit breaker stays open before its first trial.
	firstBreakerPause = time.Minute
	// errorsNeedUserAfter is how long the sends or polls of a job may get errors before it needs a user.
	errorsNeedUserAfter = 5 * time.Minute
	// doubtCountsFor is how long a job whose message is in doubt counts against the task limit.
	doubtCountsFor = time.Minute
	// noProgressAfter is how long a running task may stay unchanged before its job gets a warning.
	noProgressAfter = time.Hour
	// missingObjectGrace is how long a job waits for its RemoteAgent before it is Stalled.
	missingObjectGrace = time.Minute
	// deletionTimeout is how long the finalizer of a deleted job tries to clean up.
	deletionTimeout = 5 * time.Minute
)

// discoveryTime is long enough for a manager to ping a new agent, and to report it as Ready.
const discoveryTime = 5 * time.Second
