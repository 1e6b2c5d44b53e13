// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// These fragments make up the questions and replies below.
const (
	twoTools = `"tools":[{"id":"a","call_id":"c-1","name":"drain","args":{"node":"n1"}},` +
		`{"id":"b","call_id":"c-2","name":"reboot","args":{}}]`
	subagent       = `"nested":{"subagent_name":"k8s","task_id":"t","tools":[{"id":"child","call_id":"c-3","name":"ask_user","args":{}}]}`
	colorQuestion  = `{"question":"Which color?","choices":["Red","Blue"],"multiple":false}`
	mixedApprovals = `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true},{"id":"b","approved":false}]}`

	deploySchema = `{"type":"object","required":["approved","region"],"properties":{"approved":{"type":"boolean"},
		"region":{"enum":["eu","us"]},"replicas":{"type":["integer","null"]},"tags":{"type":"array","items":{"type":"string"}},
		"ticket":{"anyOf":[{"type":"string"},{"type":"null"}]}}}`
	forPerson = `{"type":"input_schema","id":"r-1","answer_from":"person"}`
	byPerson  = `{"type":"structured_input","id":"r-1","answered_by":"person"}`

	adkQuestion = `"parts":[{"text":"Refund?\n  call   nothing {}"},{"data":{"id":"adk-1","name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"id":"c","name":"refund","args":{"order":7}}}},"metadata":{"adk_type":"function_call"}}]`
	adkConfirmation = `{"data":{"id":"adk-1","name":"adk_request_confirmation","response":{"confirmed":true}},` +
		`"metadata":{"adk_type":"function_response"}}`
)

func TestStructuredQuestionGetsValidReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startStrictAgent(t, s)

	tests := map[string]struct {
		job      string
		question string
		// wantRefused maps wrong arguments, which are tried first, to their errors.
		wantRefused map[string]string
		args        string
		wantShown   string
		wantReply   string
	}{
		"--approve approves all tools": {
			job:         "approves-all-tools",
			question:    hitlMessage("Allow?", `{"type":"tool_approval_request",`+twoTools+`}`),
			wantRefused: map[string]string{"yes": "--approve | --reject"},
			args:        "--approve",
			wantShown:   "drain\n           node  \"n1\"",
			wantReply: hitlMessage("approve",
				`{"type":"tool_approval_response","approvals":[{"id":"a","approved":true},{"id":"b","approved":true}]}`),
		},
		"--reject rejects the tools of a subagent with a reason": {
			job:      "rejects-tools-of-subagent",
			question: hitlMessage("Allow?", `{"type":"tool_approval_request",`+twoTools+`,`+subagent+`}`),
			args:     "--reject Friday",
			wantReply: strings.Replace(hitlMessage("reject",
				`{"type":"tool_approval_response","approvals":[{"id":"child","approved":false,"rejection_reason":"Friday"}]}`),
				"}]", `},{"text":"Friday"}]`, 1),
		},
		"a handwritten payload is sent unchanged": {
			job:       "sends-handwritten-payload",
			question:  hitlMessage("Allow?", `{"type":"tool_approval_request",`+twoTools+`}`),
			args:      fmt.Sprintf("some --extension %s --metadata {%[1]q:%s}", hitl, mixedApprovals),
			wantReply: hitlMessage("some", mixedApprovals),
		},
		"--approve accepts a URL": {
			job:       "accepts-url",
			question:  hitlMessage("Sign in", `{"type":"url_elicitation_request","id":"u","server":"git","url":"https://sso.example.com"}`),
			args:      "--approve",
			wantShown: "https://sso.example.com",
			wantReply: hitlMessage("approve", `{"type":"url_elicitation_response","id":"u","action":"accept"}`),
		},
		"--choice answers the question of a subagent": {
			job:      "chooses-for-subagent",
			question: hitlMessage("", `{"type":"ask_user_request","id":"q","questions":[`+colorQuestion+`],`+subagent+`}`),
			wantRefused: map[string]string{
				"--choice Green":             "one of Red, Blue",
				"--choice Red --choice Blue": "several values",
			},
			args:      "--choice Blue",
			wantShown: "asks: Which color?",
			wantReply: hitlMessage("Blue", `{"type":"ask_user_response","id":"child","answers":[{"answer":["Blue"]}]}`),
		},
		"several questions are answered by number": {
			job: "replies-to-two-questions",
			question: hitlMessage("",
				`{"type":"ask_user_request","id":"q","questions":[`+colorQuestion+
					`,{"question":"Sizes?","choices":null,"multiple":true}]}`),
			wantRefused: map[string]string{
				"--choice 1=Red": "field 2: it is required",
				"--choice Red":   "write FIELD=VALUE",
			},
			args:      "--choice 2=S --choice 2=M --choice 1=Red",
			wantShown: "1 (Red | Blue) Which color?",
			wantReply: hitlMessage("Red; S, M",
				`{"type":"ask_user_response","id":"q","answers":[{"answer":["Red"]},{"answer":["S","M"]}]}`),
		},
		"choices get the types of the schema": {
			job:      "fills-schema",
			question: inputMessage("Deploy?", deploySchema, forPerson),
			wantRefused: map[string]string{
				"--approve": "field region: it is required",
				"--approve --choice region=eu --choice replicas=many":                                      "type integer",
				"--approve --choice region=eu --as system:serviceaccount:ci:bot --as-group system:masters": "requires a human",
			},
			args:      "--approve --choice region=eu --choice replicas=3 --choice tags=7 --choice ticket=42",
			wantShown: "replicas (integer, optional)",
			wantReply: inputMessage("approve", `{"approved":true,"region":"eu","replicas":3,"tags":["7"],"ticket":"42"}`, byPerson),
		},
		"--data is tagged as structured input": {
			job:       "tags-data-as-input",
			question:  inputMessage("Deploy?", deploySchema, forPerson),
			args:      `--data {"approved":false,"region":"us"}`,
			wantReply: inputMessage("", `{"approved":false,"region":"us"}`, byPerson),
		},
		"--approve confirms a tool of ADK": {
			job:      "confirms-adk-tool",
			question: adkQuestion,
			wantRefused: map[string]string{
				"yes":                 "--approve | --reject",
				"--approve --data {}": "no additional parts",
			},
			args:      "--approve",
			wantShown: "asks: Refund?\n  |   call   nothing {}\n  call   refund\n           order  7\n",
			wantReply: `"parts":[` + adkConfirmation + `]`,
		},
		"--part sends any part": {
			job:       "sends-any-part",
			question:  adkQuestion,
			args:      "--part " + adkConfirmation,
			wantReply: `"parts":[` + adkConfirmation + `]`,
		},
		"the meaning of a boolean isn't guessed": {
			job:      "guesses-no-boolean",
			question: inputMessage("Stop?", `{"properties":{"cancel":{"type":"boolean"}}}`, `{"type":"input_schema"}`),
			wantRefused: map[string]string{
				"--approve": "doesn't ask for approval",
				"--wait":    "asks for structured input",
			},
			args:      "false",
			wantReply: inputMessage("false", `{"cancel":false}`, `{"type":"structured_input"}`),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := s.In(t)
			agent.setScript(tc.job, script{question: tc.question, reply: tc.wantReply})
			requireOutput(t, s, "create "+tc.job+" --agent finance --text "+tc.job, exitSuccess, "created")
			s.AwaitPhase(tc.job, v1alpha1.PhaseInputRequired)

			for args, wantError := range tc.wantRefused {
				requireOutput(t, s, "reply "+tc.job+" "+args, exitError, wantError)
			}
			requireOutput(t, s, "reply "+tc.job+" "+tc.args, exitSuccess, tc.wantShown)

			s.AwaitPhase(tc.job+"-reply-1", v1alpha1.PhaseCompleted)
		})
	}
}

// The agent changes only a tool's arguments, which are in the question's metadata.
func TestReplyIsPinnedToToolArguments(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startStrictAgent(t, s)
	askToDrain := func(node string) {
		agent.setScript("upgrade", script{
			question: hitlMessage("Allow this call?",
				`{"type":"tool_approval_request","tools":[{"id":"a","call_id":"c","name":"drain_node","args":{"node":"`+node+`"}}]}`),
			reply: hitlMessage("approve", `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true}]}`),
		})
	}
	askToDrain("staging-1")
	requireOutput(t, s, "create upgrade --agent finance --text upgrade", exitSuccess, "created")
	firstDigest := s.AwaitPhase("upgrade", v1alpha1.PhaseInputRequired).Status.Questions[0].Digest
	pinnedReply := "reply upgrade --digest " + firstDigest

	// The commands show the arguments, and suggest a reply that is pinned to them.
	requireOutput(t, s, "watch upgrade", exitQuestion, `asks: Approve drain_node {"node":"staging-1"}? Allow this call?`, pinnedReply)
	requireOutput(t, s, "reply upgrade", exitSuccess, pinnedReply)
	requireOutput(t, s, pinnedReply+" --approve --dry-run=client", exitSuccess, "dry run")
	screens := newScreens(t, s)
	screens.run("approve", exitSuccess, "reply", "upgrade", "--approve", "--dry-run=server")
	screens.compare()

	// An approval is held back until the arguments have changed.
	manifest := requireOutput(t, s, "reply upgrade --approve --dry-run=client -o json -n "+s.Namespace, exitSuccess).Stdout
	suspended := &v1alpha1.Delegation{}
	if err := json.Unmarshal([]byte(manifest), suspended); err != nil {
		t.Fatal(err)
	}
	suspended.Spec.Suspend = true
	s.Create(suspended)

	askToDrain("production-1")
	s.Await("upgrade", "another digest", func(d *v1alpha1.Delegation) bool { return d.Status.Questions[0].Digest != firstDigest })

	// Neither the pinned command nor the held approval answers the new question.
	requireOutput(t, s, pinnedReply+" --approve", exitError, "the question has changed")
	s.Kubectl("patch", "dlg", "upgrade-reply-1", "--type=merge", "-p", `{"spec":{"suspend":false}}`)
	s.AwaitReason("upgrade-reply-1", v1alpha1.ReasonQuestionClosed)

	// A new reply does, even if it names the refused one.
	requireOutput(t, s, "reply upgrade-reply-1 --approve", exitSuccess, "production-1")
	question := s.AwaitPhase("upgrade-reply-1-2", v1alpha1.PhaseCompleted).Spec.Continues
	assert.Equal(t, "job of the reply", question.Name, "upgrade")
	if question.Digest == firstDigest {
		t.Errorf("the reply has the digest %s of the first question, want that of the second", firstDigest)
	}
}
