// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestFailuresOfABatchAreSummarizedAndSelectable(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url := harness.StartScriptedAgent(t, harness.Switches{
		Script:      "now fail=1",
		FailureText: "The ledger is locked.",
		NoList:      true,
	}).URL
	s.StartManager()
	s.Create(
		s.RemoteAgent(url).Endpoint(url).Build(),
		s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Named("audit").Build(),
		s.Delegation("job-1").Agent("audit").Build(),
		s.Delegation("job-2").Build(),
	)
	expectOutput(t, s, "watch", exitFailed, "1 of 2 did not complete: job-2 Failed The ledger is locked.")

	t.Run("watch and get show the failure", func(t *testing.T) {
		screens := newScreens(t, s.In(t))

		screens.run("summary", exitFailed, "watch")
		screens.run("phase", exitSuccess, "get", "--phase", "Failed,Unknown")

		screens.compare()
	})

	t.Run("--phase also filters named jobs", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "get job-1 --phase failed -o name", exitSuccess)

		assert.Equal(t, "standard output", ran.Stdout, "")
	})

	t.Run("kubectl selects by phase and by agent", func(t *testing.T) {
		selected := func(selector string) string {
			return s.In(t).Kubectl("get", "dlg", "--field-selector", selector, "-o", "jsonpath={.items[*].metadata.name}")
		}

		assert.Equal(t, "failed jobs", selected("status.phase=Failed"), "job-2")
		assert.Equal(t, "jobs of the agent audit", selected("spec.agentRef.name=audit"), "job-1")
	})
}

func TestRejectedReplyDoesNotFailACompletedBatch(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createBatch(t, s, inPhase(v1alpha1.PhaseCompleted))
	reply := s.ReplyTo("late", "job-1", harness.AnyDigest, "Yes").Build()
	reply.Labels = s.Get("job-1").Labels
	createWithStatus(t, s, reply, inPhase(v1alpha1.PhaseRejected))

	expectOutput(t, s, "get late --exit-code", exitFailed)
	expectOutput(t, s, "get -l batch=7 --exit-code", exitSuccess)
	expectOutput(t, s, "watch -l batch=7", exitSuccess)
}

func TestRepliesAreListedAfterARetry(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(),
		s.Script("job", "ask=Sure? failLate=2").Build(),
	)
	replyAndFail := func(name, text string) {
		s.AwaitPhase("job", v1alpha1.PhaseInputRequired)
		s.Create(s.Reply(name, "job", text).Build())
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		s.AwaitPhase("job", v1alpha1.PhaseFailed)
	}

	replyAndFail("first", "yes")
	requireOutput(t, s, "retry job --wait", exitQuestion)
	replyAndFail("second", "again")

	for _, command := range []string{"get --replies", "get --replies job", "get --replies --failed"} {
		t.Run(command+" lists each reply once", func(t *testing.T) {
			ran := expectOutput(t, s.In(t), command, exitSuccess, "Completed “yes” -", "Completed “again” Sure?")

			expectCount(t, ran.Stdout, "Completed", 2)
		})
	}

	t.Run("--phase applies to the job", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "get --replies --phase Completed -o name", exitSuccess)

		assert.Equal(t, "replies", printedNames(ran), "")
	})
}

func TestRepliesAreListedWithoutTheirJobsRecord(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	accepted := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "earlier-task"}
	createWithStatus(t, s, s.Delegation("job").Build(), asking())
	createWithStatus(t, s, s.ReplyTo("refused", "job", harness.AnyDigest, "late").Build(), inPhase(v1alpha1.PhaseRejected))
	createWithStatus(t, s, s.ReplyTo("orphan", "deleted", harness.AnyDigest, "yes").Build(), accepted)
	createWithStatus(t, s, s.ReplyTo("earlier", "job", harness.AnyDigest, "approve").Build(), accepted)

	t.Run("a reply outlives its job", func(t *testing.T) {
		expectOutput(t, s.In(t), "get --replies", exitSuccess, "Completed “yes”")
	})

	t.Run("a reply that wasn't accepted shows its phase", func(t *testing.T) {
		expectOutput(t, s.In(t), "get --replies", exitSuccess, "Rejected “late”")
	})

	t.Run("a job doesn't get the replies to an earlier job of its name", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "get --replies job -o name", exitSuccess)

		assert.Equal(t, "replies", printedNames(ran), "refused")
	})
}

func TestListBeginsWithWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := func(phase v1alpha1.Phase, reason v1alpha1.Reason) v1alpha1.DelegationStatus {
		return v1alpha1.DelegationStatus{Phase: phase, TaskID: "t-1", Conditions: notReady(reason)}
	}
	createBatch(t, s,
		status(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
		status(v1alpha1.PhasePending, v1alpha1.ReasonQueued),
		status(v1alpha1.PhasePending, v1alpha1.ReasonQueued),
		status(v1alpha1.PhaseCompleted, v1alpha1.ReasonResultMissing),
		asking(),
	)
	reply := s.Delegation("reply").Build()
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job-1", Digest: harness.AnyDigest}
	createWithStatus(t, s, reply, status(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted))

	ran := expectOutput(t, s, "get", exitSuccess)

	var firstColumn []string
	for line := range strings.Lines(ran.Stdout) {
		firstColumn = append(firstColumn, strings.Fields(line)[0])
	}
	assert.Equal(t, "rows", firstColumn, []string{"NAME", "job-5", "job-4", "job-2", "job-3", "job-1"})

	t.Run("a reply is listed if it is named", func(t *testing.T) {
		expectOutput(t, s.In(t), "get reply", exitSuccess, "reply finance Completed")
	})

	t.Run("a missing result has its own phase and exit code", func(t *testing.T) {
		expectOutput(t, s.In(t), "get --phase ResultMissing -o name", exitSuccess, "/job-4")
		expectOutput(t, s.In(t), "get job-4 --exit-code", exitResultMissing, "ResultMissing", "job-4 --from-agent")
	})

	t.Run("the wide format has the task and the place in the queue", func(t *testing.T) {
		expectOutput(t, s.In(t), "get job-3 -o wide", exitSuccess, "DURATION", "t-1", "number 2 in this namespace's queue")
	})

	t.Run("-w ends at a question", func(t *testing.T) {
		expectOutput(t, s.In(t), "get job-5 -w", exitQuestion, "asks: Pay?")
	})
}

func TestGetSelectsWhatKubectlDeletes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	shared := s.Delegation("c").Agent("audit").Build()
	shared.Spec.AgentRef.Namespace = "shared"
	s.Create(s.Delegation("a").Build(), s.Delegation("b").Agent("audit").Build(), shared)

	selections := map[string]string{
		"--agent audit":                    "b c",
		"--agent shared/audit":             "c",
		"--older-than 30d":                 "",
		"--older-than 1ns --newer-than 1d": "a b c",
		"--newer-than 1ns":                 "",
	}
	for flags, want := range selections {
		t.Run(flags, func(t *testing.T) {
			ran := expectOutput(t, s.In(t), "list -o name "+flags, exitSuccess)

			assert.Equal(t, "selected jobs", printedNames(ran), want)
		})
	}

	for _, flags := range []string{"--older-than 30", "--older-than 0d", "-A -o name"} {
		t.Run(flags+" is refused", func(t *testing.T) {
			expectOutput(t, s.In(t), "get "+flags, exitError)
		})
	}

	t.Run("the names can be piped to kubectl delete", func(t *testing.T) {
		left := s.In(t).Shell("kubectl delegation get --agent audit -o name | xargs kubectl delete >/dev/null; kubectl get dlg -o name")

		assert.Equal(t, "remaining jobs", left, namePrefix+"a\n")
	})
}
