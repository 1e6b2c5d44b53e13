// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package text is the catalog of the summaries and condition messages in a Delegation's status. It has one [Template]
// for each situation, and package outbox chooses among them. No code depends on their wording.
//
// A message gives the cause first, and may name a field to change. It never contains a command, because it can quote
// the agent, and users couldn't tell the agent's commands from the operator's. Package internal/view/state derives
// commands from the reason instead.
package text
