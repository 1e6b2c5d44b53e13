// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// runReadmeCommands runs the README's two commands against an agent. The scripted model looks for words in the diff, so
// the result shows that the diff has reached the model.
func runReadmeCommands(t *testing.T, s *harness.Space, cardURL string) {
	readme, err := os.ReadFile(filepath.Join(harness.Root(t), "README.md"))
	must(t, err)
	commands := regexp.MustCompile(`kubectl delegation agent add .*\ngit diff .*\n`).Find(readme)

	const makeDiff = "set -e; git init -q; touch notes; git add notes; echo 'think of the tests' >notes\n"
	localCommands := strings.Replace(string(commands), "https://reviewer.example.com", cardURL, 1)
	const writeToken = "echo any >token.txt\n" // this agent requires none
	review := s.Shell(makeDiff + writeToken + "{\n" + localCommands + "} &>log || cat log; cat review.md")

	if want := "It is 42."; review != want {
		t.Errorf("review.md has %q; want %q", review, want)
	}
}
