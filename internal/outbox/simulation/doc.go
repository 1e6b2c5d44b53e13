// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package simulation tests the decisions of package outbox against the operator's promises. It runs them in a model of
// the controller, the API server, the agent and the users.
//
// # Random schedules
//
// In TestSimulation, each seed determines one schedule of events and faults. A schedule draws only what the operator
// promises to survive, so a check has no exceptions, and any broken promise is a failure:
//
//   - Managers crash, stall, read stale caches and lead at the same time. Writes, calls and responses get lost.
//   - The agent keeps its contract. Within that, it may forget tasks, hide their history, or fail to list them.
//   - An agent whose card names its store may lose that store, but not right between a read of the card and a replay.
//   - The cluster is restored or rebuilt only if the agent remembers every message, and every job has a messageId.
//   - Users edit, cancel, delete, reply, resolve and retry. Each consent permits a counted number of further tasks.
//
// Safety is checked at each send, each accepted message and each write, in the files check_*_test.go and next to the
// model of each feature. Then the faults stop, one manager remains, and every deadline passes. checkEnd requires that
// each Delegation has ended or waits for someone else. Only a schedule without faults forbids the phase Unknown.
//
// # Scenarios
//
// TestScenarios plays scripts with exact outcomes. They pin how a fault is recovered, how soon and how often the
// operator acts, and what happens beyond the promises: a broken contract, a removed journal, a moved endpoint, and a
// restore at an agent that forgets.
//
// # What isn't simulated
//
// The model shares package caller with the controller, but has its own reconcile loop. It admits every job without a
// queue, and has one namespace and one RemoteAgent. During a send it only reports that the response is slow: it makes
// no lookup, and doesn't extend the attempt. test/simulation covers those with the real controller.
//
// To rerun a seed, or to prove that a refactoring changes no decision, see
// docs/contributing/development.md#simulations.
package simulation
