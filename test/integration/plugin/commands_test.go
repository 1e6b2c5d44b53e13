// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestGetResultAndWatchShareTheirExitCodes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	reply := s.Delegation("a").MessageID("a").Build()
	createWithStatus(t, s, reply, inPhase(v1alpha1.PhaseSending))

	// The name of a row is that of its job.
	tests := map[string]struct {
		status   v1alpha1.DelegationStatus
		wantCode int
	}{
		"completed":     {status: inPhase(v1alpha1.PhaseCompleted), wantCode: exitSuccess},
		"failed":        {status: inPhase(v1alpha1.PhaseFailed), wantCode: exitFailed},
		"undelivered":   {status: inPhase(v1alpha1.PhaseUndelivered), wantCode: exitFailed},
		"asks":          {status: asking(), wantCode: exitQuestion},
		"unknown":       {status: inPhase(v1alpha1.PhaseUnknown), wantCode: exitUnknown},
		"claimed":       {status: claimedBy("a", reply.UID), wantCode: exitInProgress},
		"reply-deleted": {status: claimedBy("a", "deleted"), wantCode: exitQuestion},
		"working":       {status: v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"}, wantCode: exitInProgress},
	}
	for job, tc := range tests {
		createWithStatus(t, s, s.Delegation(job).MessageID(job).Build(), tc.status)

		t.Run(job, func(t *testing.T) {
			s := s.In(t)
			watch := "watch dlg/" + job
			if tc.wantCode == exitInProgress {
				watch += " --timeout=2s"
			}

			expectOutput(t, s, "get delegation/"+job+" --exit-code", tc.wantCode)
			expectOutput(t, s, "result "+job, tc.wantCode)
			expectOutput(t, s, watch, tc.wantCode)
		})
	}

	t.Run("a timeout before the first response counts as in progress", func(t *testing.T) {
		expectOutput(t, s.In(t), "watch working --timeout=1ns", exitInProgress, "timed out")
	})

	t.Run("get without --exit-code succeeds in every phase", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "get -o name", exitSuccess)

		expectCount(t, ran.Stdout, namePrefix, len(tests)+1)
	})

	t.Run("the worst of several jobs counts", func(t *testing.T) {
		expectOutput(t, s.In(t), "watch completed unknown asks", exitUnknown)
	})
}

func TestSuggestedCommandNamesTheNamespaceOnlyIfTheContextHasAnother(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	other := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("asks").Build(), asking())

	for _, command := range []string{"describe asks", "tree asks", "watch"} {
		t.Run(command, func(t *testing.T) {
			args := append(strings.Fields(command), "-n", s.Namespace)

			inSameNamespace := s.In(t).Plugin("", args...)
			inOtherNamespace := other.In(t).Plugin("", args...)

			assert.Contains(t, "the output", inSameNamespace.Output, "kubectl delegation reply asks")
			assert.Contains(t, "the output", inOtherNamespace.Output, "kubectl delegation reply -n "+s.Namespace+" asks")
		})
	}
}

// mistakes maps wrong command lines to the texts that their errors must contain.
var mistakes = map[string][]string{
	"nonsense": {"unknown command"},

	"create x":          {"message", "--text"},
	"create x --text a": {"--agent", "kubectl get remoteagents"},
	"create x --agent finance --text a --ttl month":                {"--ttl", "30d"},
	"create x --agent finance --data [1]":                          {"--data", "JSON object"},
	"create x --agent finance --text a --from-configmap september": {"--from-configmap", "NAME/KEY"},
	"create x --agent finance --text a --dry-run=maybe":            {"--dry-run", "client, server"},
	"create x --agent finance --text a --message-id -":             {"spec.messageId"},
	"create x --agent finance --from-artifact done/":               {"--from-artifact", "DELEGATION/NAME"},
	"create done --agent finance --text a":                         {"already exists", "another name"},
	"create x --from missing":                                      {"--from", "not found"},
	"create x --from done --text a":                                {"[from text]"},

	"create x --agent finance --text a -o yml": {"yml", "yaml"},
	"refine done a -o yml":                     {"yml", "yaml"},
	"reply asks a -o yml":                      {"yml", "yaml"},
	"cancel working -o yml":                    {"yml", "yaml"},
	"resolve unknown --resend -o yml":          {"yml", "yaml"},

	"reply asks other --approve":    {"nothing was sent", "one NAME"},
	"reply asks working":            {"nothing was sent", "one NAME"},
	"reply done a":                  {"describe done"},
	"reply asks --wait":             {"nothing to send", "reply asks --digest " + harness.AnyDigest},
	"reply asks a --author ben":     {"--author", "--dry-run=client"},
	"reply asks --approve --reject": {"approve", "reject"},
	"reply working a":               {"watch working"},
	"reply missing a":               {"not found", "kubectl get delegations"},

	"reply asks a --digest " + harness.AnyDigest[:8]: {"no open question with the digest", "To see the current question"},

	"resolve done":                   {"--adopt TASK", "--abandon"},
	"resolve done --resend":          {"the Delegation is Completed"},
	"resolve asks --resend":          {"only for the phase Unknown"},
	"resolve unknown asks --adopt t": {"one NAME"},
	"resolve -l !a --adopt t":        {"--adopt", "one NAME"},

	"retry -A":      {"no jobs are selected", "--all"},
	"retry done":    {"done is Completed", "kubectl delegation create NEW-NAME --from done"},
	"retry unknown": {"resolve unknown"},

	"cancel":                {"NAME or -l SELECTOR"},
	"cancel working -l a=b": {"can't be combined"},

	"get --phase Failed,Broken": {"--phase", "Broken", "Undelivered"},
	"describe don":              {"not found", "kubectl get a2a"},
	"watch don":                 {"not found", "kubectl get delegations"},
	"watch done -A":             {"can't be combined"},

	"artifacts -l !a --show a.txt": {"--show", "NAME"},
	"artifacts done --show x":      {"--show", "lists the names"},

	"agent describe missing":    {`no RemoteAgent "missing"`, "agent list"},
	"agent probe missing --yes": {`no RemoteAgent "missing"`, "agent list"},
}

func TestMistakesNameTheFlagAndWriteNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("done").Build(), inPhase(v1alpha1.PhaseCompleted))
	createWithStatus(t, s, s.Delegation("working").Build(), inPhase(v1alpha1.PhaseWorking))
	createWithStatus(t, s, s.Delegation("asks").Build(), asking())
	createWithStatus(t, s, s.Delegation("unknown").Build(), unknownAfter(1))
	const versions = "jsonpath={range .items[*]}{.metadata.name} {.metadata.resourceVersion}\n{end}"
	before := s.Kubectl("get", "dlg", "-o", versions)

	for command, wantError := range mistakes {
		t.Run(command, func(t *testing.T) {
			ran := expectOutput(t, s.In(t), command, exitError)

			assert.Contains(t, "stderr", ran.Stderr, wantError...)
			assert.Equal(t, "standard output", ran.Stdout, "")
		})
	}

	assert.Equal(t, "resource versions", s.Kubectl("get", "dlg", "-o", versions), before)
}

func TestCompletionOffersTheObjectsThatFitTheCommand(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent("https://finance.example.com").Build())
	s.Create(s.Schedule("@daily", s.Delegation("nightly").Build()))
	createWithStatus(t, s, s.Delegation("done").Build(), inPhase(v1alpha1.PhaseCompleted))
	createWithStatus(t, s, s.Delegation("asks").Build(), asking())
	createWithStatus(t, s, s.Delegation("unknown").Build(), unknownAfter(1))

	// Each key is what the user has typed before pressing Tab.
	tests := map[string]string{
		"describe ":                "asks done unknown nightly",
		"describe d":               "done",
		"describe done ":           "",
		"watch done ":              "asks unknown",
		"reply ":                   "asks",
		"cancel ":                  "asks unknown",
		"resolve ":                 "asks unknown",
		"list a":                   "asks",
		"get --agent ":             "finance",
		"create x --agent ":        "finance",
		"create --from-artifact d": "done",
		"agent probe ":             "finance",
		"agent describe ":          "finance",
	}
	for typed, want := range tests {
		t.Run(typed, func(t *testing.T) {
			ran := s.In(t).Plugin("", strings.Split("__complete "+typed, " ")...)

			requireExitCode(t, ran, exitSuccess)
			lines := strings.Split(strings.TrimSpace(ran.Stdout), "\n")
			completions := lines[:len(lines)-1] // the last line is a directive for the shell
			assert.Equal(t, "completions", strings.Join(completions, " "), want)
		})
	}
}

func TestControlCharactersOfAnAgentAreNeverPrinted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const evil = "clear\x1b[2J\u009b2J \u202eabc\x07"
	createWithStatus(t, s, s.Delegation("evil").Text(evil).Build(), v1alpha1.DelegationStatus{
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
			Type:               v1alpha1.ConditionReady,
			Status:             metav1.ConditionFalse,
			Reason:             "InputRequired",
			Message:            evil,
			LastTransitionTime: metav1.Now(),
		}},
	})

	commands := []string{
		"get",
		"get -o json",
		"get evil -o json",
		"describe evil",
		"watch evil",
		"artifacts evil",
		"artifacts evil -o name",
		"artifacts evil -o json",
		"artifacts evil --save " + t.TempDir(),
		"reply evil yes --dry-run=client",
	}
	for _, command := range commands {
		ran := s.Plugin("", strings.Fields(command)...)

		if ran.Output == "" || strings.ContainsAny(ran.Output, controlCharacters) {
			t.Errorf("%s prints %q, want text without control characters", command, ran.Output)
		}
	}
}

func TestHelpListsGlobalFlagsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)

	for _, command := range []string{"--help", "resolve --help", "agent add --help"} {
		ran := expectOutput(t, s, command, exitSuccess, "options")
		assert.Omits(t, "the output", ran.Output, "--kubeconfig")
	}

	expectOutput(t, s, "options", exitSuccess, "--kubeconfig", "--as ")
}
