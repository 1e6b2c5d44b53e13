// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The status shows the question. The reply goes to the same task, and the job follows that task to the end.
func TestReplyGoesToTheTaskThatAsks(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()

	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("job").MessageID("m-71").Build())

	asking := s.AwaitPhase("job", v1alpha1.PhaseInputRequired)
	if asking.Status.Question == "" || len(asking.Status.Questions) != 1 {
		t.Errorf("the question is %q, of %d; want the text of the only one", asking.Status.Question, len(asking.Status.Questions))
	}
	if got := harness.Condition(asking, v1alpha1.ConditionInputRequired).Status; got != metav1.ConditionTrue {
		t.Errorf("the condition InputRequired is %q; want True", got)
	}

	s.Create(s.Reply("reply", "job", "approve by Ada").MessageID("m-72").Build())

	reply := s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	job := s.AwaitPhase("job", v1alpha1.PhaseCompleted)
	for _, d := range []*v1alpha1.Delegation{reply, job} {
		requireBoundToTask(t, d, asking.Status.TaskID)
		if d.Status.Question != "" {
			t.Errorf("%s has the open question %q; want none", d.Name, d.Status.Question)
		}
	}
	agent.Require("m-71", 1, 1)
	agent.Require("m-72", 1, 0)

	requireReadyReason(t, reply, v1alpha1.ReasonCompleted)
	if len(reply.Status.Questions) > 0 || len(reply.Status.Artifacts) > 0 {
		t.Errorf("the reply has the questions %+v and the results %+v; want neither", reply.Status.Questions, reply.Status.Artifacts)
	}

	if n := len(job.Status.Questions); n != 1 {
		t.Fatalf("the job has %d questions; want 1", n)
	}
	if question := job.Status.Questions[0]; !question.IsReplied() || question.Reply.Name != "reply" {
		t.Errorf("the job has the question %+v; want it to name its accepted reply", question)
	}
}

func TestOneOfTwoRepliesIsSentAndTheOtherRejected(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=2s")
	s.StartManager()
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("job").MessageID("m-71").Build())

	s.Create(
		s.Reply("approval", "job", "approve").MessageID("m-approval").Build(),
		s.Reply("rejection", "job", "reject").MessageID("m-rejection").Build(),
	)
	s.AwaitPhase("job", v1alpha1.PhaseCompleted)

	var sent []string
	for _, name := range []string{"approval", "rejection"} {
		// The other manager may replay the winning reply, because the agent deduplicates.
		if agent.Record("m-"+name).Received > 0 {
			sent = append(sent, name)
			s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		} else {
			s.AwaitPhase(name, v1alpha1.PhaseRejected)
		}
	}
	if len(sent) != 1 {
		t.Errorf("the replies %q were sent; want exactly one", sent)
	}
}

// An older reply is resumed after a newer reply has claimed the question. The newer reply keeps it.
func TestOlderReplyCannotTakeAClaimedQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=0s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("job").MessageID("m-1").Build())
	s.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	s.Create(s.Reply("older", "job", "approve").MessageID("m-older").Suspended().Build())
	s.AwaitReason("older", v1alpha1.ReasonSuspended)
	s.Create(s.Reply("newer", "job", "approve").MessageID("m-newer").Build())
	s.Await("newer", "to have its first attempt", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts == 1 })

	s.RunRemedy("older")

	s.AwaitPhase("newer", v1alpha1.PhaseCompleted)
	s.AwaitPhase("older", v1alpha1.PhaseRejected)
	agent.Require("m-older", 0, 0)
}

// The task ends before the operator notices. The poll before the reply's attempt shows that.
func TestReplyThatComesTooLateIsRejected(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	// The first response is lost, so the second already shows the question. No poll follows.
	agent := harness.StartAgent(t, "--lose-responses=1")
	s.StartManager()
	s.Create(withoutPolls(s.RemoteAgent(agent.URL)).Build(), s.Question("job").MessageID("m-71").Build())
	job := s.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	agent.CancelTask(job.Status.TaskID)
	s.Create(s.Reply("late", "job", "approve").Build())

	requireReadyReason(t, s.AwaitPhase("late", v1alpha1.PhaseRejected), v1alpha1.ReasonQuestionClosed, "See Delegation job")
}

// The operator polls the task before each replay of a reply, so only a task without a history gets that replay.
func TestLostResponseToAReplyIsRecovered(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		agentFlags []string
		// consistencyDelay is short if the test waits for it to pass.
		consistencyDelay time.Duration
		wantPhase        v1alpha1.Phase
		wantRecoveredBy  v1alpha1.Recovery
		wantReceived     int
	}{
		"an agent that only deduplicates gets a replay": {
			agentFlags:       []string{"--history=false"},
			consistencyDelay: time.Minute,
			wantPhase:        v1alpha1.PhaseCompleted,
			wantRecoveredBy:  v1alpha1.RecoveredByReplay,
			wantReceived:     2,
		},
		"the reply is found in the history of an agent that deduplicates": {
			consistencyDelay: time.Minute,
			wantPhase:        v1alpha1.PhaseCompleted,
			wantRecoveredBy:  v1alpha1.RecoveredByLookup,
			wantReceived:     1,
		},
		"the reply is found in the history of an agent that doesn't deduplicate": {
			agentFlags:       []string{"--dedup=false"},
			consistencyDelay: time.Minute,
			wantPhase:        v1alpha1.PhaseCompleted,
			wantRecoveredBy:  v1alpha1.RecoveredByLookup,
			wantReceived:     1,
		},
		"the outcome is unknown without deduplication and history": {
			agentFlags:       []string{"--dedup=false", "--history=false"},
			consistencyDelay: shortConsistencyDelay,
			wantPhase:        v1alpha1.PhaseUnknown,
			wantReceived:     1,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, tc.agentFlags...)
			relay := harness.StartRelay(t, agent.URL, nil)
			s.StartManager()
			s.Create(
				s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Lookup(v1alpha1.LookupBestEffort, tc.consistencyDelay).Build(),
				s.Question("job").MessageID("m-71").Build(),
			)
			s.AwaitPhase("job", v1alpha1.PhaseInputRequired)
			if tc.wantPhase == v1alpha1.PhaseUnknown { // which follows the end of the attempt, even one that timed out
				changeAttemptTimeout(t, s, harness.AgentName, shortAttempt)
			}

			relay.LoseAnswers(1)
			s.Create(s.Reply("reply", "job", "approve").MessageID("m-72").Build())

			requireRecoveredBy(t, s.AwaitPhase("reply", tc.wantPhase), tc.wantRecoveredBy)
			agent.Require("m-72", tc.wantReceived, 0)
			s.AwaitPhase("job", v1alpha1.PhaseCompleted)
		})
	}
}

// No poll is due, so the job can learn of its end only from the response to the reply.
func TestResponseToAReplyIsWrittenToTheJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url := harness.StartScriptedAgent(t, harness.Switches{Script: "now ask=Pay?", NoList: true}).URL
	s.StartManager()
	s.Create(withoutPolls(s.RemoteAgent(url)).Endpoint(url).Build(), s.Delegation("job").Build())
	s.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	s.Create(s.Reply("reply", "job", "yes").Build())

	s.AwaitPhase("job", v1alpha1.PhaseCompleted)
}
