// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"errors"
	"strings"
	"testing"
)

// A stack overflow can't be recovered: it ends the process, and with it the calls to all agents.
func TestParseJSONRefusesDeepNesting(t *testing.T) {
	if _, err := parseJSON(strings.Repeat(`[`, 16<<20)); !errors.Is(err, errNotJSON) {
		t.Errorf("got %v, want errNotJSON", err)
	}
}
