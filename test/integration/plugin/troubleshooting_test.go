// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Each command of docs/troubleshooting.md runs against a job in a phase that the command is meant for.
func TestTroubleshootingCommandsWork(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent("https://finance.example.com").Build(), s.Secret("login", map[string]string{"token": "s3cret"}))

	for n, command := range troubleshootingCommands(t) {
		if command == "delegation check" {
			continue // it needs a manager, which would change the jobs; check_test.go runs it
		}

		t.Run(command, func(t *testing.T) {
			s := s.In(t)
			job := fmt.Sprint("job-", n)
			createWithStatus(t, s, s.Delegation(job).Build(), statusFor(command))
			placeholders := strings.NewReplacer(
				"remoteagent NAME", "remoteagent finance",
				"NAMESPACE", s.Namespace,
				"NAME", job,
				"AGENT", "finance",
				"SECRET/KEY", "login/token",
			)

			expectKubectlSucceeds(t, s, placeholders.Replace(command))
		})
	}
}

// troubleshootingCommands returns the arguments of each distinct kubectl command on the page.
func troubleshootingCommands(t *testing.T) []string {
	t.Helper()

	page := readFile(t, filepath.Join(harness.Root(t), "docs/troubleshooting.md"))
	var commands []string
	for _, match := range regexp.MustCompile("(?m)(?:^|`)kubectl ([^`#\n]+)").FindAllStringSubmatch(page, -1) {
		commands = append(commands, strings.TrimSpace(match[1]))
	}

	slices.Sort(commands)
	return slices.Compact(commands)
}

func expectKubectlSucceeds(t *testing.T, s *harness.Space, command string) {
	t.Helper()

	if strings.HasPrefix(command, "delegation resolve ") {
		command += " --wait=false" // no manager runs
	}
	if arguments, isPlugin := strings.CutPrefix(command, "delegation "); isPlugin {
		expectOutput(t, s, arguments, exitSuccess)
		return
	}

	out, err := s.TryKubectl(strings.Fields(strings.ReplaceAll(command, "'", ""))...)
	if err != nil {
		t.Errorf("kubectl %s: %v\n%s", command, err, out)
	}
}

// statusFor returns the status of a job that a command is meant for.
func statusFor(command string) v1alpha1.DelegationStatus {
	hasWord := func(word string) bool { return slices.Contains(strings.Fields(command), word) }

	switch {
	case hasWord("resolve"):
		return unknownAfter(1)
	case hasWord("retry"):
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed, State: v1alpha1.TaskStateFailed, TaskID: "t-1"}
	case hasWord("reply"), hasWord("cancel"):
		return asking()
	default:
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, State: v1alpha1.TaskStateCompleted, TaskID: "t-1"}
	}
}
