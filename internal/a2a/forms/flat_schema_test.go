// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestFlatSchemaForm(t *testing.T) {
	const schema = `{"type":"object","$defs":{"Currency":{"enum":["CHF","EUR"]}},"properties":{
		"currency":{"anyOf":[{"$ref":"#/$defs/Currency"},{"type":"null"}]},
		"final":{"type":"boolean"},
		"rate":{"type":"number"}}}`

	runReplyCases(t, map[string]replyCase{
		"values get the types of the schema": {
			question:    askWith(`{"text":"Which rate?"}`, `{"data":`+schema+`}`),
			wantPreview: "Which rate?",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"CHF"}, "final": {"false"}, "rate": {"1.07"}}},
			wantParts:   `{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		"the schema may be next to a message": {
			question:    askWith(`{"data":{"message":"Which rate?","limit":5,"requestedSchema":` + schema + `}}`),
			wantPreview: "Which rate?\nlimit: 5",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"CHF"}, "final": {"false"}, "rate": {"1.07"}}},
			wantParts:   `{"data":{"currency":"CHF","final":false,"rate":1.07}}`,
		},
		"a value must be a choice of the referenced definition": {
			question:    askWith(`{"data":` + schema + `}`),
			wantPreview: "currency\nfinal\nrate",
			answer:      forms.Answer{Values: map[string][]string{"currency": {"USD"}}},
			wantErr:     "use one of CHF, EUR",
		},
		"text is a valid reply too": {
			question:    askWith(`{"text":"Which rate?"}`, `{"data":`+schema+`}`),
			wantPreview: "Which rate?",
			answer:      forms.Answer{Text: "Skip it"},
			wantParts:   `{"text":"Skip it"}`,
		},
	})
}
