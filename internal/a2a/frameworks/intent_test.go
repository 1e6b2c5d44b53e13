// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheIntentOfWords(t *testing.T) {
	tests := map[string]struct {
		wantRejection bool
		wantConsent   bool
	}{
		"Reject\nToo late":           {wantRejection: true},
		"reject, too much":           {wantRejection: true},
		"\ufeffreject":               {wantRejection: true},
		"Rejected.":                  {wantRejection: true},
		`"reject"`:                   {wantRejection: true},
		"Reject the second row only": {},
		`{"reject": false}`:          {},
		"no":                         {},
		"Lisbon":                     {},
		"yes, but only half":         {},
		"ok?":                        {},
		"Approve":                    {wantConsent: true},
		"Yes!":                       {wantConsent: true},
	}

	for text, tc := range tests {
		t.Run(text, func(t *testing.T) {
			assert.Same(t, "IsRejection", frameworks.IsRejection(words(text)), tc.wantRejection)
			assert.Same(t, "IsConsent", frameworks.ReadMessage(words(text)).Consents(), tc.wantConsent)
		})
	}
}

func TestOneRefusalAmongSeveralInterruptsRejects(t *testing.T) {
	data := `{"resume":{"54a0f106134c32cbb504b4c008ee33af":false,"9328e9d71d3c8812ec932e88e0df9eb9":true}}`

	assert.Same(t, "Rejects", readData(data).Rejects(), true)
	assert.Same(t, "Consents", readData(data).Consents(), false)
}

// The interrupts in LangGraph's docs and the long-running tools in ADK's are answered with objects like these.
func TestAnObjectWithADecision(t *testing.T) {
	tests := map[string]struct {
		wantRejection bool
		wantConsent   bool
	}{
		`{"resume":{"action":"reject"}}`:                      {wantRejection: true},
		`{"resume":{"action":"approve","subject":"Hello"}}`:   {wantConsent: true},
		`{"resume":{"action":"cancel"}}`:                      {wantRejection: true},
		`{"resume":{"action":"accept"}}`:                      {wantConsent: true},
		`{"resume":{"city":"reject"}}`:                        {},
		`{"response":{"status":"Denied"}}`:                    {wantRejection: true},
		`{"response":{"result":"{\"status\":\"rejected\"}"}}`: {wantRejection: true},
		`{"response":{"result":{"approved":false}}}`:          {wantRejection: true},
		`{"response":{"result":{"days":3}}}`:                  {},
	}

	for data, tc := range tests {
		t.Run(data, func(t *testing.T) {
			assert.Same(t, "Rejects", readData(data).Rejects(), tc.wantRejection)
			assert.Same(t, "Consents", readData(data).Consents(), tc.wantConsent)
		})
	}
}

func readData(data string) frameworks.Reply {
	return frameworks.ReadReply(nil, forms.Part{Data: gjson.Parse(data)})
}
