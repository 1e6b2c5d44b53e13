// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestEachResolutionAppliesToTheLatestAttempt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=2")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Lookup(v1alpha1.LookupNone, time.Second).Build(), s.Question("x").MessageID("m-1").Build())
	screens := newScreens(t, s)
	screens.run("unknown", exitUnknown, "watch", "x")

	// The response to the resend is lost too.
	screens.run("resolve", exitSuccess, "resolve", "x", "--resend")
	s.Await("x", "to be Unknown again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.Attempts == 2
	})

	// Only a task that the agent knows can be adopted.
	expectOutput(t, s, "resolve x --adopt no-such-task", exitError, "x isn't resolved: the agent didn't return task no-such-task")
	task := agent.Record("m-1").TaskIDs[1]
	requireOutput(t, s, "resolve x --adopt "+task, exitSuccess)

	status := s.AwaitPhase("x", v1alpha1.PhaseInputRequired).Status
	assert.Equal(t, "task", status.TaskID, task)
	resolution := status.Delivery.Resolution
	if resolution == nil {
		t.Fatal("the status has no resolution, want the adoption")
	}
	assert.Equal(t, "resolved attempt", resolution.Attempt, 2)
	if resolution.Author == "" {
		t.Error("the resolution has no author, want one")
	}
	agent.Require("m-1", 2, 2)

	// The adopted task can be canceled, once.
	assert.Equal(t, "canceled jobs", expectOutput(t, s, "cancel x -o name", exitSuccess).Stdout, namePrefix+"x\n")
	assert.Contains(t, "stdout", expectOutput(t, s, "watch x", exitFailed).Stdout, "Canceled")
	assert.Contains(t, "stderr", expectOutput(t, s, "cancel x", exitSuccess).Stderr, "nothing to cancel")

	screens.compare()
}

// The agent was corrected, not the RemoteAgent, so only a user can have the message sent again.
func TestResolveResendsAfterWrongEndpoint(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{NoSend: true, NoList: true})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Endpoint(agent.URL).Build(), s.Delegation("x").Build())
	s.AwaitReason("x", v1alpha1.ReasonWrongEndpoint)
	agent.Set(harness.Switches{Script: "now", NoList: true})

	refused := expectOutput(t, s, "resolve x --abandon", exitError)
	assert.Contains(t, "stderr", refused.Stderr, "kubectl delegation cancel x")

	requireOutput(t, s, "resolve x --resend", exitSuccess)
	s.AwaitPhase("x", v1alpha1.PhaseCompleted)
}

func TestJobMarkedAsDoneHasAnAuthorAndANoteInsteadOfResults(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("x", "hold").Build(), s.Script("y", "hold").Build(), s.Script("z", "hold").Build())
	for _, name := range []string{"x", "y", "z"} {
		s.AwaitPhase(name, v1alpha1.PhaseWorking)
	}

	expectOutput(t, s, "resolve x --done --note paid", exitSuccess, "x resolved", "doesn't cancel task")

	const missing = "there are no results: marked as done by admin: paid"
	for _, command := range []string{"watch x", "artifacts x", "describe x"} {
		expectOutput(t, s, command, exitSuccess, missing)
	}
	ui := startWebUI(t, s)
	ui.expect("conversation/x", missing)
	ui.expect("inbox/x", missing)

	expectOutput(t, s, "resolve x y z --abandon", exitError, "x isn't resolved: the Delegation is Completed", "y resolved", "z resolved")
	expectOutput(t, s, "watch y", exitFailed, "Abandoned by admin")
}

func TestResolveFailsIfNoManagerResponds(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), unknownAfter(1))

	expectOutput(t, s, "resolve x --done --timeout=1ms", exitError, "the decision stays in its spec", "kubectl delegation check")
}

func TestResolveNamesItsAuthorAlsoInADryRun(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), unknownAfter(1))

	for _, dryRun := range []string{"client", "server", "none"} {
		requireOutput(t, s, "resolve x --abandon --wait=false -o yaml --dry-run="+dryRun, exitSuccess, "author: admin")
	}
}

func TestDoneWarnsOfAJobThatNeedsAMissingResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := pastDeadline()
	status.Artifacts = []v1alpha1.ArtifactStatus{textArtifact("draft.txt", "Paid")}
	createWithStatus(t, s, s.Delegation("pay").Build(), status)
	requireOutput(t, s, "create mail --agent finance --from-artifact pay", exitSuccess)
	requireOutput(t, s, "create archive --agent finance --from-artifact pay/draft.txt", exitSuccess)

	ran := expectOutput(t, s, "resolve pay --done --dry-run=client", exitSuccess, "mail needs a result that pay doesn't have")

	expectCount(t, ran.Output, "needs a result", 1)
}
