// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredToken(t *testing.T) {
	assert.Stored(t, "the token", newTokens(t, 1).Of(knownUID), "A_1jbm7SYaNfh-AXYAH5d9GQFdLsF1LLrX_S6QX5oLE")
}
