// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package decode converts what an agent has returned into the types of package wire. It does no I/O. Package
// agentclient makes the calls, and determines what a status code or an error proves.
//
// SendResult, TaskResult, Page and AgentCard each decode one kind of response. They accept every A2A version, and the
// deviations that have only one meaning. A response is untrusted, so what they keep of it is bounded (limits.go).
//
// A task is decoded in these steps:
//  1. WithoutPrivateState removes the frameworks' private state from the body, and ParseJSON parses the rest.
//  2. find.go locates the task in the wrappers that agents and gateways add.
//  3. task.go reads its IDs, its state and the message IDs in its history.
//  4. results.go reads its message and its artifacts, with parts.go, question.go, history.go and tools.go.
//
// The workarounds for one framework are in its quirks file, such as quirks_adk.go, and decodeResults calls them last.
// Each names the version that needs it, and has a test with a response of the real framework in testdata.
// Only the removal of private state, which has to come first, is in private_state.go.
package decode
