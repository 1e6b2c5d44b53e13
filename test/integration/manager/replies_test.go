// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The status shows the question. The reply goes to the same task, and the job follows that task to the end.
func TestReplyGoesToTheTaskThatAsks(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").MessageID("m-71").Build())
	q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	if q.Status.Question == "" || len(q.Status.Questions) != 1 || harness.Condition(q, v1alpha1.ConditionInputRequired).Status != "True" {
		t.Errorf("the question is not in the status: %s", harness.Describe(q))
	}
	s.Create(s.Reply("a", "q", "approve by Ada").MessageID("m-72").Build())
	for _, name := range []string{"a", "q"} {
		d := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		if d.Status.TaskID != q.Status.TaskID || d.Status.Question != "" {
			t.Errorf("unexpected status: %s", harness.Describe(d))
		}
	}
	if got := s.Get("q").Status.Questions; len(got) != 1 || !got[0].IsReplied() || got[0].Reply.Name != "a" {
		t.Errorf("the job has the questions %+v; want one, with the reply a", got)
	}
	if a := s.Get("a"); a.Status.Reason() != v1alpha1.ReasonCompleted || len(a.Status.Questions)+len(a.Status.Artifacts) > 0 {
		t.Errorf("%s; want an accepted reply without questions and results", harness.Describe(a))
	}
	agent.Require("m-71", 1, 1)
	agent.Require("m-72", 1, 0)
}

// Of two replies to one question, the operator sends one and rejects the other.
func TestOneOfTwoRepliesIsSent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=2s")
	s.StartManager()
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").MessageID("m-71").Build())
	s.Create(s.Reply("a1", "q", "approve").MessageID("m-a1").Build(), s.Reply("a2", "q", "reject").MessageID("m-a2").Build())
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
	// The other manager may replay the winning reply, because the agent deduplicates.
	first, second := agent.Record("m-a1"), agent.Record("m-a2")
	if (first.Received > 0) == (second.Received > 0) {
		t.Errorf("want exactly one reply sent: %s; %s", first, second)
	}
	won, lost := "a1", "a2"
	if second.Received > 0 {
		won, lost = lost, won
	}
	s.AwaitPhase(won, v1alpha1.PhaseCompleted)
	s.AwaitPhase(lost, v1alpha1.PhaseRejected)
}

// An older reply is resumed after a newer reply has claimed the question. The newer reply keeps it.
func TestOlderReplyCannotTakeAClaimedQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=0s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").MessageID("m-1").Build())
	s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("old", "q", "approve").MessageID("m-old").With(func(spec *v1alpha1.DelegationSpec) { spec.Suspend = true }).Build())
	s.AwaitReason("old", v1alpha1.ReasonSuspended)
	s.Create(s.Reply("young", "q", "approve").MessageID("m-young").Build())
	s.Await("young", "to have its first attempt", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts == 1 })
	s.RunRemedy("old")
	s.AwaitPhase("young", v1alpha1.PhaseCompleted)
	s.AwaitPhase("old", v1alpha1.PhaseRejected)
	agent.Require("m-old", 0, 0)
}

// The task ends before the operator notices. The poll before the reply's attempt shows that.
func TestReplyThatComesTooLateIsRejected(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	// The first response is lost, so the second already shows the question. No poll follows.
	agent := harness.StartAgent(t, "--lose-responses=1")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Poll(10*time.Minute, 10*time.Minute).Build(), s.Question("q").MessageID("m-71").Build())
	q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	agent.CancelTask(q.Status.TaskID)
	s.Create(s.Reply("late", "q", "approve").Build())
	if d := s.AwaitPhase("late", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonQuestionClosed, "refines") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
}

// The response to a reply is lost. The contract decides how the operator recovers.
func TestLostResponseToAReplyIsRecovered(t *testing.T) {
	t.Parallel()
	// The operator polls the task before each replay of a reply, so only a task without a history gets that replay.
	replayed := contracts[0]
	replayed.name, replayed.flags = "deduplication only", []string{"--history=false"}
	found := contracts[1]
	found.name, found.flags = "deduplication and history", nil
	for _, c := range append([]contract{replayed, found}, contracts[1:]...) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			relay := harness.StartRelay(t, agent.URL, nil)
			s.StartManager()
			s.Create(c.remoteAgent(s, relay.URL), s.Question("q").MessageID("m-71").Build())
			s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
			relay.LoseAnswers(1)
			s.Create(s.Reply("a", "q", "approve").MessageID("m-72").Build())
			d := s.Await("a", "to be recovered", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == c.phase })
			if d.Status.RecoveredBy != c.by {
				t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, c.by)
			}
			agent.Require("m-72", c.received, 0)
			s.AwaitPhase("q", v1alpha1.PhaseCompleted)
		})
	}
}

// No poll is due, so the job can learn of its end only from the response to the reply.
func TestResponseToAReplyIsWrittenToTheJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url := harness.StartScriptedAgent(t, harness.Switches{Script: "now ask=Pay?", NoList: true}).URL
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Poll(10*time.Minute, 10*time.Minute).Build(), s.Delegation("d").Build())
	s.AwaitPhase("d", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("reply", "d", "yes").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}
