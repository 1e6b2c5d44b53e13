// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package simulation runs the decision of package outbox in a model of everything around it, and checks its promises.
// One seed determines one schedule of events and faults. Like the controller, it uses only what outbox exports.
//
// Start reading in simulation_test.go. The other test files are:
//
//   - world, clock, plan and transcript: one schedule, its virtual time, its random draws and its log
//   - server, agent*, task and replica*: the API server, the agent and the manager processes
//   - scenarios, user, admin and receipts: what users and administrators do
//   - expect: jobs with spec.expect, the verdicts on their responses, and their checks
//   - facts, promises, exceptions and check_*: what really happened, what has to hold, and what doesn't
//   - delegation and reference: how the checks read a Delegation, and the values that they expect
//   - defects and rules: tests that the checks can fail
//   - trace: the proof that a refactoring changes no decision
package simulation
