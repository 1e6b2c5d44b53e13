// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var upgradeFrom = flag.String("upgrade-from", "", "upgrade the Python examples of these space-separated commits")

// Each of these has an environment with both frameworks. The earlier one also has all that the examples before the
// package need.
const (
	packageDirectory        = "sdk/python"
	earlierPackageDirectory = "formats/a9bee494"
)

// TestUpgradeOfPythonAgents has the examples of earlier commits leave an open question and an open call in their files.
// Today's examples take those over.
func TestUpgradeOfPythonAgents(t *testing.T) {
	if *upgradeFrom == "" {
		t.Skip("no commit is selected: use make test-upgrade")
	}

	for commit := range strings.FieldsSeq(*upgradeFrom) {
		examples := checkOutExamples(t, commit)

		for _, f := range []*framework{adkExample, langGraphExample} {
			program := filepath.Join(examples, f.directory, f.program)

			if !usesPackage(t, program) {
				t.Run(commit+"/"+f.name()+"/an open question is answered, and a running task fails in doubt", func(t *testing.T) {
					s := leaveOpenWork(t, f, program)

					s.startAgent(s.program())

					d := s.AwaitPhase("interrupted", v1alpha1.PhaseFailed)
					assert.Contains(t, "message", harness.Ready(d).Message, "was running when the agent was upgraded")
					assert.Same(t, "whether a retry needs force", d.Status.RetryNeedsForce, true)
					assert.Same(t, "the last call in doubt", d.Status.Tools[len(d.Status.Tools)-1].Name, "unrecorded-work")
					s.expectAnswered()
				})
				continue
			}

			t.Run(commit+"/"+f.name()+"/an open question is answered, and a call without a mark isn't repeated", func(t *testing.T) {
				s := leaveOpenWork(t, f, program)

				s.startAgent(s.wrapper("unmark_tools.py"))

				d := s.AwaitPhase("interrupted", v1alpha1.PhaseFailed)
				assert.Contains(t, "message", harness.Ready(d).Message, "a call of ship, which isn't marked")
				assert.Equal(t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", InDoubt: 1}})
				s.expectAnswered()
			})

			t.Run(commit+"/"+f.name()+"/a marked call runs again", func(t *testing.T) {
				s := leaveOpenWork(t, f, program)

				s.startAgent(s.program())

				d := s.AwaitPhase("interrupted", v1alpha1.PhaseInputRequired)
				assert.Same(t, "successful calls", d.Status.Tools[0].Succeeded, 1)
				assert.Same(t, "ship calls", s.shop.callsTo(shipLampPath), 3)
			})
		}

		t.Run(commit+"/python/an open question is answered", func(t *testing.T) {
			s := newSettlement(t, plainExample)
			database := "DATABASE=" + filepath.Join(s.dataDirectory, "shop.db")
			s.environment = earlierPackageDirectory
			s.startAgent(filepath.Join(examples, pythonExampleDirectory, "agent.py"), database)
			s.StartManager()
			s.Create(s.RemoteAgent("http://" + s.address).Build())
			s.Create(s.Message("settle", "Refund order 17").Build())
			s.awaitQuestion(1)

			s.agent.Kill()
			s.environment = packageDirectory
			s.startAgent(s.program(), database)
			s.reply("17", "approve")

			s.AwaitPhase("settle", v1alpha1.PhaseCompleted)
			assert.Equal(t, "bookings", s.shop.bookings(), map[string]int{refundPath: 1, notifyPath: 1})
		})
	}
}

// leaveOpenWork runs an earlier example with today's manager. The job "settle" gets one approval and asks for another,
// and the agent is killed while the job "interrupted" ships.
func leaveOpenWork(t *testing.T, f *framework, program string) *settlement {
	t.Helper()

	s := newSettlement(t, f)
	s.environment = earlierPackageDirectory
	s.start(program)
	s.reply("desk", "approve")
	s.awaitQuestion(2)

	s.shop.disrupt(shipLampPath, 2, neverRespond)
	s.createJob("interrupted")
	s.Await("interrupted", "to have a task", hasTask)
	s.awaitMoment("the second shipment", func() bool { return s.shop.callsTo(shipLampPath) == 2 })

	s.agent.Kill()
	s.environment = packageDirectory
	return s
}

// expectAnswered requires that the open question of leaveOpenWork can be answered, and that nothing has run twice.
func (s *settlement) expectAnswered() {
	s.t.Helper()

	s.reply("sofa", "reject")

	s.AwaitPhase("settle", v1alpha1.PhaseCompleted)
	assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 2)
	assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 1)
}

func usesPackage(t *testing.T, program string) bool {
	t.Helper()

	source, err := os.ReadFile(program)
	must(t, err)
	return strings.Contains(string(source), "delegation_agent")
}

// checkOutExamples returns a directory that has the folder examples of a commit.
func checkOutExamples(t *testing.T, commit string) string {
	t.Helper()

	directory := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", `git archive "$0" examples | tar -x -C "$1"`, commit, directory)
	cmd.Dir = harness.Root(t)

	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("checking out %s: %v\n%s", commit, err, output)
	}
	return directory
}
