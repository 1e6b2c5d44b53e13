// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package voltagent recognizes the token counts in the metadata of a VoltAgent task.
package voltagent

import "github.com/delegation-dev/delegation-operator/internal/a2a/dialect"

// Dialect is that of VoltAgent 2.10, which reports the AI SDK's last step. Other agents use the same key for a total.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{CallUsage: map[string][]string{"usage": {"finishReason", "usage.promptTokens"}}}
}
