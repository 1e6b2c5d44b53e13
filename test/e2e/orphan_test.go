// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// The Delegation q creates a task, gets two unclear replies, and is deleted with deletionPolicy Orphan. Of two more
// replies the agent gets only one, whichever Delegation of the task they name.
func TestOrphanedTaskGetsOneReplyPerQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=1s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), orphan(s.Question("q")).Build())
	for i, name := range []string{"r1", "r2"} {
		s.Create(s.Reply(name, "q", "perhaps").With(toQuestion(int32(i + 1))).Build())
		s.AwaitPhase(name, v1alpha1.PhaseInputRequired)
	}
	s.Await("r1", "to show question 3", func(d *v1alpha1.Delegation) bool { return d.Status.Interruptions >= 3 })
	q := s.Get("q")
	s.Delete(q)
	s.AwaitGone(q)
	s.Create(s.Reply("approval", "r1", "approve").MessageID("m-1").Build(), s.Reply("rejection", "r2", "reject").MessageID("m-2").Build())
	sent, unsent := "approval", "rejection"
	s.AwaitPhase("r1", v1alpha1.PhaseCompleted)
	if agent.Record("m-2").Received > 0 {
		sent, unsent = unsent, sent
	}
	if d := s.AwaitPhase(sent, v1alpha1.PhaseCompleted); d.Status.TaskID != q.Status.TaskID {
		t.Errorf("%s; want task %s", harness.Describe(d), q.Status.TaskID)
	}
	s.AwaitPhase(unsent, v1alpha1.PhaseRejected)
	if first, second := agent.Record("m-1"), agent.Record("m-2"); first.Received+second.Received != 1 {
		t.Errorf("exactly one reply is to be sent: %s; %s", first, second)
	}
}

// The reply "first" is on its way to the agent while the Delegation that made the task is deleted. The reply "second" waits until the
// agent asks again. The reply "early", which names the deleted Delegation, doesn't keep it from being sent.
func TestTaskIsOrphanedDuringAReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), orphan(s.Question("q")).Build())
	s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("r1", "q", "perhaps").Build())
	s.Await("q", "to ask again", func(d *v1alpha1.Delegation) bool { return d.Status.Interruptions == 2 })
	s.AwaitPhase("r1", v1alpha1.PhaseInputRequired)
	held := relay.Hold()
	s.Create(s.Reply("first", "q", "perhaps").Build())
	harness.AwaitClosed(t, held.Arrived, "the first reply to be on its way")
	s.Create(s.Reply("early", "q", "perhaps").Build())
	q := s.Get("q")
	s.Delete(q)
	s.AwaitGone(q)
	s.Create(s.Reply("second", "r1", "approve").With(toQuestion(s.Get("r1").Status.Interruptions + 1)).MessageID("m-2").Build())
	s.Await("second", "to have a reason", func(d *v1alpha1.Delegation) bool { return harness.Ready(d).Reason != "" })
	agent.Require("m-2", 0, 0)
	held.Forward(t)
	for _, name := range []string{"second", "first", "r1"} {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	agent.Require("m-2", 1, 0)
}

func orphan(b *harness.DelegationBuilder) *harness.DelegationBuilder {
	return b.With(func(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan })
}
