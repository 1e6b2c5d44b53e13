// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestLangChainsApprovalsForEachCall(t *testing.T) {
	const note = "\nTool execution requires approval\n\nTool: pay\nArgs: "

	runReplyCases(t, map[string]replyCase{
		"an approval is a single decision": {
			question:    askAsRecorded(t, "langgraph-0.16-per-call"),
			wantPreview: `Approve pay {"invoice":"1"}?` + note + "{'invoice': '1'}",
			answer:      approve,
			wantParts:   `{"data":{"resume":{"5baf79e65bf049d3be8428c94b19c50e":{"type":"approve"}}}}`,
		},
		"a rejection reaches each of several calls, with its reason": {
			question:    askAsRecorded(t, "langgraph-0.16-per-call-twice"),
			wantPreview: `Approve 2 calls: pay {"invoice":"a"}, pay {"invoice":"b"}?` + note + "{'invoice': 'a'}" + note + "{'invoice': 'b'}",
			answer:      reject,
			wantParts: `{"data":{"resume":{
				"bfd0f9b9351cbeb13300f874d75aa2af":{"type":"reject","message":"Too late"},
				"2b9839ec09631fa2466ff3c9540f2078":{"type":"reject","message":"Too late"}}}}`,
		},
	})
}

func TestTheIntentOfADecisionAboutOneCall(t *testing.T) {
	const resumes = `{"resume":{"5baf79e65bf049d3be8428c94b19c50e":`

	tests := map[string]struct {
		data          string
		wantRejection bool
		wantConsent   bool
	}{
		"approve consents":                    {data: resumes + `{"type":"approve"}}}`, wantConsent: true},
		"reject rejects":                      {data: resumes + `{"type":"reject"}}}`, wantRejection: true},
		"an edit does neither":                {data: resumes + `{"type":"edit"}}}`},
		"another type doesn't void an answer": {data: resumes + `{"type":"refund","approved":true}}}`, wantConsent: true},
		"the type of other data is no answer": {data: `{"type":"reject"}`},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			data := tc.data

			assert.Same(t, "Rejects", readData(data).Rejects(), tc.wantRejection)
			assert.Same(t, "Consents", readData(data).Consents(), tc.wantConsent)
		})
	}
}

func TestAnInterruptThatWantsAnObjectGetsNoBoolean(t *testing.T) {
	const definitions = `"$defs":{"Card":{"type":"object"},"Bank":{"type":"object"}}`

	schemas := map[string]string{
		"a union of models":      `"oneOf":[{"$ref":"#/$defs/Card"},{"$ref":"#/$defs/Bank"}]`,
		"an optional model":      `"anyOf":[{"$ref":"#/$defs/Card"},{"type":"null"}]`,
		"an optional union":      `"anyOf":[{"oneOf":[{"$ref":"#/$defs/Card"},{"$ref":"#/$defs/Bank"}]},{"type":"null"}]`,
		"a recursive model":      `"$ref":"#/$defs/Card"`,
		"a union of inline ones": `"oneOf":[{"type":"object"},{"type":"object"}]`,
	}

	for name, schema := range schemas {
		question := askWithArtifact("Interrupt", `{"data":{"id":"i-1","value":"Pay how?","response_schema":{`+definitions+`,`+schema+`}}}`)

		runReplyCases(t, map[string]replyCase{
			name + " takes no approval": {
				question:    question,
				wantPreview: "Pay how?",
				answer:      approve,
				wantErr:     "doesn't ask for approval",
			},
			name + " doesn't take true": {
				question:    question,
				wantPreview: "Pay how?",
				answer:      forms.Answer{Text: "true", Explicit: true},
				wantErr:     "isn't of type object",
			},
			name + " takes an object": {
				question:    question,
				wantPreview: "Pay how?",
				answer:      forms.Answer{Text: `{"iban":"DE1"}`},
				wantParts:   `{"data":{"resume":{"iban":"DE1"}}}`,
			},
		})
	}
}
