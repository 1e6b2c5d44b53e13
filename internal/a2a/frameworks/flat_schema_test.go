// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFlatSchemaForm(t *testing.T) {
	const schema = `{"type":"object","$defs":{"Currency":{"enum":["CHF","EUR"]}},"properties":{
		"currency":{"anyOf":[{"$ref":"#/$defs/Currency"},{"type":"null"}]},
		"final":{"type":"boolean"},
		"rate":{"type":"number"}}}`

	runReplyCases(t, map[string]replyCase{
		"values get the types of the schema, and are sent as text too": {
			question:    askWith(`{"text":"Which rate?"}`, `{"data":`+schema+`}`),
			wantPreview: "Which rate?",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"CHF"}, "final": {"false"}, "rate": {"1.07"}}},
			wantParts: `{"text":"{\"currency\":\"CHF\",\"final\":false,\"rate\":1.07}"},
				{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		"the schema may be next to a message": {
			question:    askWith(`{"data":{"message":"Which rate?","limit":5,"requestedSchema":` + schema + `}}`),
			wantPreview: "Which rate?\nlimit: 5",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"CHF"}, "final": {"false"}, "rate": {"1.07"}}},
			wantParts: `{"text":"{\"currency\":\"CHF\",\"final\":false,\"rate\":1.07}"},
				{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		"a value must be a choice of the referenced definition": {
			question:    askWith(`{"data":` + schema + `}`),
			wantPreview: "currency\nfinal\nrate",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"USD"}}},
			wantErr:     "use one of CHF, EUR",
		},
		"an approval is sent as text too": {
			question:    askWith(`{"text":"Pay?"}`, `{"data":`+approvalSchema+`}`),
			wantPreview: "Pay?",
			answer:      approve,
			wantParts:   `{"text":"{\"approved\":true}"},{"data":{"approved":true}}`,
		},
		"the text of a rejection doesn't have the word approve": {
			question:    askWith(`{"text":"Pay?"}`, `{"data":`+approvalSchema+`}`),
			wantPreview: "Pay?",
			answer:      reject,
			wantParts:   `{"text":"reject"},{"text":"Too late"},{"data":{"approved":false,"reason":"Too late"}}`,
		},
		"text is a valid reply too": {
			question:    askWith(`{"text":"Which rate?"}`, `{"data":`+schema+`}`),
			wantPreview: "Which rate?",
			answer:      forms.Answer{Text: "Skip it"},
			wantParts:   `{"text":"Skip it"}`,
		},
	})
}

func TestOnlyARejectionOfAFlatSchemaIsReadAsOne(t *testing.T) {
	tests := map[string]struct {
		schema string
		answer forms.Answer
		want   bool
	}{
		"a rejection is one": {schema: approvalSchema, answer: reject, want: true},
		"an approval isn't":  {schema: approvalSchema, answer: approve},
		"a field whose value is reject isn't": {
			schema: `{"type":"object","properties":{"label":{"type":"string"}}}`,
			answer: forms.Answer{Values: map[string][]string{"label": {"reject"}}},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			request := storedRequest(t, readTask(t, askWith(`{"data":`+tc.schema+`}`)))

			reply, err := request.Encode(tc.answer)

			assert.Same(t, "error", err, nil)
			assert.Equal(t, "IsRejection", frameworks.IsRejection(reply), tc.want)
		})
	}
}
