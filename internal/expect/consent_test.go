// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const (
	payByName = `{"tools":[{"name":"pay"}]}`
	noConsent = "no plain yes"

	// These are messages in a task's history.
	orderToPay = `{"role":"user","messageId":"m-1","parts":[{"text":"Pay order 7"}]}`
	payBegins  = `{"role":"agent","parts":[{"data":{"name":"pay","id":"c-1"},"metadata":{"adk_type":"function_call"}}]}`
	paySignsIn = `{"role":"agent","parts":[{"data":{"name":"adk_request_credential","id":"s-1","args":{"functionCallId":"c-1"}},` +
		`"metadata":{"adk_type":"function_call"}}]}`
	userSignsIn = `{"role":"user","messageId":"r-1","parts":[{"data":{"name":"adk_request_credential","id":"s-1"}}]}`
)

func TestANameIsEvidenceOnlyIfAnOpenCallGotAYes(t *testing.T) {
	runCheckCases(t, map[string]checkCase{
		"a plain no voids the name": {
			expect:    payByName,
			task:      history(orderToPay, payBegins, userReplies("no"), payReturns("Not paid")),
			wantCause: noConsent,
		},
		"a yes with a condition voids the name": {
			expect:    payByName,
			task:      history(orderToPay, payBegins, userReplies("yes, if it is under 100"), payReturns("Not paid")),
			wantCause: noConsent,
		},
		"a plain yes keeps the name": {
			expect: payByName,
			task:   history(orderToPay, payBegins, userReplies("Yes."), payReturns("Paid")),
		},
		"a reply before the call doesn't matter": {
			expect: payByName,
			task:   history(orderToPay, userReplies("no"), payBegins, payReturns("Paid")),
		},
		"a reply after the result doesn't matter": {
			expect: payByName,
			task:   history(orderToPay, payBegins, payReturns("Paid"), userReplies("no")),
		},
		"a text is evidence after any reply": {
			expect: `{"tools":[{"name":"pay","text":"Paid"}]}`,
			task:   history(orderToPay, payBegins, userReplies("Lisbon"), payReturns("Paid")),
		},
	})
}

func TestTheStatusTellsWhatTheHistoryHidesAboutAReply(t *testing.T) {
	const langGraphTask = `{"id":"c:run","contextId":"c","status":{"state":"completed"},"history":[` + orderToPay +
		`,{"role":"agent","parts":[{"data":{"tool_results":[{"name":"pay","toolCallId":"c-1","content":"Done"}]}}]}]}`

	tests := map[string]struct {
		task      string
		reply     v1alpha1.Reply
		wantUnmet bool
	}{
		"LangGraph's server hides a no": {
			task:      langGraphTask,
			reply:     v1alpha1.Reply{LacksConsent: true},
			wantUnmet: true,
		},
		"LangGraph's server hides a yes": {
			task: langGraphTask,
		},
		"a credential looks like any text": {
			task: `{"id":"t","status":{"state":"completed"},` + history(orderToPay, payBegins, userReplies("s3cret"), payReturns("Paid")) + `}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := decode.TaskResult(gjson.Parse(tc.task), "")
			response := expect.NewResponse(&result, "m-1")
			response.Questions = []v1alpha1.Question{{Number: 1, Reply: &tc.reply}}

			failure := expect.Check(parseExpectation(t, payByName), response)

			if tc.wantUnmet {
				assert.Contains(t, "failure", fmt.Sprint(failure), noConsent)
				return
			}
			assert.Same(t, "failure", failure, nil)
		})
	}
}

func TestThePlaceholderOfASignInIsNoResult(t *testing.T) {
	runCheckCases(t, map[string]checkCase{
		"a placeholder in the tool's own words isn't a success": {
			expect:    payByName,
			task:      history(orderToPay, payBegins, paySignsIn, payReturns("One moment"), userSignsIn),
			wantCause: "no call of the tool pay has succeeded",
		},
		"a placeholder that returns after a failed sign-in isn't a success": {
			expect:    payByName,
			task:      history(orderToPay, payBegins, paySignsIn, payReturns("One moment"), userSignsIn, payReturns("One moment")),
			wantCause: "no call of the tool pay has succeeded",
		},
		"the result after the sign-in is a success": {
			expect: payByName,
			task:   history(orderToPay, payBegins, paySignsIn, payReturns("One moment"), userSignsIn, payReturns("Paid")),
		},
		"that result is a success if the history lacks the placeholder": {
			expect: payByName,
			task:   history(orderToPay, payBegins, paySignsIn, userSignsIn, payReturns("Paid")),
		},
	})
}

// ADK's newer executor reports the call, its placeholder and its result in artifacts.
func TestThePlaceholderOfASignInIsFoundAmongTheArtifacts(t *testing.T) {
	recorded, err := os.ReadFile("../a2a/decode/testdata/adk-2.17-after-consent.json")
	if err != nil {
		t.Fatal(err)
	}
	check := func(task string) *expect.Failure {
		result := decode.TaskResult(gjson.Parse(task), "")
		response := expect.NewResponse(&result, gjson.Get(task, "history.0.messageId").Str)
		return expect.Check(parseExpectation(t, `{"tools":[{"name":"ship"}]}`), response)
	}
	withoutResult := strings.Replace(string(recorded), ","+gjson.GetBytes(recorded, "artifacts.2").Raw, "", 1)

	assert.Same(t, "failure with the result", check(string(recorded)), nil)
	assert.Contains(t, "failure without the result", fmt.Sprint(check(withoutResult)), "no call of the tool ship has succeeded")
}

func userReplies(text string) string {
	return fmt.Sprintf(`{"role":"user","messageId":"r-1","parts":[{"text":%q}]}`, text)
}

func payReturns(text string) string {
	return reportsCall("c-1", "pay", fmt.Sprintf(`{"result":%q}`, text))
}
