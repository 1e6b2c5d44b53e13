// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	hitl            = "https://kagent.dev/extensions/hitl/v1"
	structuredInput = "https://github.com/a2aproject/experimental-ext-structured-input/tree/main/v1"
)

// script is a question and the only reply that the agent takes: the members parts, extensions and metadata of each.
type script struct{ question, reply string }

// startStrictAgent runs an agent that requires both extensions, and the operator. The text of a first message names its
// task, and its script in the returned map.
func startStrictAgent(t *testing.T, s *harness.Space) *sync.Map {
	var scripts, ends sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = fmt.Fprintf(w, `{"name":"Strict","url":"/a2a","protocolVersion":"1.0","skills":[],
				"capabilities":{"extensions":[{"uri":%q,"required":true},{"uri":%q,"required":true}]}}`, hitl, structuredInput)
			return
		}
		active := strings.Split(r.Header.Get("A2A-Extensions"), ",")
		if len(active) != 2 || !slices.Contains(active, hitl) || !slices.Contains(active, structuredInput) {
			t.Errorf("a request activates %q", active)
		}
		body, _ := io.ReadAll(r.Body)
		params := gjson.GetBytes(body, "params")
		task := params.Get("[id,message.taskId,message.parts.0.text].0").Str
		stored, _ := scripts.Load(task)
		script, isKnown := stored.(script)
		result := `{"tasks":[]}`
		if params.Get("message.taskId").Exists() {
			var got, want struct {
				Parts, Extensions []any
				Metadata          map[string]any
			}
			want.Metadata = map[string]any{}
			err := errors.Join(json.Unmarshal([]byte(params.Get("message").Raw), &got), json.Unmarshal([]byte("{"+script.reply+"}"), &want))
			delete(got.Metadata, v1alpha1.MessageDigestMetadataKey)
			delete(got.Metadata, v1alpha1.InputsDigestMetadataKey)
			_, isSecond := ends.Swap(task, true)
			if diff := cmp.Diff(want, got); err != nil || diff != "" || isSecond {
				t.Errorf("reply to %s: error %v, second %t (-want +got):\n%s", task, err, isSecond, diff)
			}
		}
		status := `{"state":"TASK_STATE_INPUT_REQUIRED","message":{"messageId":"q","role":"ROLE_AGENT",` + script.question + `}}`
		if _, hasEnded := ends.Load(task); hasEnded {
			status = `{"state":"TASK_STATE_COMPLETED"}`
		}
		if isKnown {
			result = fmt.Sprintf(`{"id":%q,"contextId":%[1]q,"status":%s}`, task, status)
		}
		if params.Get("message").Exists() {
			result = `{"task":` + result + `}`
		}
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, gjson.GetBytes(body, "id").Raw, result)
	}))
	t.Cleanup(server.Close)
	s.StartManager()
	s.Create(s.RemoteAgent(server.URL).Build())
	s.AwaitAgentReady(harness.AgentName)
	return &scripts
}

func hitlMessage(text, payload string) string {
	return fmt.Sprintf(`"parts":[{"text":%q}],"extensions":[%q],"metadata":{%[2]q:%s}`, text, hitl, payload)
}

// inputMessage returns a message of Structured Input. The text is optional.
func inputMessage(text, data, tag string) string {
	if text != "" {
		text = fmt.Sprintf(`{"text":%q},`, text)
	}
	return fmt.Sprintf(`"parts":[%s{"data":%s,"metadata":{%q:%s}}],"extensions":[%[3]q]`, text, data, structuredInput, tag)
}

// requireOutput runs a command whose arguments have no spaces, and checks its exit code and output.
func requireOutput(t *testing.T, s *harness.Space, command string, code int, want string) {
	t.Helper()
	if ran := s.Plugin("", strings.Fields(command)...); ran.Code != code || !strings.Contains(ran.Output, want) {
		t.Fatalf("%s: exit code %d, want %d and %q\n%s", command, ran.Code, code, want, ran.Output)
	}
}

func TestStructuredQuestionGetsValidReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	scripts := startStrictAgent(t, s)
	const tools = `"tools":[{"id":"a","call_id":"c-1","name":"drain","args":{"node":"n1"}},` +
		`{"id":"b","call_id":"c-2","name":"reboot","args":{}}]`
	const child = `"nested":{"subagent_name":"k8s","task_id":"t","tools":[{"id":"child","call_id":"c-3","name":"ask_user","args":{}}]}`
	const color = `{"question":"Which color?","choices":["Red","Blue"],"multiple":false}`
	approval := hitlMessage("Allow?", `{"type":"tool_approval_request",`+tools+`}`)
	form := inputMessage("Deploy?", `{"type":"object","required":["approved","region"],"properties":{"approved":{"type":"boolean"},
		"region":{"enum":["eu","us"]},"replicas":{"type":["integer","null"]},"tags":{"type":"array","items":{"type":"string"}},
		"ticket":{"anyOf":[{"type":"string"},{"type":"null"}]}}}`, `{"type":"input_schema","id":"r-1","answer_from":"person"}`)
	const byPerson = `{"type":"structured_input","id":"r-1","answered_by":"person"}`
	const mixed = `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true},{"id":"b","approved":false}]}`
	const confirmation = `"parts":[{"text":"Refund?\n  call   nothing {}"},{"data":{"id":"adk-1","name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"id":"c","name":"refund","args":{"order":7}}}},"metadata":{"adk_type":"function_call"}}]`
	const confirmed = `{"data":{"id":"adk-1","name":"adk_request_confirmation","response":{"confirmed":true}},` +
		`"metadata":{"adk_type":"function_response"}}`
	for _, c := range []struct {
		name, args, shown, question, reply string
		// refused maps arguments to their errors.
		refused map[string]string
	}{
		{name: "approves-all-tools", args: "--approve", shown: "drain\n           node  \"n1\"", question: approval,
			reply:   hitlMessage("approve", `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true},{"id":"b","approved":true}]}`),
			refused: map[string]string{"yes": "--approve | --reject"}},
		{
			name:     "rejects-tools-of-subagent",
			args:     "--reject Friday",
			question: hitlMessage("Allow?", `{"type":"tool_approval_request",`+tools+`,`+child+`}`),
			reply: strings.Replace(hitlMessage("reject",
				`{"type":"tool_approval_response","approvals":[{"id":"child","approved":false,"rejection_reason":"Friday"}]}`),
				"}]", `},{"text":"Friday"}]`, 1),
		},
		{
			name:     "sends-handwritten-payload",
			args:     fmt.Sprintf("some --extension %s --metadata {%[1]q:%s}", hitl, mixed),
			question: approval,
			reply:    hitlMessage("some", mixed),
		},
		{name: "accepts-url", args: "--approve", shown: "https://sso.example.com",
			question: hitlMessage("Sign in", `{"type":"url_elicitation_request","id":"u","server":"git","url":"https://sso.example.com"}`),
			reply:    hitlMessage("approve", `{"type":"url_elicitation_response","id":"u","action":"accept"}`)},
		{name: "chooses-for-subagent", args: "--choice Blue", shown: "asks: Which color?",
			question: hitlMessage("", `{"type":"ask_user_request","id":"q","questions":[`+color+`],`+child+`}`),
			reply:    hitlMessage("Blue", `{"type":"ask_user_response","id":"child","answers":[{"answer":["Blue"]}]}`),
			refused:  map[string]string{"--choice Green": "one of Red, Blue", "--choice Red --choice Blue": "several values"}},
		{name: "replies-to-two-questions", args: "--choice 2=S --choice 2=M --choice 1=Red", shown: "1 (Red | Blue) Which color?",
			question: hitlMessage("",
				`{"type":"ask_user_request","id":"q","questions":[`+color+`,{"question":"Sizes?","choices":null,"multiple":true}]}`),
			reply:   hitlMessage("Red; S, M", `{"type":"ask_user_response","id":"q","answers":[{"answer":["Red"]},{"answer":["S","M"]}]}`),
			refused: map[string]string{"--choice 1=Red": "field 2: it is required", "--choice Red": "write FIELD=VALUE"}},
		{
			name:     "fills-schema",
			args:     "--approve --choice region=eu --choice replicas=3 --choice tags=7 --choice ticket=42",
			shown:    "replicas (integer, optional)",
			question: form,
			reply:    inputMessage("approve", `{"approved":true,"region":"eu","replicas":3,"tags":["7"],"ticket":"42"}`, byPerson),
			refused: map[string]string{
				"--approve": "field region: it is required", "--approve --choice region=eu --choice replicas=many": "type integer",
				"--approve --choice region=eu --as system:serviceaccount:ci:bot --as-group system:masters": "requires a human",
			},
		},
		{
			name:     "tags-data-as-input",
			args:     `--data {"approved":false,"region":"us"}`,
			question: form,
			reply:    inputMessage("", `{"approved":false,"region":"us"}`, byPerson),
		},
		{name: "confirms-adk-tool", args: "--approve", question: confirmation, reply: `"parts":[` + confirmed + `]`,
			shown: "asks: Refund?\n  |   call   nothing {}\n  call   refund\n           order  7\n",
			refused: map[string]string{
				"yes": "--approve | --reject", "--approve --data {}": "no additional parts", "--approve --digest=": "--digest is empty",
			}},
		{name: "sends-any-part", args: "--part " + confirmed, question: confirmation, reply: `"parts":[` + confirmed + `]`},
		{
			name:     "guesses-no-boolean",
			args:     "false",
			question: inputMessage("Stop?", `{"properties":{"cancel":{"type":"boolean"}}}`, `{"type":"input_schema"}`),
			reply:    inputMessage("false", `{"cancel":false}`, `{"type":"structured_input"}`),
			refused:  map[string]string{"--approve": "doesn't ask for approval", "--wait": "asks for structured input"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := s.In(t)
			scripts.Store(c.name, script{c.question, c.reply})
			requireOutput(t, s, "create "+c.name+" --agent finance --text "+c.name, 0, "created")
			s.AwaitPhase(c.name, v1alpha1.PhaseInputRequired)
			for args, want := range c.refused {
				requireOutput(t, s, "reply "+c.name+" "+args, 1, want)
			}
			requireOutput(t, s, "reply "+c.name+" "+c.args, 0, c.shown)
			s.AwaitPhase(c.name+"-reply-1", v1alpha1.PhaseCompleted)
		})
	}
}

// The agent changes only a tool's arguments, which are in the question's metadata.
func TestReplyIsPinnedToToolArguments(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	scripts := startStrictAgent(t, s)
	ask := func(node string) {
		scripts.Store("upgrade", script{
			hitlMessage("Allow this call?",
				`{"type":"tool_approval_request","tools":[{"id":"a","call_id":"c","name":"drain_node","args":{"node":"`+node+`"}}]}`),
			hitlMessage("approve", `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true}]}`),
		})
	}
	ask("staging-1")
	requireOutput(t, s, "create upgrade --agent finance --text upgrade", 0, "created")
	read := s.AwaitPhase("upgrade", v1alpha1.PhaseInputRequired).Status.Questions[0].Digest
	requireOutput(t, s, "watch upgrade", 3, `asks: Approve drain_node {"node":"staging-1"}? Allow this call?`)
	pin := "reply upgrade --digest " + read
	requireOutput(t, s, "watch upgrade", 3, pin)
	requireOutput(t, s, "reply upgrade", 0, pin)
	requireOutput(t, s, pin+" --approve --dry-run=client", 0, "dry run")
	w := newScreens(t, s)
	w.run("approve", 0, "reply", "upgrade", "--approve", "--dry-run=server")
	w.compare()
	suspended := &v1alpha1.Delegation{}
	err := json.Unmarshal(
		[]byte(s.Plugin("", "reply", "upgrade", "--approve", "-n", s.Namespace, "--dry-run=client", "-o", "json").Stdout),
		suspended,
	)
	if err != nil {
		t.Fatal(err)
	}
	suspended.Spec.Suspend = true
	s.Create(suspended)

	ask("production-1")
	s.Await("upgrade", "another digest", func(d *v1alpha1.Delegation) bool { return d.Status.Questions[0].Digest != read })
	requireOutput(t, s, pin+" --approve", 1, "the question has changed")
	s.Kubectl("patch", "dlg", "upgrade-reply-1", "--type=merge", "-p", `{"spec":{"suspend":false}}`)
	s.AwaitReason("upgrade-reply-1", v1alpha1.ReasonQuestionClosed)

	requireOutput(t, s, "reply upgrade-reply-1 --approve", 0, "production-1")
	if to := s.AwaitPhase("upgrade-reply-1-2", v1alpha1.PhaseCompleted).Spec.Continues; to.Name != "upgrade" || to.Digest == read {
		t.Errorf("the reply continues %+v", to)
	}
}

// asking returns the status of a task whose first question has these parts.
func asking(parts ...v1alpha1.ArtifactStatus) v1alpha1.DelegationStatus {
	question := v1alpha1.Question{Number: 1, Time: metav1.Now(), Digest: harness.AnyDigest, Results: v1alpha1.Results{Artifacts: parts}}
	return v1alpha1.DelegationStatus{
		Phase:     v1alpha1.PhaseInputRequired,
		TaskID:    "t-1",
		Question:  "Pay?",
		Questions: []v1alpha1.Question{question},
	}
}

// claimedBy returns the status of a task whose first question a reply has claimed.
func claimedBy(name string, uid types.UID) v1alpha1.DelegationStatus {
	status := asking()
	status.Questions[0].Reply = &v1alpha1.Reply{Name: name, UID: uid}
	return status
}

func TestReplyWaitsForTheJobsNextQuestionAndItsEnd(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(s.Script("x", "ask=One?|Two? failLate=1").Build())
	requireOutput(t, s, "watch x", 3, "asks: One?")
	requireOutput(t, s, "reply x a --wait", 3, "asks: Two?")
	requireOutput(t, s, "reply x b --wait", 2, "x: kubectl delegation retry x")
	requireOutput(t, s, "get x-reply-1 x-reply-2 --exit-code", 0, "Completed")
	requireOutput(t, s, "retry x-reply-2", 1, "retry its job x")

	// The next task numbers its questions from 1 again, and the earlier replies don't count for them.
	requireOutput(t, s, "retry x", 0, "x retrying")
	requireOutput(t, s, "watch x", 3, "asks: One?")
	requireOutput(t, s, "reply x c --wait", 3, "x-reply-1-2 created")
	requireOutput(t, s, "reply x d --wait", 0, "result of ")
	if replies := agent.Ledger().Replies; len(replies) != 4 {
		t.Errorf("the agent accepted %+v", replies)
	}
}

func TestRepeatedQuestionGetsAReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(s.Script("x", "now ask=Sure?|Sure?").Build())
	requireOutput(t, s, "watch x", 3, "asks: Sure?")
	requireOutput(t, s, "reply x yes --wait", 3, "kubectl delegation describe x")
	requireOutput(t, s, "reply x really --wait", 0, "may repeat the work")
	if replies := agent.Ledger().Replies; len(replies) != 2 {
		t.Errorf("the agent accepted %+v", replies)
	}
}

// The command is that of docs/gitops.md. The account applies the manifest twice, as a GitOps tool does.
func TestApproverAppliesTheManifestOfAReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("reconcile-2026-09", "ask=Pay?").Build())
	s.AwaitPhase("reconcile-2026-09", v1alpha1.PhaseInputRequired)
	const account = "system:serviceaccount:flux-system:finance"
	s.Kubectl("create", "rolebinding", "approvers", "--clusterrole=delegation-operator-approver", "--user="+account)
	s.EnforceApproverPolicy()

	sections := harness.ReadSections(t, "docs/gitops.md")
	at := slices.IndexFunc(sections, func(section harness.Section) bool { return section.Title == "Reply by pull request" })
	shell := s.Command("bash", "-c", sections[at].Blocks[0].Code)
	shell.Dir = t.TempDir()
	if out, err := shell.CombinedOutput(); err != nil || !strings.Contains(string(out), "asks: Pay?") {
		t.Fatalf("want the question on standard error: %v\n%s", err, out)
	}
	apply := []string{"apply", "--as=" + account, "-f", filepath.Join(shell.Dir, "approval.yaml")}
	s.Kubectl(apply...)
	job := s.AwaitPhase("reconcile-2026-09", v1alpha1.PhaseCompleted)
	if reply := job.Status.Questions[0].Reply; reply.Author != account {
		t.Errorf("the job has recorded %+v", reply)
	}
	s.Kubectl(apply...)
}

// Both users have read the question before either creates a reply. A canceled reply has the claim and the first name.
func TestConcurrentRepliesMakeOneDelegation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	canceled := s.ReplyTo("pay-reply-1", "pay", harness.AnyDigest, "No").Build()
	put(t, s, canceled, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCanceled})
	put(t, s, s.Delegation("pay").Build(), claimedBy(canceled.Name, canceled.UID))
	requireOutput(t, s, "get pay --exit-code", 3, "asks:")
	requireOutput(t, s, "describe pay", 0, "reply pay --digest "+harness.AnyDigest)

	slow, err := compose.ReadQuestion(t.Context(), s.Client, nil, s.Namespace, "pay")
	if err != nil {
		t.Fatal(err)
	}
	second, err := slow.Build(forms.Answer{Decision: forms.Reject}, v1alpha1.Delegation{})
	if err != nil {
		t.Fatal(err)
	}
	requireOutput(t, s, "reply pay --approve --as anna --as-group system:masters", 0, "pay-reply-1-2 created")
	if err := slow.Create(t.Context(), s.Client, second); !errors.Is(err, compose.ErrReplied) || slow.Reply.Spec.Author != "anna" {
		t.Errorf("the second reply: %v", err)
	}
	requireOutput(t, s, "reply pay --reject", 1, "has a reply: pay-reply-1-2 by anna", "cancel pay-reply-1-2")
	if names := strings.Fields(s.Kubectl("get", "dlg", "-o", "name")); len(names) != 3 {
		t.Errorf("there are %q", names)
	}
}

func TestReplyToDamagedQuestionNeedsConfirmation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.ConfigMap("parts", map[string]string{"invoice": "100 EUR"}))
	stored := func(name, configMap, content string) v1alpha1.ArtifactStatus {
		return v1alpha1.ArtifactStatus{Name: name, Digest: digest(content), ConfigMapRef: &v1alpha1.KeyReference{Name: configMap, Key: "invoice"}}
	}
	put(t, s, s.Delegation("intact").Build(), asking(stored("invoice.txt", "parts", "100 EUR")))
	requireOutput(t, s, "reply intact --approve", 0, "question-1-invoice.txt (to read one: kubectl delegation artifacts intact --show")
	for _, c := range []struct {
		name, warning string
		part          v1alpha1.ArtifactStatus
	}{
		{"changed", "invoice.txt was changed", stored("invoice.txt", "parts", "90000 EUR")},
		{"unreadable", "invoice.txt can't be read", stored("invoice.txt", "deleted", "100 EUR")},
		{"truncated", "invoice.txt is truncated", v1alpha1.ArtifactStatus{Name: "invoice.txt", Text: "100", Truncated: true}},
	} {
		put(t, s, s.Delegation(c.name).Build(), asking(c.part))
		requireOutput(t, s, "reply "+c.name+" --approve", 1, c.warning)
	}
	requireOutput(t, s, "reply truncated --approve --yes", 0, "truncated-reply-1 created")
	no, yes := s.Plugin("n\n", "reply", "changed", "--approve"), s.Plugin("y\n", "reply", "changed", "--approve")
	if no.Code != 1 || yes.Code != 0 {
		t.Errorf("declined: %+v\nconfirmed: %+v", no, yes)
	}
	put(t, s, s.Delegation("ids").Build(), asking(stored("kagent-hitl-v1.json", "parts", "{}")))
	requireOutput(t, s, "reply ids --approve --yes", 1, "needs the ids")
}
