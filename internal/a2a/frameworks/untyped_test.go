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
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// untypedForm is a framework's untyped question.
type untypedForm struct {
	request *forms.Request
	// valuePath leads to the value in an encoded reply.
	valuePath string
	// parsesText is true if the framework gets a text, which it parses as JSON if it can.
	parsesText bool
}

// forEachUntypedForm runs a subtest for each framework.
func forEachUntypedForm(t *testing.T, test func(*testing.T, untypedForm)) {
	t.Helper()

	read := func(question string) *forms.Request { return storedRequest(t, readTask(t, question)) }
	all := map[string]untypedForm{
		"LangGraph": {
			request:   read(askAsRecorded(t, "langgraph-0.16-untyped")),
			valuePath: "parts.0.data.resume.9328e9d71d3c8812ec932e88e0df9eb9",
		},
		"Strands": {
			request:   read(askWith(`{"data":{"interrupts":[{"interruptId":"i","name":"ask","reason":"Pay?"}]}}`)),
			valuePath: "parts.0.data.interruptResponse.response",
		},
		"ADK": {
			request:    read(askAsRecorded(t, "adk-2.17-untyped-input")),
			valuePath:  "parts.0.data.response.result",
			parsesText: true,
		},
		"Mastra": {
			request:    read(askWith(`{"data":{"suspendPayload":{"ask":"Pay?"}}}`)),
			valuePath:  "parts.0.text",
			parsesText: true,
		},
	}

	for name, form := range all {
		t.Run(name, func(t *testing.T) { test(t, form) })
	}
}

// send returns the JSON value that the agent's code gets for the message of a reply, and whether it is a rejection.
func (f untypedForm) send(t *testing.T, reply v1alpha1.MessageTemplate) (value string, rejects bool) {
	t.Helper()

	assert.Same(t, "CancelsTask", f.request.CancelsTask(reply), false)
	sent := reply
	if !frameworks.HasPayload(reply) {
		var err error
		sent, err = f.request.EncodeWords(reply, "anna")
		assert.Same(t, "error", err, nil)
	}

	encoded, _ := json.Marshal(sent)
	got := gjson.GetBytes(encoded, f.valuePath)
	if f.parsesText && json.Valid([]byte(got.Str)) {
		got = gjson.Parse(got.Str)
	}
	return got.Raw, frameworks.IsRejection(sent) || f.request.SendsFalse(reply)
}

func TestARejectionOfAnUntypedQuestionCancelsTheTask(t *testing.T) {
	answers := map[string]forms.Answer{
		"the decision":               reject,
		"the word":                   {Text: "Reject"},
		"the word before its reason": {Text: "reject, too much"},
	}

	for name, answer := range answers {
		t.Run(name, func(t *testing.T) {
			forEachUntypedForm(t, func(t *testing.T, form untypedForm) {
				reply, err := form.request.Encode(answer)

				assert.Same(t, "error", err, nil)
				assert.Same(t, "CancelsTask", form.request.CancelsTask(reply), true)
			})
		})
	}
}

func TestTheWordRejectInAFieldCancelsTheTask(t *testing.T) {
	request := storedRequest(t, readTask(t, askAsRecorded(t, "adk-2.17-untyped-input")))

	reply, err := request.Encode(forms.Answer{Values: map[string][]string{"1": {"reject"}}})

	assert.Same(t, "error", err, nil)
	assert.Equal(t, "reply", reply, words("reject"))
}

func TestARejectionOfAnyOtherQuestionIsSent(t *testing.T) {
	assert.Same(t, "in plain text", new(forms.Request).CancelsTask(words("reject")), false)
	assert.Same(t, "with a form", storedRequest(t, readTask(t, askWithADK())).CancelsTask(words("reject")), false)
}

func TestOtherWordsForAnUntypedQuestionAreRefusedWithoutBeingQuoted(t *testing.T) {
	for _, text := range []string{"Please do not pay this", "not approved", "Nein", "Lisbon"} {
		t.Run(text, func(t *testing.T) {
			forEachUntypedForm(t, func(t *testing.T, form untypedForm) {
				_, fromClient := form.request.Encode(forms.Answer{Text: text})
				_, fromManifest := form.request.EncodeWords(words(text), "anna")

				assert.Contains(t, "the client's error", fmt.Sprint(fromClient), "write a value as JSON")
				assert.Contains(t, "the manifest's error", fmt.Sprint(fromManifest), "write a value as JSON")
				assert.Same(t, "the error quotes the reply", strings.Contains(fmt.Sprint(fromClient), text), false)
			})
		})
	}
}

func TestAnExplicitValueForAnUntypedQuestionIsSent(t *testing.T) {
	tests := map[string]struct {
		// inManifest and explicit are two ways to give the value want.
		inManifest    string
		explicit      string
		want          string
		wantRejection bool
	}{
		"approve stays a word":          {inManifest: "approve", explicit: "approve", want: `"approve"`},
		"a text is a string":            {inManifest: `"Lisbon"`, explicit: "Lisbon", want: `"Lisbon"`},
		"JSON keeps its type":           {inManifest: "42", explicit: "42", want: "42"},
		"the string no is no rejection": {inManifest: `"no"`, explicit: `"no"`, want: `"no"`},
		"false is a rejection":          {inManifest: "false", explicit: "False", want: "false", wantRejection: true},
		"the string reject is one too":  {inManifest: `"reject"`, explicit: "reject", want: `"reject"`, wantRejection: true},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachUntypedForm(t, func(t *testing.T, form untypedForm) {
				fromClient, err := form.request.Encode(forms.Answer{Text: tc.explicit, Explicit: true})
				assert.Same(t, "error", err, nil)

				for _, reply := range []v1alpha1.MessageTemplate{fromClient, words(tc.inManifest)} {
					value, rejects := form.send(t, reply)

					assert.Equal(t, "value", value, tc.want)
					assert.Same(t, "rejection", rejects, tc.wantRejection)
				}
			})
		})
	}
}

func TestABareNoIsRefusedAsTheValueOfAnUntypedQuestion(t *testing.T) {
	forEachUntypedForm(t, func(t *testing.T, form untypedForm) {
		for _, word := range []string{"no", "No!", " n"} {
			_, err := form.request.Encode(forms.Answer{Text: word, Explicit: true})

			if err == nil || !strings.Contains(err.Error(), "reject the question") {
				t.Errorf("the value %q has the error %v; want one that offers a rejection", word, err)
			}
		}
	})
}

func TestAnEmptyQuestionIsUntyped(t *testing.T) {
	secret := &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "bank", Key: "token"}}
	fromSecret := v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{ValueFrom: secret}}}

	tests := map[string]struct {
		reply   v1alpha1.MessageTemplate
		want    v1alpha1.MessageTemplate
		wantErr string
	}{
		"a JSON string is sent as text":     {reply: words(`"Leeds"`), want: words("Leeds")},
		"a Secret is sent":                  {reply: fromSecret, want: fromSecret},
		"other words are refused":           {reply: words("Leeds"), wantErr: "write a value as JSON"},
		"text from a ConfigMap is refused":  {reply: wordsFromConfigMap(), wantErr: "write a value as JSON"},
		"false isn't sent as a truthy text": {reply: words("false"), wantErr: "only a string"},
	}

	request := frameworks.ReadQuestion(&v1alpha1.Question{}, v1alpha1.TaskStateInputRequired, nil)
	assert.Same(t, "CancelsTask", request.CancelsTask(words("reject")), true)

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			sent, err := request.EncodeWords(tc.reply, "anna")

			if tc.wantErr != "" {
				assert.Contains(t, "error", fmt.Sprint(err), tc.wantErr)
				return
			}
			assert.Same(t, "error", err, nil)
			assert.Equal(t, "message", sent, tc.want)
		})
	}
}

func TestAnEmptyRequestForCredentialsTakesAnyText(t *testing.T) {
	request := frameworks.ReadQuestion(&v1alpha1.Question{}, v1alpha1.TaskStateAuthRequired, nil)

	sent, err := request.EncodeWords(words("I have signed in"), "anna")

	assert.Same(t, "error", err, nil)
	assert.Equal(t, "message", sent, words("I have signed in"))
}

// A reply that was in doubt during an upgrade can be replayed only with the same body.
func TestStoredWordsForAnUntypedQuestion(t *testing.T) {
	tests := map[string]struct {
		inFormat3 string
		approval  string
	}{
		"langgraph-0.16-untyped": {
			inFormat3: `{"parts":[{"text":"Lisbon"}]}`,
			approval:  "641e45a7c59da74e",
		},
		"adk-2.17-untyped-input": {
			inFormat3: `{"parts":[{"data":{"id":"54a9d207-ec55-4990-b0e5-bde7921961bf","name":"adk_request_input",` +
				`"response":{"result":"Lisbon"}},"metadata":{"adk_type":"function_response"}}]}`,
			approval: "8738d57ad6fef903",
		},
	}

	for recording, tc := range tests {
		t.Run(recording, func(t *testing.T) {
			request := storedRequest(t, readTask(t, askAsRecorded(t, recording)))

			earlier, _ := json.Marshal(request.EncodeWordsAsInFormat3(words("Lisbon")))

			assert.Stored(t, "the words in format 3", string(earlier), tc.inFormat3)
			assert.Stored(t, "the hash of an approval", hashReply(t, request, "approve"), tc.approval)
		})
	}
}
