// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This is the worked example of the documentation, which shows these screens.
func TestPluginAloneLeadsFromTheFirstMessageToARevision(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--delay=2s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build())
	createSeptember(t, s)
	s.AwaitAgentReady(harness.AgentName)
	screens := newScreens(t, s)

	screens.run("create", exitSuccess, "create", "reconcile-2026-09", "--agent", "finance", "--message-id", "m-71",
		"--text", "Reconcile September 2026", "--from-configmap", "september/ledger.csv", "--from-configmap", "september/bank.csv")
	screens.run("watch", exitQuestion, "watch", "reconcile-2026-09")
	screens.run("reply", exitSuccess, "reply", "reconcile-2026-09", "Approved by the controller", "--wait")

	job := s.AwaitPhase("reconcile-2026-09", v1alpha1.PhaseCompleted)
	assert.Equal(t, "recovery of the lost response", job.Status.RecoveredBy, v1alpha1.RecoveredByReplay)

	// The completed job takes no second reply, but it can be refined.
	screens.run("refused", exitError, "reply", "reconcile-2026-09", "Approve")
	screens.run("refine", exitSuccess, "refine", "reconcile-2026-09", "Leave out bank fees", "--name", "revise-2026-09", "--wait")
	screens.run("get", exitSuccess, "get")
	screens.run("describe-job", exitSuccess, "describe", "revise-2026-09")

	listed := screens.run("artifacts", exitSuccess, "artifacts", "reconcile-2026-09")
	assert.Contains(t, "stdout", listed.Stdout, "report.md")

	dir := filepath.Join(t.TempDir(), "results")
	expectOutput(t, s, "artifacts reconcile-2026-09 --save "+dir, exitSuccess)
	expectPrefix(t, readFile(t, filepath.Join(dir, "report.md")), "# Reconciliation of 2026-09")

	agent.Require("m-71", 2, 1)
	screens.compare()

	// kubectl's own wait works for the job, the reply and the refinement.
	out := s.Kubectl("wait", "--for=condition=Succeeded", "delegation", "--all", "--timeout=30s")
	expectCount(t, out, "condition met", 3)
}

func TestTwoCommandsLeadFromNothingToAResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=s3cret", "--approval=false")
	s.StartManager()
	s.Create(
		s.Secret("finance", map[string]string{"token": "s3cret"}),
		s.ConfigMap("september", map[string]string{"bank.csv": sample(t, "bank.csv")}),
	)

	// The first attempt lacks the token.
	expectOutput(t, s, "agent add finance "+agent.URL, exitNeedsCorrection, "finance created", "is Unauthorized", "--bearer-from-secret")
	s.Kubectl("delete", "remoteagent", "finance")

	add := "agent add finance " + agent.URL + " --bearer-from-secret finance/token"
	expectOutput(t, s, add, exitSuccess, "finance created", "After a lost response: the operator sends the message again")
	expectOutput(t, s, add, exitSuccess, "finance unchanged")

	ran := s.Plugin("Reconcile September 2026", "create", "--agent", "finance", "--text", "-", "--file",
		harness.Root(t)+"/config/samples/data/ledger.csv", "--from-configmap", "september/bank.csv", "--wait")
	requireExitCode(t, ran, exitSuccess)

	progress := regexp.MustCompile(`/(finance-\w+) created\n(?s:.*)\d\d:\d\d:\d\d \S+  finance-\w+ +Completed`)
	created := progress.FindStringSubmatch(ran.Stderr)
	if created == nil {
		t.Fatalf("standard error doesn't match %s:\n%s", progress, ran.Stderr)
	}
	result := expectOutput(t, s, "result "+created[1], exitSuccess)
	assert.Equal(t, "standard output of create --wait", ran.Stdout, result.Stdout)

	t.Run("a mistyped agent gets a suggestion and no job", func(t *testing.T) {
		s := s.In(t)

		expectOutput(t, s, "create --agent finanse --text Hello", exitError, "did you mean finance?")
		expectOutput(t, s, "agent describe fniance", exitError, "did you mean finance?")

		assert.Equal(t, "number of Delegations", len(s.Delegations()), 1)
	})
}
