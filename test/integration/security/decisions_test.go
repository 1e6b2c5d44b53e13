// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// lostAttemptTimeout is short because a test may have to wait for the end of an attempt whose response is lost.
const lostAttemptTimeout = 5 * time.Second

type logEntry = map[string]any

func TestDecisionsOutliveTheirObjects(t *testing.T) {
	t.Parallel()
	b := newBank(t, bankOptions{
		switches: harness.Switches{NoList: true, DropResponses: true},
		agentSpec: func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone
			spec.Delivery.AttemptTimeout.Duration = lostAttemptTimeout
		},
		malloryRoles: []string{"edit", "view", "approver"},
	})
	b.create(b.bob, b.Script("job", "now fail=2 ask=Pay?").With(by("bob")).With(func(spec *v1alpha1.DelegationSpec) {
		spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"customer":"acme"}`)}
	}))
	b.AwaitPhase("job", v1alpha1.PhaseUnknown)
	b.agent.Set(harness.Switches{})
	extendAttempts(b.Space)

	b.Shell("kubectl delegation resolve job --resend")
	b.AwaitPhase("job", v1alpha1.PhaseFailed)
	b.Shell("kubectl delegation retry job")

	stale := b.approval("stale", "job", "mallory").With(func(spec *v1alpha1.DelegationSpec) { spec.Continues.Digest = harness.AnyDigest })
	b.create(b.mallory, stale)
	b.AwaitPhase("stale", v1alpha1.PhaseRejected)

	b.create(b.anna, b.approval("approval", "job", "anna"))
	job := b.AwaitPhase("job", v1alpha1.PhaseCompleted)

	b.Kubectl("delete", "delegations", "--all", "--as=mallory")

	administrator := job.Status.Delivery.Resolution.Author
	if administrator == "" {
		t.Error("the resolution has no author")
	}
	decisions := loggedDecisions(b.manager.Output())
	requireDecisions(t, decisions, []logEntry{
		{"decision": "resolution", "author": administrator, "delegation": "job", "action": "Resend"},
		{"decision": "retry", "author": administrator, "delegation": "job", "force": false},
		{"decision": "reply", "author": "mallory", "delegation": "stale", "outcome": "QuestionClosed"},
		{
			"decision":       "reply",
			"author":         "anna",
			"delegation":     "approval",
			"outcome":        "Sent",
			"job":            "job",
			"jobAuthor":      "bob",
			"taskId":         job.Status.TaskID,
			"question":       "Pay?",
			"questionDigest": job.Status.Questions[0].Digest,
			"reply":          `{"parts":[{"text":"Approve"}]}`,

			"inheritedRequestMetadata": `{"customer":"acme"}`,
		},
	})

	t.Run("the command of the documentation lists the approval", func(t *testing.T) {
		_, err := exec.LookPath("jq")
		need.Installed(t, err)
		log := writeTempFile(t, "manager.log", b.manager.Output())
		command := regexp.MustCompile(`(?s)jq -R .*? manager.log`).FindString(readFile(t, harness.Root(t)+"/docs/security.md"))
		month := fmt.Sprint(decisions[len(decisions)-1]["time"])[:len("2026-09")]

		out := b.In(t).Shell(strings.NewReplacer("2026-09", month, "manager.log", log).Replace(command))

		assert.Contains(t, "the output", out, `"author": "anna"`, `"question": "Pay?"`)
		assert.Omits(t, "the output", out, "mallory")
	})
}

// Each manager hangs in the request that carries a decision out, and is killed there.
func TestDecisionsAreLoggedBeforeTheyTakeEffectAtAnyLogLevel(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true})
	relay := harness.StartRelay(t, agent.URL, nil)
	api := s.StartAPIProxy()
	manager := s.StartManagerBehind(api, "--log-level=error")

	checkLogged := func(decision string, hangs <-chan struct{}, command string) {
		t.Helper()

		s.Shell(command)
		harness.AwaitClosed(t, hangs, "the manager to carry out the "+decision)
		manager.Kill()

		assert.Contains(t, "the log", manager.Output(), `"decision":"`+decision+`"`)
		manager = s.StartManagerBehind(api, "--log-level=error")
	}

	relay.LoseAnswers(1)
	s.Create(
		s.RemoteAgent("").Endpoint(relay.URL).Lookup(v1alpha1.LookupNone, 0).AttemptTimeout(lostAttemptTimeout).Build(),
		s.Script("job", "now fail=2 ask=Pay?").Build(),
	)
	s.AwaitPhase("job", v1alpha1.PhaseUnknown)
	extendAttempts(s)

	checkLogged("resolution", api.KeepBack(harness.AmendDelegation), "kubectl delegation resolve job --resend --wait=false")

	s.AwaitPhase("job", v1alpha1.PhaseFailed)
	checkLogged("retry", api.KeepBack(harness.AmendDelegation), "kubectl delegation retry job")

	s.Await("job", "to ask", hasOpenQuestion)
	checkLogged("reply", relay.Hold().Arrived, "kubectl delegation reply job Approve")
}

// extendAttempts keeps the attempts that are meant to succeed from timing out on a busy machine.
func extendAttempts(s *harness.Space) {
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", `{"spec":{"delivery":{"attemptTimeout":"30s"}}}`)
}

func hasOpenQuestion(d *v1alpha1.Delegation) bool { return d.Status.OpenQuestion() != nil }

func loggedDecisions(log string) []logEntry {
	var decisions []logEntry
	for line := range strings.Lines(log) {
		var entry logEntry
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			continue
		}
		if entry["msg"] == "decision" {
			decisions = append(decisions, entry)
		}
	}
	return decisions
}

// requireDecisions requires each entry to have a time and the wanted keys. It may have other keys too.
func requireDecisions(t *testing.T, got, want []logEntry) {
	t.Helper()

	if len(got) != len(want) {
		t.Fatalf("the log has the decisions\n%v\nwant\n%v", got, want)
	}

	for i, entry := range got {
		if _, err := time.Parse(time.RFC3339, fmt.Sprint(entry["decidedAt"])); err != nil {
			t.Errorf("decision %d has no valid decidedAt: %v", i, err)
		}
		for key, value := range want[i] {
			if entry[key] != value {
				t.Errorf("decision %d has %s = %v; want %v", i, key, entry[key], value)
			}
		}
	}
}
