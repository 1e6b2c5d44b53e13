// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps

import "testing"

// Other APIs keep this key. With another one, a step that an upgrade interrupts would repeat its side effect.
func TestStoredStepKey(t *testing.T) {
	const want = "a2a:t-1:step:2"

	if got := Key("t-1", 2); got != want {
		t.Errorf("the key is %q, want %q. This is a stored format: see docs/contributing/formats.md", got, want)
	}
}
