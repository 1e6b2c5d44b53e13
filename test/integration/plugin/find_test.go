// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// expectOutput runs a command, and checks its exit code and that it prints the texts, however they are aligned.
func expectOutput(t *testing.T, s *harness.Space, command string, code int, texts ...string) harness.Ran {
	t.Helper()
	ran := s.Plugin("", strings.Fields(command)...)
	if ran.Code != code {
		t.Errorf("%s: exit code %d, want %d\n%s", command, ran.Code, code, ran.Output)
	}
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(ran.Output), " "), text) {
			t.Errorf("%s doesn't print %q:\n%s", command, text, ran.Output)
		}
	}
	return ran
}

// putBatch creates job-1, job-2 and so on with the label batch=7.
func putBatch(t *testing.T, s *harness.Space, statuses ...v1alpha1.DelegationStatus) {
	t.Helper()
	for i, status := range statuses {
		d := s.Delegation("job-" + string(rune('1'+i))).Build()
		d.Labels = map[string]string{"batch": "7"}
		put(t, s, d, status)
	}
}

func TestFindFailuresOfABatch(t *testing.T) {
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
	expectOutput(t, s, "watch", 2, "1 of 2 did not complete: job-2 Failed The ledger is locked.")
	w := newScreens(t, s)
	w.run("summary", 2, "watch")
	w.run("phase", 0, "get", "--phase", "Failed,Unknown")
	w.compare()
	if ran := expectOutput(t, s, "get job-1 --phase failed -o name", 0); ran.Stdout != "" {
		t.Errorf("a completed Delegation is listed as failed: %s", ran.Stdout)
	}
	for selector, want := range map[string]string{"status.phase=Failed": "job-2", "spec.agentRef.name=audit": "job-1"} {
		if got := s.Kubectl("get", "dlg", "--field-selector", selector, "-o", "jsonpath={.items[*].metadata.name}"); got != want {
			t.Errorf("%s selects %q, want %s", selector, got, want)
		}
	}
}

func TestRejectedReplyDoesNotFailACompletedBatch(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted})
	reply := s.ReplyTo("late", "job-1", harness.AnyDigest, "Yes").Build()
	reply.Labels = s.Get("job-1").Labels
	put(t, s, reply, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseRejected})
	expectOutput(t, s, "get late --exit-code", 2)
	expectOutput(t, s, "get -l batch=7 --exit-code", 0)
	expectOutput(t, s, "watch -l batch=7", 0)
}

func TestResolveAndCancelBySelector(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	working := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, Attempts: 1, TaskID: "t-1"}
	overdue := working
	overdue.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: string(v1alpha1.ReasonOverdue), LastTransitionTime: metav1.Now(),
	}}
	putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted}, working, overdue,
		v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 2}, v1alpha1.DelegationStatus{Phase: v1alpha1.PhasePending})
	put(t, s, s.Delegation("other").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1})
	ran := expectOutput(t, s, "cancel -l batch=7", 0, "kubectl delegation resolve job-4")
	if !strings.HasPrefix(ran.Stdout, "delegation.a2a.delegation.dev/job-5 ") {
		t.Errorf("want the waiting job to be canceled first:\n%s", ran.Stdout)
	}
	expectOutput(t, s, "resolve -l batch=7 --done --dry-run=server", 0, "Skipped 4 of 5", "job-4 resolving")
	expectOutput(t, s, "resolve -l batch=7 --resend --wait=false", 0, "Skipped 4 of 5")
	expectOutput(t, s, "resolve -l batch=7 --abandon --wait=false", 0, "Skipped 3 of 5")
	got := s.Kubectl("get", "dlg", "-o",
		"jsonpath={range .items[*]}{.metadata.name},{.spec.resolution.attempt},{.spec.resolution.taskId},{.spec.cancel};{end}")
	if want := "job-1,,,;job-2,,,true;job-3,1,t-1,true;job-4,2,,true;job-5,,,true;other,,,;"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestArtifactsBySelector(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	completed := func(text, stored string) v1alpha1.DelegationStatus {
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, Results: v1alpha1.Results{
			Artifacts: []v1alpha1.ArtifactStatus{{Name: "a.txt", Text: stored, Size: int64(len(text)), Digest: digest(text)}},
		}}
	}
	putBatch(t, s, completed("one", "one"), completed("two", "bad"),
		v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed}, completed("four", "four"))
	expectOutput(t, s, "artifacts -l batch=7 -o name", 0, "job-1/a.txt job-2/a.txt job-4/a.txt")
	dir := t.TempDir()
	expectOutput(t, s, "artifacts -l batch=7 --save "+dir, 1, "job-2/a.txt is not saved", "job-3 has no artifacts")
	for name, want := range map[string]string{"job-1": "one", "job-4": "four"} {
		if got := read(t, filepath.Join(dir, name, "a.txt")); got != want {
			t.Errorf("%s: saved %q, want %q", name, got, want)
		}
	}
}

func TestTeamFindsASharedAgentWithTheViewerRole(t *testing.T) {
	t.Parallel()
	owner, team := cluster.Space(t), cluster.Space(t)
	owner.StartManager()
	owner.Create(owner.RemoteAgent(harness.StartAgent(t).URL).Build())
	owner.AwaitAgentReady("finance")
	list := "agent list --as ann -n " + owner.Namespace
	expectOutput(t, team, list, 1, "the role delegation-operator-agent-viewer")
	owner.Kubectl("create", "rolebinding", "users", "--clusterrole=delegation-operator-agent-viewer", "--user=ann")
	harness.Eventually(t, harness.Patience, "the role to apply", func(context.Context) (bool, string) {
		ran := team.Plugin("", strings.Fields(list)...)
		return ran.Code == 0, ran.Output
	})
	expectOutput(t, team, list, 0, owner.Namespace+"/finance Ready", "Reconcile a month")
	expectOutput(t, team, "agent describe --as ann "+owner.Namespace+"/finance", 0, "Skill: Reconcile a month")
	expectOutput(t, team, "get --as ann -n "+owner.Namespace, 1, "forbidden")
}

func TestListBeginsWithWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := func(phase v1alpha1.Phase, reason v1alpha1.Reason) v1alpha1.DelegationStatus {
		ready := metav1.Condition{
			Type:               v1alpha1.ConditionReady,
			Status:             metav1.ConditionFalse,
			Reason:             string(reason),
			LastTransitionTime: metav1.Now(),
		}
		return v1alpha1.DelegationStatus{Phase: phase, TaskID: "t-1", Conditions: []metav1.Condition{ready}}
	}
	done, queued := status(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted), status(v1alpha1.PhasePending, v1alpha1.ReasonQueued)
	putBatch(t, s, done, queued, queued, status(v1alpha1.PhaseCompleted, v1alpha1.ReasonResultMissing), asking())
	reply := s.Delegation("reply").Build()
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job-1", Digest: harness.AnyDigest}
	put(t, s, reply, done)
	var names []string
	for line := range strings.Lines(expectOutput(t, s, "get", 0).Stdout) {
		names = append(names, strings.Fields(line)[0])
	}
	if got := strings.Join(names, " "); got != "NAME job-5 job-4 job-2 job-3 job-1" {
		t.Errorf("the rows are %s", got)
	}
	expectOutput(t, s, "get reply", 0, "reply finance Completed")
	expectOutput(t, s, "get --phase ResultMissing -o name", 0, "/job-4")
	expectOutput(t, s, "get job-3 -o wide", 0, "DURATION", "t-1", "1 job of this namespace before it")
	expectOutput(t, s, "get job-4 --exit-code", 7, "ResultMissing")
	expectOutput(t, s, "get job-5 -w", 3, "asks: Pay?")
}

func TestPruneDeletesOnlyOldJobsThatAreNotFromGit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	ended := func(ago time.Duration) v1alpha1.DelegationStatus {
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed, CompletionTime: new(metav1.NewTime(time.Now().Add(-ago)))}
	}
	putBatch(t, s, ended(48*time.Hour), ended(time.Hour), asking(), ended(48*time.Hour))
	s.Kubectl("label", "dlg", "job-4", "kustomize.toolkit.fluxcd.io/name=books")
	expectOutput(t, s, "prune", 1, "older-than")
	expectOutput(t, s, "prune --older-than 1d --dry-run=server", 0, "job-1 deleted")
	expectOutput(t, s, "prune --older-than 1d", 0, "job-1 deleted", "job-4 is kept")
	if left := s.Kubectl("get", "dlg", "-o", "jsonpath={.items[*].metadata.name}"); left != "job-2 job-3 job-4" {
		t.Errorf("the jobs that are left: %s", left)
	}
}

func TestCommandsShareSelectionFlags(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	failed := func(ago time.Duration) v1alpha1.DelegationStatus {
		return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed, CompletionTime: new(metav1.NewTime(time.Now().Add(-ago)))}
	}
	s.Create(s.RemoteAgent(unusedURL).Named("other").Build())
	putBatch(t, s, failed(48*time.Hour), failed(time.Hour))
	put(t, s, s.ReplyTo("reply", "job-1", harness.AnyDigest, "Yes").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseRejected})

	for flags, want := range map[string]string{
		"--all":                           "job-1 job-2",
		"--failed":                        "job-1 job-2",
		"--agent finance --older-than 1d": "job-1",
		"-l batch=7 --newer-than 1d":      "job-2",
		"--agent other":                   "",
		"--phase Rejected":                "",
	} {
		for _, command := range []string{"cancel --failed", "retry --force", "prune"} {
			ran := expectOutput(t, s, command+" --dry-run=client -o name "+flags, 0)
			names := strings.Fields(strings.ReplaceAll(ran.Stdout, "delegation.a2a.delegation.dev/", ""))
			if got := strings.Join(names, " "); got != want {
				t.Errorf("%s %s selects %q, want %q", command, flags, got, want)
			}
		}
	}
}

func TestCancelingABatchLeavesItsFailuresRetryable(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed}, asking())

	if ran := expectOutput(t, s, "cancel --all -o name", 0); ran.Stdout != "delegation.a2a.delegation.dev/job-2\n" {
		t.Errorf("want only the unfinished job to be canceled:\n%s", ran.Stdout)
	}
}

func TestCancelWaitsForTheEnd(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("x", "ask=Pay?").Build())
	s.AwaitPhase("x", v1alpha1.PhaseInputRequired)
	expectOutput(t, s, "cancel x --wait", 0, "x Canceled")
}

func TestDescribeAgent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	const closedPort = "http://127.0.0.1:1"
	s.Create(s.RemoteAgent(agent.URL).Build(), s.RemoteAgent(closedPort).Endpoint(closedPort).Named("down").Build())
	expectOutput(t, s, "agent describe finance", 0, "hasn't checked")
	manager := s.StartManager()
	s.AwaitAgentReady("finance")
	s.Create(s.Delegation("y").Agent("down").Build())
	s.AwaitAgentReason("finance", v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAsExpected)
	s.AwaitAgentReason("down", v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable)
	manager.Kill()
	agent.Kill() // the description needs only the status
	w := newScreens(t, s)
	w.run("describe", 0, "agent", "describe", "finance")
	w.compare()
	expectOutput(t, s, "agent describe down", 0, "Status: Unreachable", "ConnectionFailed", "look the task up")
	table := strings.Join(strings.Fields(s.Kubectl("get", "ra", "down")), " ")
	if !strings.Contains(table, "down False") || !strings.Contains(table, "ConnectionFailed") {
		t.Errorf("kubectl get shows an agent that is down as: %s", table)
	}
	expectOutput(t, s, "get y --exit-code", 5) // an outage needs no user
	expectOutput(t, cluster.Space(t), "agent describe "+s.Namespace+"/finance", 0, "create my-task --agent "+s.Namespace+"/finance")

	s.Kubectl("patch", "ra", "finance", "--subresource=status", "--type=merge", "-p",
		`{"status":{"card":{"skills":[{"id":"a","examples":["it's $(false)'; false"]}]}}}`)
	_, example, _ := strings.Cut(expectOutput(t, s, "agent describe finance", 0).Stdout, "--text ")
	if got := strings.TrimSpace(s.Shell("printf %s " + example)); got != "it's $(false)'; false" {
		t.Errorf("a shell reads the example %s as %s", example, got)
	}
}
