// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package ag2 names the private state that AG2 sends with a task.
package ag2

import "github.com/delegation-dev/delegation-operator/internal/a2a/dialect"

// Dialect is that of AG2 1.2, which sends its agent's variables.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{PrivateMembers: []string{"ag2.context_update"}}
}
