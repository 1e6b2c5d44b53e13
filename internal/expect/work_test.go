// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestWhatAReadReturnsIsData(t *testing.T) {
	tests := map[string]struct{ failsRead, failsOtherCall bool }{
		`{"status":"Running"}`: {},
		`{"status":200}`:       {},
		`{"status":1000}`:      {},

		`{"status":"Failed"}`:                       {failsOtherCall: true},
		`{"status":"Error"}`:                        {failsOtherCall: true},
		`{"status":402.0}`:                          {failsOtherCall: true},
		`{"ok":false}`:                              {failsOtherCall: true},
		`{"state":"done","error":"2 tests failed"}`: {failsOtherCall: true},

		`{"status":"error"}`:                 {failsRead: true, failsOtherCall: true},
		`{"error":"timeout"}`:                {failsRead: true, failsOtherCall: true},
		`{"status":503,"error":"no server"}`: {failsRead: true, failsOtherCall: true},
		`"Error: no such pod"`:               {failsRead: true, failsOtherCall: true},
		`{"isError":true,"content":[]}`:      {failsRead: true, failsOtherCall: true},
	}

	for result, tc := range tests {
		t.Run(result, func(t *testing.T) {
			read := readResponse(history(jobMessage, reads("1", result)))
			other := readResponse(history(jobMessage, call("1", "look", result)))

			assert.Same(t, "whether the read fails", !read.HasSuccessfulCall(), tc.failsRead)
			assert.Same(t, "whether another call fails", !other.HasSuccessfulCall(), tc.failsOtherCall)
			assert.Same(t, "whether the mark is a remedy", other.EndsWithFailureByData(), tc.failsOtherCall && !tc.failsRead)
		})
	}
}

func TestWhatATaskHasDone(t *testing.T) {
	tests := map[string]struct {
		task                       string
		onlyReads, failsBeforeWork bool
	}{
		"a read is no work": {task: history(jobMessage, reads("1", success)), onlyReads: true},
		"a failed read precedes the work": {
			task: history(jobMessage, reads("1", failure)), onlyReads: true, failsBeforeWork: true,
		},
		"so does a failed payment between reads": {
			task:            history(jobMessage, reads("1", success), call("2", "pay", failure), reads("3", success)),
			failsBeforeWork: true,
		},
		"a failure after a payment doesn't": {task: history(jobMessage, call("1", "pay", success), call("2", "mail", failure))},
		"nor does one after a reply":        {task: history(jobMessage, userReplies("no"), call("1", "pay", failure))},
		"nor does one in a cut history":     {task: history(call("1", "pay", failure))},
		"a result without its call isn't a read": {
			task: history(jobMessage, reads("1", success), reportsCall("2", "look", success)),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			response := readResponse(tc.task)

			assert.Same(t, "OnlyReads", response.OnlyReads(), tc.onlyReads)
			assert.Same(t, "FailsBeforeWork", response.FailsBeforeWork(), tc.failsBeforeWork)
		})
	}
}

func TestAFailedCallVoidsWeakEvidence(t *testing.T) {
	oneOfTwoPayments := history(jobMessage, startsCall("1", "pay"), startsCall("2", "pay"),
		reportsCall("1", "pay", failure), reportsCall("2", "pay", `{"state":"paid"}`))

	runCheckCases(t, map[string]checkCase{
		"a failure in the last round voids the tool's name": {
			expect:    `{"tools":[{"name":"pay"}]}`,
			task:      oneOfTwoPayments,
			wantCause: "not all of the last calls of pay have succeeded",
		},
		"it doesn't void a pattern": {
			expect: `{"tools":[{"name":"pay","response":{"state":"paid"}}]}`,
			task:   oneOfTwoPayments,
		},
		"nor the name of a read": {
			expect: `{"tools":[{"name":"look"}]}`,
			task:   history(jobMessage, reads("1", success), reads("2", failure)),
		},
		"a pattern can expect an HTTP error": {
			expect: `{"tools":[{"name":"create","response":{"status":409}}]}`,
			task:   history(jobMessage, call("1", "create", `{"status":409}`)),
		},
		"an approved call that fails voids the model's words": {
			expect:    `{"text":"order 17"}`,
			task:      answers("I couldn't pay order 17.") + "," + history(jobMessage, userReplies("approve"), call("1", "pay", failure)),
			wantCause: "an approved call has failed",
		},
	})
}

// call returns the messages that report a call and its result.
func call(id, tool, response string) string {
	return startsCall(id, tool) + "," + reportsCall(id, tool, response)
}

// reads is like call, for the read-only tool "look".
func reads(id, response string) string {
	const start = `{"role":"agent","parts":[{"metadata":{"type":"tool_call","readOnly":true},"data":{"id":%q,"name":"look"}}]}`
	return fmt.Sprintf(start, id) + "," + reportsCall(id, "look", response)
}
