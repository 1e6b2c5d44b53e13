// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestWaitEndsIfOnlyAUserCanContinue(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url := harness.StartInstantAgent(t, harness.AnswerCompletedTask)
	locked := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(
		s.RemoteAgent(url).Build(),
		s.Secret("token", map[string]string{"token": "wrong"}),
		s.RemoteAgent(locked.URL).Named("locked").Bearer("token", "token").Build(),
		s.RemoteAgent(url).Named("no-secret").Bearer("missing", "token").Build(),
		s.Delegation("earlier").Agent("removed").Build(),
	)

	// These commands wait side by side, each for a job with the name of its agent.
	waits := map[string]*harness.Process{}
	for _, agent := range []string{"removed", "locked", "no-secret"} {
		waits[agent] = s.StartPlugin("create", agent, "--agent", agent, "--text", "Hello", "--wait")
	}

	const create = "create x --agent finance --from-configmap september/ledger.csv --wait -o name"
	expectOutput(t, s, create+" --timeout 2s", exitInProgress) // the ConfigMap may only be applied later

	for _, job := range []string{"x", "removed", "no-secret"} {
		endGracePeriod(s, job)
	}

	t.Run("a missing input ends the wait after the grace period", func(t *testing.T) {
		s := s.In(t)

		expectOutput(t, s, create, exitNeedsCorrection, "did not complete", "september")

		// So it does for a job that needs this one's result.
		expectOutput(t, s, "create after-x --agent finance --from-artifact x/out.txt --wait --timeout 1m", exitNeedsCorrection,
			"when Delegation x completes")
		expectOutput(t, s, "get after-x --exit-code", exitNeedsCorrection)

		s.Create(s.ConfigMap("september", map[string]string{"ledger.csv": "a,b"}))
		s.Await("x", "to find its input", func(d *v1alpha1.Delegation) bool { return d.Spec.Attempted })
		expectOutput(t, s, create, exitSuccess)
	})

	t.Run("a missing agent ends the wait after the grace period", func(t *testing.T) {
		expectProcessExit(t, waits["removed"], exitNeedsCorrection)
	})

	t.Run("a missing Secret ends the wait after the grace period", func(t *testing.T) {
		expectProcessExit(t, waits["no-secret"], exitNeedsCorrection)
	})

	t.Run("a wrong token ends the wait", func(t *testing.T) {
		s := s.In(t)

		expectProcessExit(t, waits["locked"], exitNeedsCorrection)

		s.AwaitAgentReason("locked", v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
		expectOutput(t, s, "agent describe locked", exitSuccess, "Status: Unauthorized")
	})
}

func TestInterruptedWaitSaysWhatContinues(t *testing.T) {
	t.Parallel()
	const exitInterrupted = 130

	cases := map[string]struct {
		command string
		want    []string
	}{
		"a new job continues": {
			command: "create z --agent finance --text Hello --wait",
			want:    []string{"the job continues", " z\n"},
		},
		"a batch continues": {
			command: "watch -l !archived",
			want:    []string{"the jobs continue", " -l '!archived'\n"},
		},
		"a cancellation continues": {
			command: "cancel x --wait",
			want:    []string{"the cancellation continues", " x\n"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			s := cluster.Space(t)
			s.Create(s.Delegation("x").Build(), s.Delegation("y").Build())
			waiting := s.StartPlugin(strings.Fields(tc.command)...)
			waiting.AwaitOutput("Pending")

			waiting.Signal(syscall.SIGINT)

			expectProcessExit(t, waiting, exitInterrupted)
			assert.Contains(t, "the output", waiting.Output(), "To follow: kubectl delegation watch")
			assert.Contains(t, "the output", waiting.Output(), tc.want...)
		})
	}
}

func TestWaitPrintsTheFinishedJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build())

	ran := s.Plugin("", "create", "--agent=finance", "--text=Hello", "--wait", "-o", "jsonpath={.status.phase}")

	if ran.Code != 0 || ran.Stdout != "Completed" {
		t.Errorf("got %+v, want exit code 0 and the phase Completed", ran)
	}
}

func TestWaitTellsAMissingResultFromAFailure(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	x := s.Delegation("x").Build()
	x.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Hello")}}
	status := completedWith(v1alpha1.ArtifactStatus{Name: "report.md", Text: "forged", Size: 4, Digest: digest("true")})
	status.Result = v1alpha1.Result{Artifact: "report.md"}
	createWithStatus(t, s, x, status)

	ran := expectOutput(t, s, "create x --agent finance --text Hello --wait", exitResultMissing, "x completed, but its result")

	assert.Equal(t, "standard output", ran.Stdout, "")
}

func TestWaitPrintsTheOnlyResultIfNoneIsTheMainOne(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	chart := v1alpha1.ArtifactStatus{Name: "chart.png", URL: "https://example.com/chart.png"}
	table := v1alpha1.ArtifactStatus{Name: "table.png", URL: "https://example.com/table.png"}
	createCompleted := func(name string, results ...v1alpha1.ArtifactStatus) {
		job := s.Delegation(name).Build()
		job.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Draw")}}
		createWithStatus(t, s, job, completedWith(results...))
	}
	createCompleted("one", chart)
	createCompleted("two", chart, table)

	ran := expectOutput(t, s, "create one --agent finance --text Draw --wait", exitSuccess)
	assert.Equal(t, "standard output", ran.Stdout, chart.URL+"\n")

	expectOutput(t, s, "create two --agent finance --text Draw --wait", exitResultMissing, "kubectl delegation artifacts two")
}

func TestWaitFailsIfAnEarlierDelegationHadAnotherMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build())
	const create = "create x --message-id m-1 --agent finance --wait --text "
	s.Plugin("", strings.Fields(create+"First")...)
	s.Kubectl("delete", "dlg", "x")

	expectOutput(t, s, create+"Second", exitFailed, "Rejected")
	expectOutput(t, s, "describe x", exitSuccess, "for a different message")
}

func TestWatchFollowsOnlyTheJobsThatMatch(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build(),
		s.Delegation("selected").Build(),
		s.Delegation("stuck").Agent("missing").Build(),
	)

	ran := s.Plugin("", "watch", "--agent=finance", "-o", "jsonpath={.items[*].metadata.name}")

	if ran.Code != 0 || ran.Stdout != "selected" {
		t.Errorf("got %+v, want exit code 0 and only the selected job", ran)
	}
}

func TestWatchFailsIfOpenWorkIsDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.Delegation("x").Build())
	watch := s.StartPlugin("watch", "x")
	watch.AwaitOutput("Pending")

	s.Delete(s.Get("x"))

	expectProcessExit(t, watch, exitError)
	assert.Contains(t, "the output", watch.Output(), "x was deleted")
}

func TestWatchOfABatchFailsIfOneOfItsJobsIsDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"})
	createWithStatus(t, s, s.Delegation("y").Build(), inPhase(v1alpha1.PhaseCompleted))
	watch := s.StartPlugin("watch")
	watch.AwaitOutput("Working")

	s.Delete(s.Get("x"))

	expectProcessExit(t, watch, exitError)
	assert.Contains(t, "the output", watch.Output(), "x  deleted")
}

// endGracePeriod pretends that a Delegation has waited for a missing object for long.
func endGracePeriod(s *harness.Space, name string) {
	s.AwaitReason(name, v1alpha1.ReasonWaitingForObjects)

	at := slices.IndexFunc(s.Get(name).Status.Conditions, func(c metav1.Condition) bool { return c.Type == v1alpha1.ConditionReconciling })
	s.Kubectl("patch", "dlg", name, "--subresource=status", "--type=json", "-p",
		fmt.Sprintf(`[{"op":"replace","path":"/status/conditions/%d/lastTransitionTime","value":"2020-01-01T00:00:00Z"}]`, at))
	s.Kubectl("annotate", "dlg", name, "example.com/reconcile=now")
}
