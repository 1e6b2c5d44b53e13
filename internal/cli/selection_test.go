// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
)

var selectionFlags = []string{
	"selector", "agent", "phase", "failed", "older-than", "newer-than", "all", "all-namespaces",
}

// requiredFlags are what a command needs besides its selection.
var requiredFlags = map[string]string{"resolve": " --abandon"}

func TestCommandsThatSelectJobsShareTheirFlags(t *testing.T) {
	for name, c := range allCommands() {
		selectsJobs := strings.Contains(c.Use, "NAME...") || c.Flag("selector") != nil

		if missing := missingFlags(c, selectionFlags); selectsJobs && len(missing) > 0 {
			t.Errorf("%s selects jobs, but lacks the flags %q", name, missing)
		}
	}
}

func TestAgentThatNeitherExistsNorHasJobsIsAnError(t *testing.T) {
	for _, name := range commandsWith(t, "agent") {
		t.Run(name, func(t *testing.T) {
			got := runInEmptyCluster(t, nil, name+" --agent typo"+requiredFlags[name])

			got.expectError(t, `--agent: namespace default has no RemoteAgent "typo"`)
		})
	}
}

func TestSelectorWithoutMatchesCausesAWarning(t *testing.T) {
	for _, name := range commandsWith(t, "selector") {
		if name == "watch" {
			continue // see TestSelectorWithoutMatchesIsNoCompletedBatch
		}

		t.Run(name, func(t *testing.T) {
			got := runInEmptyCluster(t, nil, name+" -l batch=typo"+requiredFlags[name])

			got.expectWarning(t, "no job in namespace default matches")
			if got.code != 0 {
				t.Errorf("got exit code %d, want 0", got.code)
			}
		})
	}
}

func TestSelectorWithoutMatchesIsNoCompletedBatch(t *testing.T) {
	for _, line := range []string{"watch", "get --watch", "get --exit-code"} {
		t.Run(line, func(t *testing.T) {
			runInEmptyCluster(t, nil, line+" -l batch=typo").expectError(t, "no Delegations found")
		})
	}
}
