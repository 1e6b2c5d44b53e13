// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// The versions of A2A that the operator and the proxy speak. They don't come from the SDK, because an update of the SDK
// must not change the version that a request announces.
const (
	// CurrentVersion is the protocol version used with A2A 1.x agents.
	CurrentVersion = "1.0"
	// LegacyVersion is the protocol version used with older agents.
	LegacyVersion = "0.3"
)
