// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestWaitEndsIfOnlyAUserCanContinue(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url, locked := harness.StartInstantAgent(t, harness.AnswerCompletedTask), harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(s.RemoteAgent(url).Build(), s.Secret("token", map[string]string{"token": "wrong"}),
		s.RemoteAgent(locked.URL).Named("locked").Bearer("token", "token").Build(),
		s.RemoteAgent(url).Named("no-secret").Bearer("missing", "token").Build())
	s.Create(s.Delegation("earlier").Agent("removed").Build())

	waits := map[string]*harness.Process{}
	for _, agent := range []string{"removed", "locked", "no-secret"} {
		waits[agent] = s.StartPlugin("create", agent, "--agent", agent, "--text", "Hello", "--wait")
	}
	const step = "create x --agent finance --from-configmap september/ledger.csv --wait -o name"
	expectOutput(t, s, step+" --timeout 2s", 5) // the ConfigMap may only be applied later
	for _, name := range []string{"x", "removed", "no-secret"} {
		endGracePeriod(s, name)
	}
	expectOutput(t, s, step, 6, "did not complete", "september")
	expectOutput(t, s, "create after-x --agent finance --from-artifact x/out.txt --wait --timeout 1m", 6, "when Delegation x completes")
	expectOutput(t, s, "get after-x --exit-code", 6)
	for agent, wait := range waits {
		if wait.AwaitEnd(harness.Patience); wait.ExitCode() != 6 {
			t.Errorf("agent %s: exit code %d, want 6\n%s", agent, wait.ExitCode(), wait.Output())
		}
	}
	s.AwaitAgentReason("locked", v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
	expectOutput(t, s, "agent describe locked", 0, "Status: Unauthorized")

	s.Create(s.ConfigMap("september", map[string]string{"ledger.csv": "a,b"}))
	s.Await("x", "to find its input", func(d *v1alpha1.Delegation) bool { return d.Spec.Attempted })
	expectOutput(t, s, step, 0)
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

// endGracePeriod pretends that a Delegation has waited for a missing object for long.
func endGracePeriod(s *harness.Space, name string) {
	s.AwaitReason(name, v1alpha1.ReasonWaitingForObjects)
	at := slices.IndexFunc(s.Get(name).Status.Conditions, func(c metav1.Condition) bool { return c.Type == v1alpha1.ConditionReconciling })
	s.Kubectl("patch", "dlg", name, "--subresource=status", "--type=json", "-p",
		fmt.Sprintf(`[{"op":"replace","path":"/status/conditions/%d/lastTransitionTime","value":"2020-01-01T00:00:00Z"}]`, at))
	s.Kubectl("annotate", "dlg", name, "example.com/reconcile=now")
}

func TestRepeatedCreateFollowsOnlyTheSameMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build(), s.RemoteAgent(unusedURL).Named("other").Build())
	const step = `create x --agent finance --data {"z":1.0,"a":[9007199254740993,null,"<"]} --from-artifact extract/invoices.csv`
	expectOutput(t, s, step, 0, "created")
	want := v1alpha1.ArtifactReference{Delegation: "extract", Name: "invoices.csv"}
	if got := s.Get("x").Spec.Message.Parts[2].ValueFrom.ArtifactRef; *got != want {
		t.Errorf("artifactRef is %+v", got)
	}
	s.Kubectl("patch", "dlg", "x", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed"}}`)
	expectOutput(t, s, step, 1, "add --wait")
	expectOutput(t, s, step+" --wait", 2, "x unchanged")
	for flag, field := range map[string]string{
		"--text more": "message", "--agent other": "agentRef", "--message-id m": "messageId", "--context-id c": "contextId",
		"--accept text/csv": "acceptedOutputModes",
	} {
		expectOutput(t, s, step+" --wait "+flag, 1, "different spec."+field+":")
	}
	for _, operation := range []string{"created", "unchanged"} {
		expectOutput(t, s, "create event-1 --message-id event-1 --agent finance --text Hello", 0, "event-1 "+operation)
	}
	s.Create(s.ReplyTo("reply", "x", harness.AnyDigest, "Yes").Build())
	expectOutput(t, s, "create reply --agent finance --text Yes --wait", 1, "different spec.continues:")
	expectOutput(t, s, "refine x Yes", 0, "x-refine-1 created")
	expectOutput(t, s, "create x-refine-1 --agent finance --text Yes --wait", 1, "different spec.refines:")
}

func TestWatchFailsIfOpenWorkIsDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.Delegation("x").Build())
	watch := s.StartPlugin("watch", "x")
	harness.Eventually(t, harness.Patience, "the watch to begin", func(context.Context) (bool, string) {
		return strings.Contains(watch.Output(), "Pending"), watch.Output()
	})
	s.Delete(s.Get("x"))
	if watch.AwaitEnd(harness.Patience); watch.ExitCode() != 1 || !strings.Contains(watch.Output(), "x was deleted") {
		t.Errorf("exit code %d, want 1\n%s", watch.ExitCode(), watch.Output())
	}
}

func TestWaitFailsIfAnEarlierDelegationHadAnotherMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build())
	const step = "create x --message-id m-1 --agent finance --wait --text "
	s.Plugin("", strings.Fields(step+"First")...)
	s.Kubectl("delete", "dlg", "x")
	expectOutput(t, s, step+"Second", 2, "Rejected")
	expectOutput(t, s, "describe x", 0, "for a different message")
}

func TestCreatedMessageIsUndeliveredAfterAnOutage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent("").Endpoint("http://" + harness.FreeAddress(t)).Build())
	expectOutput(t, s, "create x --agent finance --text Hello", 0)
	s.Kubectl("patch", "dlg", "x", "--type=merge", "-p", `{"spec":{"deliveryDeadline":"2s"}}`)
	s.StartManager()
	expectOutput(t, s, "watch x", 2, "Undelivered")
}

// What is watched may be deleted: that is no success.
func TestWatchDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"})
	put(t, s, s.Delegation("y").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted})
	watch := s.StartPlugin("watch")
	harness.Eventually(t, harness.Patience, "the watch to show x", func(context.Context) (bool, string) {
		return strings.Contains(watch.Output(), "Working"), watch.Output()
	})
	s.Delete(s.Get("x"))
	watch.AwaitEnd(harness.Patience)
	if out := watch.Output(); !strings.Contains(out, "x  deleted") || watch.ExitCode() != 1 {
		t.Errorf("exit code %d: %s", watch.ExitCode(), out)
	}
}
