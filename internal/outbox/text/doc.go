// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package text is the catalog of what the status of a Delegation says. It has one [Template] for each situation, and
// package outbox chooses among them. No code depends on their wording.
//
// A message gives the cause first. It may name a field to change, but contains no command: it can quote the agent,
// whose commands would look like the operator's. Package internal/view/state derives commands from the reason.
//
//	unsent.go     the agent doesn't have the message
//	dependent.go  the message depends on another Delegation, as a reply or a refinement does
//	sending.go    the agent may have the message
//	accepted.go   the agent has the message
package text
