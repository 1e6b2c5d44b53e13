// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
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
			assert.Same(t, "IsRejection", forms.IsRejection(words(text)), tc.wantRejection)
			assert.Same(t, "IsConsent", forms.IsConsent(words(text)), tc.wantConsent)
		})
	}
}

func TestOneRefusalAmongSeveralInterruptsRejects(t *testing.T) {
	data := [][]byte{[]byte(`{"resume":{"54a0f106134c32cbb504b4c008ee33af":false,"9328e9d71d3c8812ec932e88e0df9eb9":true}}`)}

	assert.Same(t, "Rejects", forms.Rejects(nil, data), true)
	assert.Same(t, "Consents", forms.Consents(nil, data), false)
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
			assert.Same(t, "Rejects", forms.Rejects(nil, [][]byte{[]byte(data)}), tc.wantRejection)
			assert.Same(t, "Consents", forms.Consents(nil, [][]byte{[]byte(data)}), tc.wantConsent)
		})
	}
}
