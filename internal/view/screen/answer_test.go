// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestReplyToAFormIsQuotedAsItsValues(t *testing.T) {
	for preview, want := range map[string]string{
		`{"amount":5,"payee":"A \u0026 B"}`:                             `“amount: 5, payee: "A & B"”`,
		`{"payee":"A\u202eB"}`:                                          `“payee: "A\u202eB"”`,
		`{"resume":{"` + strings.Repeat("6fd3", 8) + `":true}}`:         "“true”",
		`{"resume":true,"goto":"pay"}`:                                  `“resume: true, goto: "pay"”`,
		`{"id":"1","name":"adk_request_input","response":{"rate":2}}`:   "“rate: 2”",
		`{"id":"1","name":"adk_request_input","response":{"result":2}}`: "“2”",
	} {
		assert.Equal(t, preview, QuoteReply(&v1alpha1.Reply{Preview: preview}), want)
	}
}

func TestGroundsCountTheToolsThatDoNotFit(t *testing.T) {
	tools := slices.Repeat([]Fact{{strings.Repeat("t", 150), "1 succeeded, 0 failed"}}, 10)

	assert.Contains(t, "the tools", joinTools(tools), "failed), and 7 more")
}
