// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package decode converts what an agent has returned into the types of package wire. It does no I/O. Package
// agentclient makes the calls, and determines what a status code or an error proves.
//
// SendResult, TaskResult, Page and AgentCard each decode one kind of response. They accept every A2A version, and
// tolerate a deviation from the specification if its meaning is unambiguous. Responses are untrusted, so the size of
// the decoded result is limited.
//
// What a framework adds to the protocol comes from package frameworks.
package decode
