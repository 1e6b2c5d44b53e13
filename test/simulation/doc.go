// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package simulation runs the real manager and the real plugin in virtual time, against an in-memory API server and
// in-memory agents. It finds defects in how the components interact, such as lost wake-ups, unfair queues, and jobs
// that never end. The simulation in internal/outbox/simulation is much faster, but tests only the decision.
//
// A schedule is one run of the simulation, inside a testing/synctest bubble. Its seed determines the simulated delays
// and faults and the manager's random numbers, but not the order in which goroutines run. So a seed usually reproduces
// a failure, though perhaps with a different trace.
//
// TestScenarios runs handwritten schedules, and TestRandomSchedules generates schedules from seeds. Start reading in
// world_test.go. In the scenarios, books, travel and platform are the names of Kubernetes namespaces.
//
// # The oracle
//
// Each schedule ends with an on-call user, who follows the advice of every job that needs one. The oracle then reads
// the API server's history and the agents' ledgers, and checks three things:
//
//   - Safety holds at every moment, whatever the faults are (safety_test.go). A job's tasks are at most one, plus the
//     resends and retries that were permitted (consent_test.go).
//   - After the faults, every job has ended, and every TTL has applied (convergence_test.go).
//   - In a schedule without faults, no message has become Unknown.
//
// Delays, pacing, order and capacity are no part of the oracle. Scenarios assert them.
//
// # What is drawn
//
// A random schedule draws only what the operator promises to survive, so the oracle has no exceptions. If a seed fails
// in a situation that no client could handle, stop drawing that situation, and pin its outcome in a scenario, as in
// unpromised_test.go. Such a scenario names the promises that it breaks, and fails if they hold.
//
// Random schedules also leave out restores and direct messages. The simulation doesn't cover the arrival of push
// notifications, streams, or changes to a RemoteAgent's limits.
//
// # Rules of the bubble
//
// Virtual time advances only while every goroutine of the bubble waits for a channel or a timer. So hold no mutex
// during a sleep or a request. If a test hangs, look in its dump for a goroutine of the bubble that isn't marked as
// durable.
//
// The manager's libraries have global state, so a test process runs one schedule at a time, on one core.
package simulation
