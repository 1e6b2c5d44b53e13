// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// failedRead has the messages that report a read-only call, and its failure.
var failedRead = []json.RawMessage{
	json.RawMessage(`{"messageId":"read","role":"ROLE_AGENT","parts":[` +
		`{"metadata":{"type":"tool_call","readOnly":true},"data":{"id":"call-0","name":"look"}}]}`),
	json.RawMessage(`{"messageId":"outage","role":"ROLE_AGENT","parts":[` +
		`{"metadata":{"type":"tool_result"},"data":{"id":"call-0","name":"look","response":{"error":"503"}}}]}`),
}

var flakyReport = script{Name: "pay", Work: time.Minute, FailedReads: 1}

// readScenarios run a job whose first task completes after its only call, a read, has failed.
var readScenarios = map[string]func(*world){
	"failed read of a safeToRepeat job is retried": func(w *world) {
		a := w.setUp(ordinary)

		a.submitExpecting(flakyReport, safeToRepeat)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("pay", completed, completed)
	},
	"failed read of another job is retried by a user, without force": func(w *world) {
		a := w.setUp(ordinary)
		a.submitExpecting(flakyReport)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.run("kubectl delegation retry -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed, completed)
	},
	"failed read isn't retried by a rebuilt cluster": func(w *world) {
		a := w.setUp(deduplicatingOnly)
		a.submitExpecting(flakyReport)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		time.Sleep(time.Minute)

		w.crashAnd(func(w *world) {
			w.loseDelegations()
			a.submitExpecting(flakyReport, safeToRepeat)
		})

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)
		w.expectMessage(books, "pay", "judged anew")
		a.expectTasks("pay", completed)
	},
}

// repeatsNoWork reports whether the completed task of a job has only failed to read, so that a user may retry it. If
// nobody was asked, spec.retry may do so for a job that may run twice, and also if its payment was declined.
func (h *history) repeatsNoWork(d *v1alpha1.Delegation) bool {
	t := h.findTask(d.Status.TaskID)
	if t == nil || t.isRejected() {
		return false
	}
	if d.Status.Phase.Finished() {
		return t.failsToRead
	}

	hasFailedCall := t.failsToRead || (t.pretends && t.hasToolError())
	return hasFailedCall && mayRunTwice(d) && len(t.replies) == 0
}
