// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAnApprovalWithATextIsRefused(t *testing.T) {
	tests := map[string]forms.Answer{
		"a comment":                          {Decision: forms.Approve, Text: "only half"},
		"a further part":                     {Decision: forms.Approve, Message: words("only half")},
		"a file":                             {Decision: forms.Approve, Message: wordsFromConfigMap()},
		"the typed word with a further line": {Text: "Approve\nonly half"},
		"the typed word with a further part": {Text: "approve", Message: words("only half")},
	}

	for name, answer := range tests {
		t.Run(name+" at a form", func(t *testing.T) {
			_, err := storedRequest(t, readTask(t, askWithADK())).Encode(answer)

			assert.Contains(t, "error", fmt.Sprint(err), "an approval takes no text")
		})
		t.Run(name+" at a plain question", func(t *testing.T) {
			_, err := new(forms.Request).Encode(answer)

			assert.Contains(t, "error", fmt.Sprint(err), "an approval takes no text")
		})
	}
}

func TestAQuestionWithOnlyDataTakesNoDecision(t *testing.T) {
	const (
		data    = `{"data":{"pending":"refund"}}`
		thought = `{"text":"Hmm","metadata":{"adk_thought":true}}`
		refusal = "reply with the data that it expects, or have the agent add a text"
	)
	tests := map[string]struct {
		question string
		answer   forms.Answer
		// wantErr is empty if the answer is sent.
		wantErr string
	}{
		"approve is refused": {
			question: askWith(data),
			answer:   approve,
			wantErr:  refusal,
		},
		"reject is refused, also with a reason": {
			question: askWith(data),
			answer:   reject,
			wantErr:  refusal,
		},
		"a thought or a blank text explains nothing": {
			question: askWith(thought, `{"text":" "}`, data),
			answer:   approve,
			wantErr:  refusal,
		},
		"the data may be in an artifact": {
			question: askWithArtifact("pending", data),
			answer:   approve,
			wantErr:  refusal,
		},
		"other words are sent": {
			question: askWith(data),
			answer:   forms.Answer{Text: "Leeds"},
		},
		"a text beside the data allows a decision": {
			question: askWith(data, `{"text":"Refund it?"}`),
			answer:   approve,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := readTask(t, tc.question)
			question := &v1alpha1.Question{Preview: task.Message, DataOnly: task.AsksWithDataOnly()}
			request := frameworks.ReadQuestion(question, task.State, nil)

			_, err := request.Encode(tc.answer)

			if tc.wantErr == "" {
				assert.Same(t, "error", err, nil)
				return
			}
			assert.Contains(t, "error", fmt.Sprint(err), tc.wantErr)
		})
	}
}
