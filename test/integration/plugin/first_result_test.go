// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestTwoCommandsLeadFromNothingToAResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=s3cret", "--approval=false")
	s.StartManager()
	s.Create(
		s.Secret("finance", map[string]string{"token": "s3cret"}),
		s.ConfigMap("september", map[string]string{"bank.csv": sample(t, "bank.csv")}),
	)
	add := "agent add finance " + agent.URL + " --bearer-from-secret finance/token"
	expectOutput(t, s, "agent add finance "+agent.URL, 6, "finance created", "is Unauthorized", "--bearer-from-secret")
	s.Kubectl("delete", "remoteagent", "finance")
	expectOutput(t, s, add, 0, "finance created", "After a lost response: the operator resends the message")
	expectOutput(t, s, add, 0, "finance unchanged")

	ran := s.Plugin("Reconcile September 2026", "create", "--agent", "finance", "--text", "-", "--file",
		harness.Root(t)+"/config/samples/data/ledger.csv", "--from-configmap", "september/bank.csv", "--wait")
	created := regexp.MustCompile(`/(finance-\w+) created\n(?s:.*)\d\d:\d\d:\d\d \S+  finance-\w+ +Completed`).FindStringSubmatch(ran.Stderr)
	if ran.Code != 0 || created == nil {
		t.Fatalf("%+v", ran)
	}
	report := expectOutput(t, s, "result "+created[1], 0)
	if ran.Stdout != report.Stdout {
		t.Errorf("standard output has %q, want only the main result %q", ran.Stdout, report.Stdout)
	}
	expectOutput(t, s, "create --agent finanse --text Hello", 1, "did you mean finance?")
	expectOutput(t, s, "agent describe fniance", 1, "did you mean finance?")
	if names := s.Kubectl("get", "dlg", "-o", "name"); strings.Count(names, "\n") != 1 {
		t.Errorf("the mistyped agent got a job:\n%s", names)
	}
}

func TestAgentAddReportsOnlyWhatItHasObserved(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	legacy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = fmt.Fprint(w, `{"name":"Archive","url":"/rpc","protocolVersion":"0.3.0"}`)
			return
		}

		request, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32001,"message":"not found"}}`, gjson.GetBytes(request, "id").Raw)
	}))
	defer legacy.Close()

	const advice = "For production, put dedup-proxy in front"
	expectOutput(t, s, "agent add untested "+agent.URL, 0, "tries to look the task up", "hasn't tested", "agent probe", advice)
	expectOutput(t, s, "agent add archive "+legacy.URL, 0, "the job becomes Unknown", "can't list tasks", advice)
}

func TestAgentAddSaysWhyAnAgentIsNotReady(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	add := "agent add finance http://" + harness.FreeAddress(t)
	manifest := expectOutput(t, s, add+" --bearer-from-secret finance/token --dry-run=client -o yaml", 0, "kind: RemoteAgent", "key: token")
	if strings.Contains(manifest.Stdout, "status") || strings.Contains(manifest.Stdout, "namespace") {
		t.Errorf("the manifest is\n%s", manifest.Stdout)
	}
	expectOutput(t, s, add+" --timeout 1s", 5, "no manager", "kubectl delegation check")
	s.StartManager()
	expectOutput(t, s, add, 6, "is NotReady", "refused", "the port")
}

func TestStandardInputBecomesAPart(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	for name, c := range map[string]struct {
		input string
		check func(v1alpha1.Part) bool
	}{
		"text":   {"+ line\n", func(p v1alpha1.Part) bool { return p.Text != nil && *p.Text == "+ line\n" && p.Filename == "" }},
		"binary": {"\xff\x00", func(p v1alpha1.Part) bool { return string(p.Raw) == "\xff\x00" }},
		"large":  {strings.Repeat("+ line\n", 100_000), func(p v1alpha1.Part) bool { return p.ValueFrom != nil }},
	} {
		if ran := s.Plugin(c.input, "create", name, "--agent", "finance", "--file", "-"); ran.Code != 0 {
			t.Fatalf("%s: %+v", name, ran)
		}
		if parts := s.Get(name).Spec.Message.Parts; len(parts) != 1 || !c.check(parts[0]) {
			t.Errorf("%s: the parts are %+v", name, parts)
		}
	}
	expectOutput(t, s, "create --agent finance --file -", 1, "standard input is empty")
	if ran := s.Plugin("Hello", "create", "--agent", "finance", "--text", "-", "--file", "-"); !strings.Contains(ran.Stderr, "only once") {
		t.Errorf("%+v", ran)
	}
}

func TestGeneratedNameRepeatsOnlyWithTheMessageID(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	const create = "create --agent finance --text Hello"
	expectOutput(t, s, create, 0, "created")
	expectOutput(t, s, create, 0, "created")
	expectOutput(t, s, create+" --message-id Event:4711", 0, "created")
	expectOutput(t, s, create+" --message-id Event:4711", 0, "unchanged")
}

func TestWaitTellsAMissingResultFromAFailure(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	x := s.Delegation("x").Build()
	x.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Hello")}}
	put(t, s, x, v1alpha1.DelegationStatus{
		Phase: v1alpha1.PhaseCompleted, Result: v1alpha1.Result{Artifact: "report.md"},
		Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{{Name: "report.md", Text: "forged", Size: 4, Digest: digest("true")}}},
	})
	if ran := expectOutput(t, s, "create x --agent finance --text Hello --wait", 7, "x completed, but its result"); ran.Stdout != "" {
		t.Errorf("standard output has %q", ran.Stdout)
	}
}

func TestWaitPrintsTheOnlyResultIfNoneIsTheMainOne(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	link := v1alpha1.ArtifactStatus{Name: "chart.png", URL: "https://example.com/chart.png"}
	other := v1alpha1.ArtifactStatus{Name: "table.png", URL: "https://example.com/table.png"}
	for name, results := range map[string][]v1alpha1.ArtifactStatus{"one": {link}, "two": {link, other}} {
		d := s.Delegation(name).Build()
		d.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Draw")}}
		put(t, s, d, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, Results: v1alpha1.Results{Artifacts: results}})
	}
	if ran := expectOutput(t, s, "create one --agent finance --text Draw --wait", 0); ran.Stdout != link.URL+"\n" {
		t.Errorf("standard output has %q", ran.Stdout)
	}
	expectOutput(t, s, "create two --agent finance --text Draw --wait", 7, "kubectl delegation artifacts two")
}

func TestRetryWaitsForTheNewResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartAgent(t, "--approval=false").URL).Build(),
		s.ConfigMap("september", map[string]string{"ledger.csv": sample(t, "ledger.csv"), "bank.csv": "broken"}))
	expectOutput(t, s,
		"create x --agent finance --text Reconcile --from-configmap september/ledger.csv --from-configmap september/bank.csv --wait", 2)
	s.Kubectl("delete", "configmap", "september")
	s.Kubectl("create", "configmap", "september", "--from-file", harness.Root(t)+"/config/samples/data")
	if ran := expectOutput(t, s, "retry x --wait", 0, "x retrying"); !strings.HasPrefix(ran.Stdout, "# Reconciliation") {
		t.Errorf("standard output has %q", ran.Stdout)
	}
}

func TestCheckAndWaitNoticeAMissingManager(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	s.AwaitAuthorPolicy()
	wait := s.StartPlugin("create", "--agent", "finance", "--text", "Hello", "--wait")
	expectOutput(t, s, "check --timeout 1s", 1, "CRDs yes", "Admission policies yes all 7", "Manager no no manager responded")
	wait.AwaitOutput("no manager has responded")

	s.StartManager()
	expectOutput(t, s, "check --timeout 1m", 0, "Manager yes", "approver policy")
	expectOutput(t, s, "check --as stranger", 0, "CRDs yes", "Admission policies unclear", "Manager unclear")
	if left := s.Kubectl("get", "delegationschedules", "-o", "name"); left != "" {
		t.Errorf("check left %s", left)
	}
}

// The author policy exempts a trusted user, so that user's dry run shows nothing about the policy.
func TestCheckDoesNotBlameThePolicyForATrustedUser(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	user := "trusted-" + s.Namespace
	s.Kubectl("create", "clusterrole", user, "--verb=*", "--resource=delegations,delegationschedules")
	s.Kubectl("create", "clusterrolebinding", user, "--clusterrole="+user, "--user="+user)
	harness.Eventually(t, harness.Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "create", "delegationschedules", "--as="+user)
		return err == nil, out
	})
	expectOutput(t, s, "check --timeout 1m --as "+user, 0, "Admission policies unclear", "Manager yes")
}

func TestGetSelectsWhatKubectlDeletes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	shared := s.Delegation("c").Agent("audit").Build()
	shared.Spec.AgentRef.Namespace = "shared"
	s.Create(s.Delegation("a").Build(), s.Delegation("b").Agent("audit").Build(), shared)

	for flags, want := range map[string]string{
		"--agent audit":                    "b c",
		"--agent shared/audit":             "c",
		"--older-than 30d":                 "",
		"--older-than 1ns --newer-than 1d": "a b c",
		"--newer-than 1ns":                 "",
	} {
		names := strings.ReplaceAll(expectOutput(t, s, "list -o name "+flags, 0).Stdout, "delegation.a2a.delegation.dev/", "")
		if got := strings.Join(strings.Fields(names), " "); got != want {
			t.Errorf("%s selects %q, want %q", flags, got, want)
		}
	}
	for _, flags := range []string{"--older-than 30", "--older-than 0d", "--agent=", "--selector=", "-A -o name", "--agent none --exit-code"} {
		expectOutput(t, s, "get "+flags, 1)
	}
	left := s.Shell("kubectl delegation get --agent audit -o name | xargs kubectl delete >/dev/null; kubectl get dlg -o name")
	if left != "delegation.a2a.delegation.dev/a\n" {
		t.Errorf("after the deletion there are %q", left)
	}
}

func TestHelpListsGlobalFlagsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	for _, command := range []string{"--help", "resolve --help", "agent add --help"} {
		if ran := expectOutput(t, s, command, 0, "options"); strings.Contains(ran.Output, "--kubeconfig") {
			t.Errorf("%s lists the global flags:\n%s", command, ran.Output)
		}
	}
	expectOutput(t, s, "options", 0, "--kubeconfig", "--as ")
}
