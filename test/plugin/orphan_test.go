// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// The Delegation that made a task was deleted, and the task goes on. All commands work with the reply that is left.
func TestCommandsAfterMakerIsDeleted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// command returns what a person types about the reply, whose agent asks again.
		command func(reply *v1alpha1.Delegation) string
		phase   v1alpha1.Phase
		// then are commands that work after that, with a part of their output.
		then map[string]string
	}{
		{"reply as the condition says", replyCommand, v1alpha1.PhaseCompleted, map[string]string{
			"artifacts q-reply-1":                           "report.md",
			"refine q-reply-1 Hello --name revision --wait": "revision",
		}},
		{"cancel", func(*v1alpha1.Delegation) string { return "cancel q-reply-1" }, v1alpha1.PhaseCanceled, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t)
			s.StartManager()
			s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").With(func(spec *v1alpha1.DelegationSpec) {
				spec.DeletionPolicy = v1alpha1.DeletionOrphan
			}).Build())
			q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
			run(t, s, "reply q perhaps", "q-reply-1")
			reply := s.AwaitPhase("q-reply-1", v1alpha1.PhaseInputRequired)
			s.Delete(q)
			s.AwaitGone(q)
			run(t, s, "tree q-reply-1", q.Status.TaskID)
			run(t, s, "tree q-reply-1", "kubectl delegation reply q-reply-1 TEXT")
			run(t, s, c.command(reply), "q-reply-1")
			if d := s.AwaitPhase("q-reply-1", c.phase); d.Status.TaskID != q.Status.TaskID {
				t.Errorf("%s; want task %s", harness.Describe(d), q.Status.TaskID)
			}
			for command, want := range c.then {
				run(t, s, command, want)
			}
		})
	}
}

// replyCommand returns the command in the condition of a Delegation whose agent asks, with an approval as the text.
func replyCommand(d *v1alpha1.Delegation) string {
	_, command, _ := strings.Cut(harness.Ready(d).Message, ": kubectl delegation ")
	return strings.Replace(command, "TEXT", "approve", 1)
}

// run fails the test unless a command succeeds and shows a text.
func run(t *testing.T, s *harness.Space, command, want string) {
	t.Helper()
	if ran := s.Plugin("", strings.Fields(command)...); ran.Code != 0 || !strings.Contains(ran.Stdout, want) {
		t.Errorf("kubectl delegation %s: exit code %d, want 0 and %q\n%s", command, ran.Code, want, ran.Output)
	}
}

// Two people reply to the same question, each by the name of another Delegation of the task. One reply is created.
func TestTwoRepliesAfterMakerIsDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	for _, name := range []string{"r1", "r2"} {
		put(t, s, s.Reply(name, "deleted", "perhaps").MessageID(name).Build(), v1alpha1.DelegationStatus{
			Phase: v1alpha1.PhaseInputRequired, TaskID: "t-1", Interruptions: 1, Question: "Approve?",
		})
	}
	run(t, s, "reply r2 approve --yes", "-reply-1")
	if ran := s.Plugin("", "reply", "r1", "reject", "--yes"); ran.Code != 1 || !strings.Contains(ran.Stderr, "has a reply") {
		t.Errorf("exit code %d, want 1 and that the question has a reply\n%s", ran.Code, ran.Output)
	}
}
