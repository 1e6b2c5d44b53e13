// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package caller has the duties of the caller of [outbox.Next] that need no I/O: what to remember between decisions,
// how a step changes a Delegation, how a response is completed and read, and which events concern whom.
//
// The Delegation controller adds the I/O, and the decision's simulation adds a model of it. Because both use this
// package, the simulation tests what the controller does, and not a copy of it.
package caller
