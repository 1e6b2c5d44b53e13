// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The plugin's exit codes are a promise to scripts, so the tests don't import them.
const (
	exitSuccess         = 0
	exitError           = 1
	exitFailed          = 2
	exitQuestion        = 3
	exitUnknown         = 4
	exitInProgress      = 5
	exitNeedsCorrection = 6
	exitResultMissing   = 7
)

// namePrefix precedes the name of a Delegation in the output of -o name.
const namePrefix = "delegation.a2a.delegation.dev/"

// expectOutput runs a command whose arguments have no spaces. It checks the exit code, and that the command prints the
// texts, however they are aligned.
func expectOutput(t *testing.T, s *harness.Space, command string, code int, texts ...string) harness.Ran {
	t.Helper()

	ran := s.Plugin("", strings.Fields(command)...)

	if ran.Code != code {
		t.Errorf("%s: exit code %d, want %d\n%s", command, ran.Code, code, ran.Output)
	}
	for _, text := range texts {
		if !strings.Contains(collapseSpaces(ran.Output), text) {
			t.Errorf("%s doesn't print %q:\n%s", command, text, ran.Output)
		}
	}

	return ran
}

// requireOutput is like expectOutput, but it compares white space too, and a mismatch stops the test.
func requireOutput(t *testing.T, s *harness.Space, command string, code int, texts ...string) harness.Ran {
	t.Helper()

	ran := s.Plugin("", strings.Fields(command)...)

	if ran.Code != code {
		t.Fatalf("%s: exit code %d, want %d\n%s", command, ran.Code, code, ran.Output)
	}
	for _, text := range texts {
		if !strings.Contains(ran.Output, text) {
			t.Fatalf("%s doesn't print %q:\n%s", command, text, ran.Output)
		}
	}

	return ran
}

func requireExitCode(t *testing.T, ran harness.Ran, want int) {
	t.Helper()

	if ran.Code != want {
		t.Fatalf("exit code %d, want %d\n%s", ran.Code, want, ran.Output)
	}
}

// expectProcessExit waits for the end of a process, and checks its exit code.
func expectProcessExit(t *testing.T, process *harness.Process, want int) {
	t.Helper()

	process.AwaitEnd(harness.Patience)

	if got := process.ExitCode(); got != want {
		t.Errorf("exit code %d, want %d\n%s", got, want, process.Output())
	}
}

func expectCount(t *testing.T, got, text string, want int) {
	t.Helper()

	if count := strings.Count(got, text); count != want {
		t.Errorf("%q occurs %d times, want %d:\n%s", text, count, want, got)
	}
}

func expectPrefix(t *testing.T, got, prefix string) {
	t.Helper()

	if !strings.HasPrefix(got, prefix) {
		t.Errorf("want %q at the start of:\n%s", prefix, got)
	}
}

func collapseSpaces(text string) string {
	return strings.Join(strings.Fields(text), " ")
}

// printedNames returns the names that a command has printed for -o name, separated by spaces.
func printedNames(ran harness.Ran) string {
	return collapseSpaces(strings.ReplaceAll(ran.Stdout, namePrefix, ""))
}

// awaitPermission waits until a new role binding lets a user create a resource.
func awaitPermission(t *testing.T, s *harness.Space, user, resource string) {
	t.Helper()

	harness.Eventually(t, harness.Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "create", resource, "--as="+user)
		return err == nil, out
	})
}

func readFile(t *testing.T, path string) string {
	t.Helper()

	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return string(content)
}

// sample reads a file of config/samples/data.
func sample(t *testing.T, name string) string {
	t.Helper()
	return readFile(t, filepath.Join(harness.Root(t), "config", "samples", "data", name))
}

// writeInput writes a temporary file, and returns its path.
func writeInput(t *testing.T, name, content string) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}

func fileNames(t *testing.T, dir string) []string {
	t.Helper()

	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}

	return names
}
