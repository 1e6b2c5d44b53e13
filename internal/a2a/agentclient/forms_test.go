// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// askWith returns the members of a task that asks with a message of these parts.
func askWith(parts ...string) string {
	return `"status":{"state":"input-required","message":{"messageId":"q","role":"agent","parts":[` + strings.Join(parts, ",") + `]}}`
}

// askWithArtifact returns the members of a task whose state has no message.
func askWithArtifact(name string, parts ...string) string {
	return fmt.Sprintf(`"status":{"state":"input-required"},"artifacts":[{"artifactId":"0","name":"notes","parts":[{"text":"Earlier"}]},
		{"artifactId":"1","name":%q,"parts":[%s]}]`, name, strings.Join(parts, ","))
}

func decodeAsking(members string) *wire.Task {
	return decodeTaskResult(gjson.Parse(`{"id":"t",`+members+`}`), "t").Task
}

func adkPart(id, tool, args, hint string) string {
	return fmt.Sprintf(`{"kind":"data","data":{"name":"adk_request_confirmation",`+
		`"args":{"originalFunctionCall":{"name":%q,"args":%s,"id":"inner"},
		"toolConfirmation":{"hint":%q,"confirmed":false}},"id":%q},"metadata":{"adk_type":"function_call"}}`, tool, args, hint, id)
}

func adkResponse(id string, isConfirmed bool) string {
	return fmt.Sprintf(`{"data":{"id":%q,"name":"adk_request_confirmation","response":{"confirmed":%t}},`+
		`"metadata":{"adk_type":"function_response"}}`, id, isConfirmed)
}

// mastraPart returns a suspension. members is JSON text that is added to its suspendPayload.
func mastraPart(schema, members string) string {
	return fmt.Sprintf(`{"kind":"data","data":{"suspendPayload":{"toolCallId":"c-1","toolName":"refund","resumeSchema":%q,%s},`+
		`"resumeSchema":%[1]q}}`, schema, members)
}

const (
	adkHint        = "Please approve or reject the tool call refund() by responding with a FunctionResponse."
	mastraApproval = `{"type":"object","properties":{"approved":{"type":"boolean"},"reason":{"type":"string"}},"required":["approved"]}`
)

// Each case goes from an agent's response through the stored request to the reply.
func TestQuestionIsShownAndAnsweredInItsForm(t *testing.T) {
	const goShape = `{"data":{"args":{"originalFunctionCall":{"args":{"order":7},"id":"inner","name":"refund"},
		"toolConfirmation":{"confirmed":false,"hint":"` + adkHint + `","payload":null}},"id":"a","name":"adk_request_confirmation"},
		"metadata":{"adk_is_long_running":true,"adk_type":"function_call"}}`
	const strandsApproval = `{"data":{"interrupts":[{"interruptId":"i-1","name":"strands:human-in-the-loop",` +
		`"reason":"Approve \"refund\"?\n  Input: {\"order\": 7}"}]}}`
	const strandsCustom = `{"data":{"interrupts":[{"interruptId":"i-1","name":"limit","reason":{"max":5}}]}}`
	const flatSchema = `{"type":"object","$defs":{"Currency":{"enum":["CHF","EUR"]}},"properties":{
		"currency":{"anyOf":[{"$ref":"#/$defs/Currency"},{"type":"null"}]},"final":{"type":"boolean"},"rate":{"type":"number"}}}`
	values := forms.Answer{Values: map[string][]string{"currency": {"CHF"}, "final": {"false"}, "rate": {"1.07"}}}
	const interrupt = `{"data":{"id":"i-1","value":"Refund order 7?"}}`
	refund := adkPart("a", "refund", `{"order":7}`, adkHint)
	mastra := askWith(`{"text":"Input needed."}`, mastraPart(mastraApproval, `"args":{"order":7}`))
	approve, reject := forms.Answer{Decision: forms.Approve}, forms.Answer{Decision: forms.Reject, Text: "Too late"}
	const shown, comment = `Approve refund {"order":7}?`, `,"metadata":{"comment":"Too late"}`
	for _, c := range []struct {
		name, task, preview string
		answer              forms.Answer
		// parts and metadata are those of the reply, unless it is refused.
		parts, metadata, refusal string
	}{
		{
			name:    "ADK for Python and JavaScript",
			task:    askWith(refund),
			preview: shown,
			answer:  approve,
			parts:   adkResponse("a", true),
		},
		{
			name:    "ADK for Go",
			task:    askWith(goShape),
			preview: shown,
			answer:  approve,
			parts:   adkResponse("a", true),
		},
		{
			name:     "ADK gets no text part for a reason",
			task:     askWith(refund),
			preview:  shown,
			answer:   reject,
			parts:    adkResponse("a", false),
			metadata: comment,
		},
		{
			name:    "ADK needs a decision",
			task:    askWith(refund),
			preview: shown,
			answer:  forms.Answer{Text: "yes"},
			refusal: "approve or reject",
		},
		{
			name:    "ADK asks for two calls",
			task:    askWith(refund, adkPart("b", "mail", `{}`, "Tell the customer?")),
			answer:  approve,
			preview: "Approve 2 calls: refund {\"order\":7}, mail {}?\nTell the customer?",
			parts:   adkResponse("a", true) + "," + adkResponse("b", true),
		},
		{
			name:    "ADK asks again after words",
			task:    askWith(goShape, `{"text":"no input provided","metadata":{"validation_error":true}}`),
			preview: shown + "\nno input provided",
			answer:  approve,
			parts:   adkResponse("a", true),
		},
		{
			name:    "a call has one line and hides nothing",
			task:    askWith(adkPart("a", "ls {}\nrm", `{"path":"a\u202eb"}`, "")),
			preview: `Approve "ls {}\nrm" {"path":"a\u202eb"}?`,
			answer:  approve,
			parts:   adkResponse("a", true),
		},

		{
			name:    "Mastra approves",
			task:    mastra,
			preview: shown + "\nInput needed.",
			answer:  approve,
			parts:   `{"data":{"approved":true}}`,
		},
		{
			name:    "Mastra gets the reason as data",
			task:    mastra,
			preview: shown + "\nInput needed.",
			answer:  reject,
			parts:   `{"data":{"approved":false,"reason":"Too late"}}`,
		},
		{
			name:    "Mastra asks for a value",
			task:    askWith(mastraPart(`{"properties":{"amount":{"type":"number"}}}`, `"args":{},"suspendPayload":{"max":5}`)),
			preview: "Input for refund {}:\n{\"max\":5}",
			answer:  forms.Answer{Text: "3"},
			parts:   `{"data":{"amount":3}}`,
		},
		{
			name:    "Mastra's workflow keeps a member that is bookkeeping only in a tool call",
			task:    askWith(`{"data":{"suspendPayload":{"usage":"10 GB"}}}`),
			preview: `{"usage":"10 GB"}`,
			answer:  reject,
			refusal: "doesn't say how to approve",
		},
		{
			name:    "Mastra without a schema gets no guessed decision",
			task:    askWith(`{"data":{"suspendPayload":{"toolName":"refund","args":{},"suspendPayload":"Why?"}}}`),
			preview: "Input for refund {}:\nWhy?",
			answer:  reject,
			refusal: "doesn't say how to approve",
		},
		{
			name: "a reason isn't the value of another field",
			task: askWith(mastraPart(`{"properties":{"approved":{"type":"boolean"},"account":{"type":"string"}}}`,
				`"args":{"order":7}`)),
			preview:  shown + "\naccount",
			answer:   reject,
			parts:    `{"data":{"approved":false}}`,
			metadata: comment,
		},

		{
			name:    "a flat schema gets typed values",
			task:    askWith(`{"text":"Which rate?"}`, `{"data":`+flatSchema+`}`),
			preview: "Which rate?",
			answer:  values,
			parts:   `{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		{
			name:    "a flat schema beside a message",
			task:    askWith(`{"data":{"message":"Which rate?","limit":5,"requestedSchema":` + flatSchema + `}}`),
			preview: "Which rate?\nlimit: 5",
			answer:  values,
			parts:   `{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		{
			name:    "a flat schema has the choices of a definition",
			task:    askWith(`{"data":` + flatSchema + `}`),
			preview: "currency\nfinal\nrate",
			answer:  forms.Answer{Values: map[string][]string{"currency": {"USD"}}},
			refusal: "use one of CHF, EUR",
		},
		{
			name:    "a flat schema takes words too",
			task:    askWith(`{"text":"Which rate?"}`, `{"data":`+flatSchema+`}`),
			preview: "Which rate?",
			answer:  forms.Answer{Text: "Skip it"},
			parts:   `{"text":"Skip it"}`,
		},

		{
			name:    "Strands approves",
			task:    askWith(strandsApproval),
			preview: shown,
			answer:  approve,
			parts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":true}}}`,
		},
		{
			name:     "Strands gets no text part for a reason",
			task:     askWith(strandsApproval),
			preview:  shown,
			answer:   reject,
			parts:    `{"data":{"interruptResponse":{"interruptId":"i-1","response":false}}}`,
			metadata: comment,
		},
		{
			name:    "Strands asks for a value",
			task:    askWith(strandsCustom),
			preview: `limit: {"max":5}`,
			answer:  forms.Answer{Text: "y"},
			parts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":"y"}}}`,
		},

		{
			name:    "LangGraph gets JSON",
			task:    askWithArtifact("Interrupt", interrupt),
			preview: "Refund order 7?",
			answer:  forms.Answer{Text: "false"},
			parts:   `{"data":{"resume":false}}`,
		},
		{
			name:     "LangGraph gets false and not a word",
			task:     askWithArtifact("Interrupt", interrupt),
			preview:  "Refund order 7?",
			answer:   reject,
			parts:    `{"data":{"resume":false}}`,
			metadata: comment,
		},
		{
			name: "LangGraph asks for tool calls",
			task: askWithArtifact("Interrupt",
				`{"data":{"id":"i-1","value":{"action_requests":[{"name":"refund","args":{"order":7}}],"review_configs":[]}}}`),
			preview: shown,
			answer:  reject,
			parts:   `{"data":{"resume":{"decisions":[{"type":"reject","message":"Too late"}]}}}`,
		},
		{
			name: "LangGraph has a schema",
			task: askWithArtifact("Interrupt",
				`{"data":{"id":"i-1","value":"Refund?","response_schema":`+mastraApproval+`}}`),
			preview: "Refund?",
			answer:  reject,
			parts:   `{"data":{"resume":{"approved":false,"reason":"Too late"}}}`,
		},
		{
			name:    "LangGraph has two interrupts",
			task:    askWithArtifact("Interrupt", interrupt, `{"data":{"id":"i-2","value":"Account?"}}`),
			preview: "Refund order 7?\nAccount?",
			answer:  forms.Answer{Values: map[string][]string{"i-1": {"true"}, "i-2": {"main"}}},
			parts:   `{"data":{"resume":{"i-1":true,"i-2":"main"}}}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			task := decodeAsking(c.task)
			if task.Message != c.preview {
				t.Errorf("the preview is %q, want %q", task.Message, c.preview)
			}
			stored := task.MessageParts[0]
			request := forms.Read(forms.ByFilename(stored.Filename), stored.Content)
			message, err := request.Encode(c.answer)
			if err != nil || c.refusal != "" {
				if c.refusal == "" || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Fatalf("error %v, want %q", err, c.refusal)
				}
				return
			}
			got, _ := json.Marshal(message)
			if diff := cmp.Diff(gjson.Parse(`{"parts":[`+c.parts+`]`+c.metadata+`}`).Value(), gjson.ParseBytes(got).Value()); diff != "" {
				t.Errorf("the reply (-want +got):\n%s", diff)
			}
		})
	}
}

// The question's digest is that of the parts of its message and artifacts.
func TestPartsOfAQuestionChangeOnlyWithItsMeaning(t *testing.T) {
	refund := adkPart("a", "refund", `{"order":7,"fee":1}`, "")
	mastra := func(members string) string { return askWith(mastraPart(mastraApproval, members)) }
	for _, c := range []struct {
		name, first, second string
		isSame              bool
	}{
		{"order of ADK's arguments", askWith(refund), askWith(adkPart("a", "refund", `{"fee":1,"order":7}`, "")), true},
		{"ADK's arguments", askWith(refund), askWith(adkPart("a", "refund", `{"order":8,"fee":1}`, "")), false},
		{"ADK's id", askWith(refund), askWith(adkPart("b", "refund", `{"order":7,"fee":1}`, "")), false},
		{"metadata that selects the form", askWith(refund), askWith(strings.Replace(refund, "function_call", "other", 1)), false},
		{
			"Mastra's bookkeeping",
			mastra(`"args":{},"updatedAt":1,"usage":{"totalTokens":2},"providerMetadata":{}`),
			mastra(`"args":{},"updatedAt":2`),
			true,
		},
		{"Mastra's argument named like bookkeeping", mastra(`"args":{"usage":1}`), mastra(`"args":{"usage":2}`), false},
		{
			"order in an artifact's data",
			askWithArtifact("call", `{"data":{"a":1,"b":2}}`),
			askWithArtifact("call", `{"data":{"b":2,"a":1}}`),
			true,
		},
		{
			"value of an interrupt",
			askWithArtifact("Interrupt", `{"data":{"value":1}}`),
			askWithArtifact("Interrupt", `{"data":{"value":2}}`),
			false,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			first, second := decodeAsking(c.first), decodeAsking(c.second)
			isSame := cmp.Equal(first.MessageParts, second.MessageParts) && cmp.Equal(first.Artifacts, second.Artifacts)
			if isSame != c.isSame {
				t.Errorf("the parts are the same: %t, want %t", isSame, c.isSame)
			}
		})
	}
}

func TestQuestionWithoutAMessageIsItsLastArtifact(t *testing.T) {
	task := askWithArtifact("draft",
		`{"text":"Hm.","metadata":{"adk_thought":true}}`, `{"text":"Which "}`, `{"text":"account?"}`)
	if got := decodeAsking(task).Message; got != "Which account?" {
		t.Errorf("the preview is %q", got)
	}
}

func TestPreviewOfLongCallsHasTheirNumberAndMarksTheGap(t *testing.T) {
	long := `{"script":"` + strings.Repeat("x", 2*maxPreview) + `"}`
	got := decodeAsking(askWith(adkPart("a", "run", long, ""), adkPart("b", "wipe", `{}`, ""), adkPart("c", "run", long, ""))).Message
	if !strings.HasPrefix(got, "Approve 3 calls: run ") || !strings.Contains(got, "bytes left out") || len(got) > maxPreview {
		t.Errorf("the preview is %q", got)
	}
}
