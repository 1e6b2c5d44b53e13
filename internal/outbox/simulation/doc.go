// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package simulation tests the decisions of package outbox against the operator's promises. It runs them in a model of
// the controller, the API server, the agent and the users. Each seed determines one schedule, which is a sequence of
// events and faults. The model and the real controller share package caller, and differ only in their I/O.
//
// Start with TestSimulation. To rerun a seed, or to prove that a refactoring changes no decision, see
// docs/contributing/development.md#simulations.
package simulation
