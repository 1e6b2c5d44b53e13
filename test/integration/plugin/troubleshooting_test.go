// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"fmt"
	"os"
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
	page, err := os.ReadFile(filepath.Join(harness.Root(t), "docs/troubleshooting.md"))
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	for _, match := range regexp.MustCompile("(?m)(?:^|`)kubectl ([^`#\n]+)").FindAllSubmatch(page, -1) {
		commands = append(commands, strings.TrimSpace(string(match[1])))
	}
	slices.Sort(commands)
	// This one needs a manager, which would change the jobs below. Other tests run it.
	const check = "delegation check"

	s := cluster.Space(t)
	s.Create(s.RemoteAgent("https://finance.example.com").Build(), s.Secret("login", map[string]string{"token": "s3cret"}))
	for n, command := range slices.Compact(commands) {
		if command == check {
			continue
		}
		name := fmt.Sprint("job-", n)
		put(t, s, s.Delegation(name).Build(), statusFor(command))
		command = strings.NewReplacer("ra NAME", "ra finance", "NAMESPACE", s.Namespace, "NAME", name, "AGENT", "finance",
			"TASK", "t-1", "SECRET/KEY", "login/token").Replace(command)
		if strings.HasPrefix(command, "delegation resolve ") {
			command += " --wait=false" // no manager runs
		}
		if arguments, isPlugin := strings.CutPrefix(command, "delegation "); isPlugin {
			expectOutput(t, s, arguments, 0)
		} else if out, err := s.TryKubectl(strings.Fields(strings.ReplaceAll(command, "'", ""))...); err != nil {
			t.Errorf("kubectl %s: %v\n%s", command, err, out)
		}
	}
}

func statusFor(command string) v1alpha1.DelegationStatus {
	hasWord := func(word string) bool { return slices.Contains(strings.Fields(command), word) }
	switch {
	case hasWord("resolve"):
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1}
	case hasWord("retry"):
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed, State: v1alpha1.TaskStateFailed, TaskID: "t-1"}
	case hasWord("reply"), hasWord("cancel"):
		return asking()
	}
	return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, State: v1alpha1.TaskStateCompleted, TaskID: "t-1"}
}
