// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// put creates a Delegation with a status, which no operator is there to change.
func put(t *testing.T, s *harness.Space, d *v1alpha1.Delegation, status v1alpha1.DelegationStatus) {
	t.Helper()
	s.Create(d)
	d.Status = status
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}
}

// The exit codes are the same of a look and of a watch, and a watch ends where nothing moves.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	reply := s.Delegation("a").With(func(spec *v1alpha1.DelegationSpec) { spec.MessageID = "a" }).Build()
	put(t, s, reply, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseSending})
	for _, c := range []struct {
		name   string
		status v1alpha1.DelegationStatus
		code   int
	}{
		{"completed", v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted}, 0},
		{"failed", v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed}, 2},
		{"undelivered", v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUndelivered}, 2},
		{"asks", asking(), 3},
		{"unknown", v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown}, 4},
		{"claimed", claimedBy("a", reply.UID), 5},
		{"reply-deleted", claimedBy("a", "deleted"), 3},
		{"working", v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"}, 5},
	} {
		put(t, s, s.Delegation(c.name).With(func(spec *v1alpha1.DelegationSpec) { spec.MessageID = c.name }).Build(), c.status)
		watch := []string{"watch", "dlg/" + c.name}
		if c.code == 5 {
			watch = append(watch, "--timeout=2s")
		}
		for _, args := range [][]string{{"get", "delegation/" + c.name, "--exit-code"}, {"result", c.name}, watch} {
			if ran := s.Plugin("", args...); ran.Code != c.code {
				t.Errorf("kubectl delegation %q: exit code %d, want %d\n%s", args, ran.Code, c.code, ran.Output)
			}
		}
	}
	expectOutput(t, s, "watch working --timeout=1ns", 5, "timed out") // before the first response of the API server
	if ran := s.Plugin("", "get", "-l", "month=none", "--exit-code"); ran.Code != 1 {
		t.Errorf("where nothing matches the exit code is %d\n%s", ran.Code, ran.Output)
	}
	if ran := s.Plugin("", "get", "-o", "name"); ran.Code != 0 || strings.Count(ran.Stdout, "delegation.a2a.delegation.dev/") != 9 {
		t.Errorf("%+v", ran)
	}
	if ran := s.Plugin("", "watch", "completed", "unknown", "asks"); ran.Code != 4 {
		t.Errorf("of several the worst counts, and the exit code is %d\n%s", ran.Code, ran.Output)
	}
}

// A command that is suggested is right where it is pasted: without the -n of the one that suggests it.
func TestSuggestedNamespace(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	put(t, s, s.Delegation("asks").Build(), asking())
	for _, command := range []string{"describe asks", "tree asks", "watch"} {
		args := append(strings.Fields(command), "-n", s.Namespace)
		if ran := s.Plugin("", args...); !strings.Contains(ran.Output, "kubectl delegation reply asks") {
			t.Errorf("%s in the namespace of the context: %s", command, ran.Output)
		}
		if ran := other.Plugin("", args...); !strings.Contains(ran.Output, "kubectl delegation reply -n "+s.Namespace+" asks") {
			t.Errorf("%s in another namespace: %s", command, ran.Output)
		}
	}
}

// The command that a question names works again once the Delegation that answered it is gone, and nothing names that any more.
func TestReplyWorksAgainAfterTheFirstReplyIsDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	first := s.Delegation("first").With(func(spec *v1alpha1.DelegationSpec) { spec.MessageID = "first" }).Build()
	put(t, s, first, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseSending})
	put(t, s, s.Delegation("asks").Build(), claimedBy("first", first.UID))
	const remedy = "describe asks"
	if ran := s.Plugin("", "reply", "asks", "Yes"); ran.Code != 1 || !strings.Contains(ran.Stderr, remedy) {
		t.Errorf("exit code %d, want 1 and %q\n%s", ran.Code, remedy, ran.Output)
	}
	s.Kubectl("delete", "delegation", "first")
	for command, want := range map[string]string{
		"get asks": "asks: Pay?", "describe asks": "reply asks", "watch asks": "asks: Pay?",
	} {
		if ran := s.Plugin("", strings.Fields(command)...); !strings.Contains(ran.Output, want) || strings.Contains(ran.Output, "first") {
			t.Errorf("%s: want %q, and not the reply that was deleted\n%s", command, want, ran.Output)
		}
	}
	if ran := s.Plugin("", "reply", "asks", "Yes", "--yes"); ran.Code != 0 || !strings.Contains(ran.Stdout, "asks-reply-1") {
		t.Errorf("exit code %d, want 0 and asks-reply-1\n%s", ran.Code, ran.Output)
	}
}

// What is wrong on a command line is named, with what to write instead, and nothing is written.
func TestMistakesNameTheFlagAndWriteNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("done").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted})
	put(t, s, s.Delegation("working").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking})
	put(t, s, s.Delegation("asks").Build(), asking())
	put(t, s, s.Delegation("unknown").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1})
	const stored = "jsonpath={range .items[*]}{.metadata.name} {.metadata.resourceVersion}\n{end}"
	before := s.Kubectl("get", "dlg", "-o", stored)
	for _, c := range []struct {
		args string
		want []string
	}{
		{"nonsense", []string{"unknown command"}},
		{"create x", []string{"message", "--text"}},
		{"create x --agent finance --text a --ttl month", []string{"--ttl", "30d"}},
		{"reply asks other --approve", []string{"nothing was sent", "one NAME"}},
		{"reply asks working", []string{"nothing was sent", "one NAME"}},
		{"create x --text a", []string{"--agent", "kubectl get remoteagents"}},
		{"create x --agent finance --data [1]", []string{"--data", "JSON object"}},
		{"create x --agent finance --text a --from-configmap september", []string{"--from-configmap", "NAME/KEY"}},
		{"create x --agent finance --text a --dry-run=maybe", []string{"--dry-run", "client, server"}},
		{"create x --agent finance --text a -o yml", []string{"yml", "yaml"}},
		{"refine done a -o yml", []string{"yml", "yaml"}},
		{"reply asks a -o yml", []string{"yml", "yaml"}},
		{"cancel working -o yml", []string{"yml", "yaml"}},
		{"resolve unknown --resend -o yml", []string{"yml", "yaml"}},
		{"create x --agent finance --text a --message-id -", []string{"spec.messageId"}},
		{"create done --agent finance --text a", []string{"already exists", "another name"}},
		{"reply done a", []string{"refine done"}},
		{"reply asks --wait", []string{"nothing to send", "reply asks --digest " + harness.AnyDigest}},
		{"reply asks a --digest " + harness.AnyDigest[:8], []string{"no open question with the digest", "To see the current question"}},
		{"reply asks a --author ben", []string{"--author", "--dry-run=client"}},
		{"reply asks --approve --reject", []string{"approve", "reject"}},
		{"reply working a", []string{"watch working"}},
		{"reply missing a", []string{"not found", "kubectl get delegations"}},
		{"resolve done", []string{"--adopt TASK", "--abandon"}},
		{"resolve done --resend", []string{"the Delegation is Completed"}},
		{"resolve asks --resend", []string{"only for the phase Unknown"}},
		{"resolve unknown asks --adopt t", []string{"one NAME"}},
		{"get --phase Failed,Broken", []string{"--phase", "Broken", "Undelivered"}},
		{"retry -A", []string{"no jobs are selected", "--all"}},
		{"retry done", []string{"done is Completed", "kubectl delegation create NEW-NAME --from done"}},
		{"retry unknown", []string{"resolve unknown"}},
		{"create x --from missing", []string{"--from", "not found"}},
		{"create x --from done --text a", []string{"[from text]"}},
		{"cancel", []string{"NAME or -l SELECTOR"}},
		{"cancel working -l a=b", []string{"can't be combined"}},
		{"resolve -l !a --adopt t", []string{"--adopt", "one NAME"}},
		{"artifacts -l !a --show a.txt", []string{"--show", "NAME"}},
		{"create x --agent finance --from-artifact done/", []string{"--from-artifact", "DELEGATION/NAME"}},
		{"agent describe missing", []string{`no RemoteAgent "missing"`, "agent list"}},
		{"describe don", []string{"not found", "kubectl get delegations"}},
		{"watch don", []string{"not found", "kubectl get delegations"}},
		{"watch -l month=none", []string{"no Delegations found"}},
		{"watch done -A", []string{"can't be combined"}},
		{"artifacts done --save=", []string{"--save", "empty"}},
		{"artifacts done --show=", []string{"--show", "empty"}},
		{"artifacts done --show x", []string{"--show", "lists the names"}},
		{"agent probe missing --yes", []string{`no RemoteAgent "missing"`, "agent list"}},
	} {
		ran := s.Plugin("", strings.Fields(c.args)...)
		if ran.Code != 1 || ran.Stdout != "" {
			t.Errorf("kubectl delegation %s: exit code %d, want 1, and no output\n%s", c.args, ran.Code, ran.Output)
		}
		for _, want := range c.want {
			if !strings.Contains(ran.Stderr, want) {
				t.Errorf("kubectl delegation %s: %q lacks %q", c.args, ran.Stderr, want)
			}
		}
	}
	if after := s.Kubectl("get", "dlg", "-o", stored); after != before {
		t.Errorf("there were %s, and are %s", before, after)
	}
}

// A manifest for Git holds its messageId, and applied twice it is one Delegation.
func TestManifestForGit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	args := []string{
		"create", "x", "--agent", "finance", "--text", "Hello", "--data", `{"n": 9007199254740993}`, "--accept", "text/csv",
		"--label", "month=2026-09", "-o", "yaml", "--ttl", "30d", "--deadline", "15m", "--input-timeout", "2d", "--retries", "3",
	}
	ran := s.Plugin("", append(args, "--dry-run=client")...)
	if ran.Code != 0 || strings.Contains(ran.Stdout, "status") || strings.Contains(ran.Stdout, "namespace") ||
		strings.Contains(ran.Stdout, "author") || ran.Stderr != "" {
		t.Fatalf("%+v", ran)
	}
	d := &v1alpha1.Delegation{}
	if err := yaml.UnmarshalStrict([]byte(ran.Stdout), d); err != nil || len(d.Spec.MessageID) != 36 {
		t.Fatalf("%v: %s", err, ran.Stdout)
	}
	if out := s.Kubectl("get", "dlg", "-o", "name"); out != "" {
		t.Errorf("a dry run created %s", out)
	}
	s.Shell("cat > x.yaml <<'EOF'\n" + ran.Stdout + "EOF\nkubectl apply -f x.yaml; kubectl apply -f x.yaml")
	got := s.Get("x")
	if *got.Spec.TTLSecondsAfterFinished != 30*24*3600 || *got.Spec.ActiveDeadlineSeconds != 900 || got.Spec.Retry.Limit != 3 ||
		got.Spec.InputTimeout.Duration != 48*time.Hour || got.Spec.MessageID != d.Spec.MessageID || got.Labels["month"] != "2026-09" ||
		!strings.Contains(string(got.Spec.Message.Parts[1].Data.Raw), "9007199254740993") {
		t.Errorf("%+v", got.Spec)
	}
	ran = s.Plugin("", append(args, "--dry-run=server", "-n", s.Namespace)...)
	if ran.Code != 1 || !strings.Contains(ran.Stderr, "already exists") {
		t.Errorf("%+v", ran)
	}
	owner := cluster.Space(t)
	owner.Create(owner.RemoteAgent(unusedURL).Build())
	ran = s.Plugin("", "create", "y", "--agent", owner.Namespace+"/finance", "--text", "Hello", "-o", "name")
	if ran.Stdout != "delegation.a2a.delegation.dev/y\n" {
		t.Errorf("%+v", ran)
	}
	if y := s.Get("y"); y.Spec.AgentRef.Namespace != owner.Namespace || y.Spec.MessageID != "" {
		t.Errorf("want the agent's namespace, and the messageId left to the operator: %+v", y.Spec)
	}
	expectOutput(t, s, "create z --agent other/finance --text Hello --dry-run=client -o yaml", 0, "namespace: other", "messageId: ")
}

// Shells complete what there is in the cluster.
func TestCompletion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent("https://finance.example.com").Build())
	s.Create(s.Schedule("@daily", s.Delegation("nightly").Build()))
	put(t, s, s.Delegation("done").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted})
	put(t, s, s.Delegation("asks").Build(), asking())
	put(t, s, s.Delegation("unknown").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1})
	for _, c := range []struct{ args, want string }{
		{"describe,", "asks,done,unknown,nightly"}, {"describe,d", "done"}, {"describe,done,", ""}, {"watch,done,", "asks,unknown"},
		{"reply,", "asks"}, {"cancel,", "asks,unknown"},
		{"resolve,", "asks,unknown"}, {"create,x,--agent,", "finance"}, {"agent,probe,", "finance"},
		{"get,--agent,", "finance"}, {"list,a", "asks"}, {"create,--from-artifact,d", "done"},
		{"agent,describe,", "finance"},
	} {
		ran := s.Plugin("", append([]string{"__complete"}, strings.Split(c.args, ",")...)...)
		lines := strings.Split(strings.TrimSpace(ran.Stdout), "\n")
		if got := strings.Join(lines[:len(lines)-1], ","); got != c.want || ran.Code != 0 {
			t.Errorf("%s completes %q, want %q: %s", c.args, got, c.want, ran.Stderr)
		}
	}
}

// Agents' words do not reach a terminal as commands to it, in whatever form they are printed.
func TestHostileTexts(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const evil = "clear\x1b[2J\u009b2J \u202eabc\x07"
	put(t, s, s.Delegation("evil").Text(evil).Build(), v1alpha1.DelegationStatus{
		Phase:        v1alpha1.PhaseInputRequired,
		Questions:    []v1alpha1.Question{{Number: 1, Time: metav1.Now(), Preview: evil}},
		Question:     evil,
		StateMessage: evil,
		TaskID:       evil,
		Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{{
			ArtifactID: evil,
			Name:       evil,
			Title:      evil,
			URL:        evil,
			MediaType:  evil,
		}}},
		Conditions: []metav1.Condition{{
			Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "InputRequired", Message: evil, LastTransitionTime: metav1.Now(),
		}},
	})
	for _, args := range []string{
		"get", "describe evil", "watch evil", "artifacts evil", "artifacts evil -o name", "artifacts evil -o json",
		"get evil -o json", "get -o json",
		"reply evil yes --dry-run=client", "artifacts evil --save " + t.TempDir(),
	} {
		ran := s.Plugin("", strings.Fields(args)...)
		if strings.ContainsAny(ran.Output, "\x1b\u009b\u202e\x07") || ran.Output == "" {
			t.Errorf("kubectl delegation %s prints %q", args, ran.Output)
		}
	}
}
