// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/structuredinput"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestWordsAreEncodedWhereTheFormLeavesNoDoubt(t *testing.T) {
	tests := map[string]struct {
		question string
		reply    v1alpha1.MessageTemplate
		// path selects the members of the message that want has.
		path string
		want string
	}{
		"approve is a decision in any case": {
			question: askWithADK(),
			reply:    words("Approve\n"),
			path:     "parts.#.data.response",
			want:     `[{"confirmed":true}]`,
		},
		"reject takes a reason in further parts": {
			question: askWithADK(),
			reply:    words("REJECT", "Too late"),
			path:     "[parts.#.data.response,metadata.comment]",
			want:     `[[{"confirmed":false}],"Too late"]`,
		},
		"ADK's tool node is an approval": {
			question: askAsRecorded(t, "adk-2.17-tool-node"),
			reply:    words("approve"),
			path:     "parts.#.data.response",
			want:     `[{"confirmed":true}]`,
		},
		"ADK's consent takes a URL": {
			question: askAsRecorded(t, "adk-2.17-consent"),
			reply:    words("https://shop.example.com/back?code=7&state=QdpL0tDRMIcMaqv39kKkvsExDvvTdC"),
			path:     "parts.#.data.response.exchangedAuthCredential.oauth2",
			want:     `[{"authResponseUri":"https://shop.example.com/back?code=7\u0026state=QdpL0tDRMIcMaqv39kKkvsExDvvTdC"}]`,
		},
		"ADK's consent is also known by auth_config": {
			question: strings.ReplaceAll(askAsRecorded(t, "adk-2.17-consent"), `"authConfig"`, `"auth_config"`),
			reply:    words("https://shop.example.com/back?code=7&state=QdpL0tDRMIcMaqv39kKkvsExDvvTdC"),
			path:     "parts.#.data.response.exchangedAuthCredential.authType",
			want:     `["oauth2"]`,
		},
		"a decision names LangGraph's interrupt": {
			question: askAsRecorded(t, "langgraph-0.16-boolean"),
			reply:    words("reject"),
			path:     "parts.#.data.resume",
			want:     `[{"54a0f106134c32cbb504b4c008ee33af":false}]`,
		},
		"the only field gets the value in its type": {
			question: askWithInterrupt(`{"type":"integer"}`),
			reply:    words("42"),
			path:     "parts.#.data.resume",
			want:     `[42]`,
		},
		"the only field of a flat schema gets the value, and the words are sent too": {
			question: askWith(`{"data":{"type":"object","properties":{"proceed":{"type":"boolean"}}}}`),
			reply:    words("false"),
			path:     "[parts.#.text,parts.#.data]",
			want:     `[["false"],[{"proceed":false}]]`,
		},
		"a form that sends text too keeps the spelling": {
			question: askForAPerson(),
			reply:    words("Approve"),
			path:     "[parts.#.text,parts.#.data]",
			want:     `[["Approve"],[{"approved":true}]]`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			request := storedRequest(t, readTask(t, tc.question))

			message, err := request.EncodeWords(tc.reply, "anna")

			assert.Same(t, "error", err, nil)
			encoded, _ := json.Marshal(message)
			assert.Equal(t, tc.path, gjson.GetBytes(encoded, tc.path).Raw, tc.want)
		})
	}
}

func TestWordsAreSentAsWrittenIfTheAgentReadsThem(t *testing.T) {
	tests := map[string]struct {
		question string
		reply    v1alpha1.MessageTemplate
	}{
		"a flat schema takes words that are no decision": {
			question: askWith(`{"data":` + approvalSchema + `}`),
			reply:    words("No, only half"),
		},
		"Mastra parses false itself": {
			question: askWith(`{"data":{"suspendPayload":{"ask":"Pay?"}}}`),
			reply:    words("false"),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			request := storedRequest(t, readTask(t, tc.question))

			message, err := request.EncodeWords(tc.reply, "anna")

			assert.Same(t, "error", err, nil)
			assert.Equal(t, "message", message, tc.reply)
		})
	}
}

func TestWordsThatDoNotFitTheFormAreRefused(t *testing.T) {
	tests := map[string]struct {
		question string
		reply    v1alpha1.MessageTemplate
		wantErr  string
	}{
		"yes is no decision": {
			question: askWithADK(),
			reply:    words("yes"),
			wantErr:  "approve alone",
		},
		"an approval takes no condition": {
			question: askWithADK(),
			reply:    words("approve", "if the parcel came back"),
			wantErr:  "approve alone",
		},
		"a form takes no text from another object": {
			question: askWithADK(),
			reply:    wordsFromConfigMap(),
			wantErr:  "inline text",
		},
		"a consent takes nothing but a URL": {
			question: askAsRecorded(t, "adk-2.17-consent"),
			reply:    words("approve"),
			wantErr:  "reply with the URL",
		},
		"ADK's model doesn't get a key that a tool asks for": {
			question: askWith(`{"data":{"id":"a","name":"adk_request_credential"},"metadata":{"adk_type":"function_call"}}`),
			reply:    words("s3cret"),
			wantErr:  "write the data part",
		},
		"a consent takes no URL of another sign-in": {
			question: askAsRecorded(t, "adk-2.17-consent"),
			reply:    words("https://shop.example.com/back?code=7&state=other"),
			wantErr:  "reply with the URL",
		},
		"an ADK workflow gets only a value of its schema's type": {
			question: askAsRecorded(t, "adk-2.17-boolean-input"),
			reply:    words("approve"),
			wantErr:  "true, false",
		},
		"a Mastra tool gets only a value of its schema's type": {
			question: askWith(`{"data":{"suspendPayload":{"ask":"Pay?"},"resumeSchema":{"type":"boolean"}}}`),
			reply:    words("approve"),
			wantErr:  "isn't of type boolean",
		},
		"a value must have its field's type": {
			question: askWithInterrupt(`{"type":"integer"}`),
			reply:    words("many"),
			wantErr:  "isn't of type integer",
		},
		"an interrupt without a type gets no text that can't be checked": {
			question: askAsRecorded(t, "langgraph-0.16-untyped"),
			reply:    wordsFromConfigMap(),
			wantErr:  "inline text",
		},
		"a reply without an author isn't from a person": {
			question: askForAPerson(),
			reply:    words("approve"),
			wantErr:  "spec.author",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			request := storedRequest(t, readTask(t, tc.question))

			_, err := request.EncodeWords(tc.reply, "")

			assert.Contains(t, "error", fmt.Sprint(err), tc.wantErr)
		})
	}
}

func TestWordsForAQuestionWithoutAReadableForm(t *testing.T) {
	tests := map[string]struct {
		question v1alpha1.Question
		text     string
		// wantErr is empty if the text is sent as written.
		wantErr string
	}{
		"a plain question takes a no": {
			question: v1alpha1.Question{Preview: "Pay?"},
			text:     "no",
		},
		"an empty question takes no approval": {
			text:    "approve",
			wantErr: "nothing to approve",
		},
		"a form that wasn't stored takes no words": {
			question: v1alpha1.Question{Results: v1alpha1.Results{
				Artifacts: []v1alpha1.ArtifactStatus{{Name: "adk-confirmation.json", Truncated: true}},
			}},
			text:    "approve",
			wantErr: "wasn't stored",
		},
		"a question whose parts aren't even listed may be a form": {
			question: v1alpha1.Question{Preview: "Pay?", Results: v1alpha1.Results{OmittedArtifacts: &v1alpha1.OmittedArtifacts{}}},
			text:     "approve",
			wantErr:  "wasn't stored",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			request := frameworks.ReadQuestion(&tc.question, v1alpha1.TaskStateInputRequired, nil)

			message, err := request.EncodeWords(words(tc.text), "anna")

			if tc.wantErr != "" {
				assert.Contains(t, "error", fmt.Sprint(err), tc.wantErr)
				return
			}
			assert.Same(t, "error", err, nil)
			assert.Equal(t, "message", message, words(tc.text))
		})
	}
}

func words(texts ...string) v1alpha1.MessageTemplate {
	var message v1alpha1.MessageTemplate
	for _, text := range texts {
		message.Parts = append(message.Parts, v1alpha1.Part{Text: &text})
	}
	return message
}

func wordsFromConfigMap() v1alpha1.MessageTemplate {
	source := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "decision", Key: "word"}}
	return v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{ValueFrom: source}}}
}

func askWithADK() string {
	return askWith(adkConfirmation("a", "refund", `{"order":7}`, ""))
}

func askWithInterrupt(schema string) string {
	return askWithArtifact("Interrupt", `{"data":{"value":"How many?","response_schema":`+schema+`}}`)
}

func askForAPerson() string {
	tag := `{"type":"input_schema","id":"r","answer_from":"person"}`
	return askWith(`{"data":` + approvalSchema + `,"metadata":{"` + structuredinput.Extension + `":` + tag + `}}`)
}
