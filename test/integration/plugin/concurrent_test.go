// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// atOnce returns a script that runs a command four times in parallel, and fails if one of them does. $i is its number.
func atOnce(command string) string {
	return `for i in 1 2 3 4; do ` + command + ` & pids="$pids $!"; done; for pid in $pids; do wait $pid || exit; done`
}

func TestRefinementsAtOnceGetANameEach(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.Message("draft", "Write").Build())
	server := s.StartRace(harness.CreateDelegation, 4)

	s.Shell(atOnce(`kubectl delegation refine draft "Change $i" --server=` + server))

	names := s.Kubectl("get", "delegations", "-o", "jsonpath={.items[*].metadata.name}")
	assert.Equal(t, "Delegations", names, "draft draft-refine-1 draft-refine-2 draft-refine-3 draft-refine-4")
}
