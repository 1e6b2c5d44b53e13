// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package docs_test

import (
	"io/fs"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

var documentedTarget = regexp.MustCompile(`(?m)^([\w-]+):.* ## `)

// Some targets run only before a release, which is too late to learn that a tool has lost its rule.
func TestMakeKnowsHowToRunEachTargetInItsHelp(t *testing.T) {
	makefile, err := fs.ReadFile(repository, "Makefile")
	if err != nil {
		t.Fatal(err)
	}

	// OPTIMIZE skips the Makefile's go env, which would download the Go version of releases.
	args := []string{"--directory=..", "--dry-run", "IMG=manager", "OPTIMIZE=true"}
	for _, m := range documentedTarget.FindAllStringSubmatch(string(makefile), -1) {
		args = append(args, m[1])
	}

	var stderr strings.Builder
	cmd := exec.Command("make", args...)
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		t.Errorf("%s: %v\n%s", cmd, err, &stderr)
	}
}
