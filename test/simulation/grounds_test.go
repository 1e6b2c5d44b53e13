// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// diagnosis is what the model says before it asks. It is in no other message.
const diagnosis = "The invoice is overdue since March."

var (
	explainedPayment = script{Name: "pay", Work: time.Minute, Evidence: nameEvidence, Questions: 1, Explains: true}

	readOnce = v1alpha1.ToolStatus{Name: "read_invoice", Succeeded: 1}
)

// groundsScenarios have a task that reads an invoice, gives its diagnosis, and asks whether to pay.
//
// Time is virtual.
func groundsScenarios() map[string]func(*world) {
	scenarios := map[string]func(*world){
		"grounds survive a crash, and return after a rebuild": func(w *world) {
			w.askWithGrounds(traits{})

			for _, disaster := range []func(*world){keepCluster, restoreWithoutStatus, rebuildFromGit} {
				w.crashAnd(disaster)
				w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
				time.Sleep(time.Minute)
				w.expectGrounds()
			}
		},
		"grounds don't make a rejected call look as if it had run": func(w *world) {
			w.askWithGrounds(traits{asksWithForm: true})

			w.answerForm("rejection", "reject")

			w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
			open := w.findInCluster(`"inDoubt":1`)
			w.expect(len(open) == 0, "the versions %q list a call without a result; want none", open)
			w.expectTools("pay", inventedOnce)
		},
		"grounds expire from a job that has ended at its question": func(w *world) {
			a := w.askWithGrounds(traits{}, withResultsTimeToLive(3600))

			a.forgetTasks()
			w.mustAwait(books, "pay", v1alpha1.ReasonTaskNotFound)
			w.expectGrounds()
			time.Sleep(61 * time.Minute)

			words := w.get(books, "pay").Status.StateMessage
			w.expect(words == "", "pay still has the words %q; want none after the TTL", words)
			w.expectWordsInNoEvent()
		},
	}

	agents := map[string]traits{
		"a poll":                                {},
		"a blocking response":                   {holdsResponse: true},
		"a blocking response without a history": {holdsResponse: true, respondsWithoutHistory: true},
	}
	for way, kind := range agents {
		scenarios["grounds cost no write after "+way] = func(w *world) {
			w.askWithGrounds(kind)

			w.expectGrounds()
			w.expectNoWriteDuring(30*time.Minute, "pay")
			writes := len(w.findInCluster(`"phase":"InputRequired"`))
			w.expect(writes == 1, "pay has %d versions with its question; want 1", writes)

			w.answerQuestionOf("pay")
			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
			w.expectTools("pay", paidOnce, inventedOnce)
			w.expectWordsInNoEvent()
		}
	}

	for _, store := range []v1alpha1.OutputStore{v1alpha1.OutputNone, v1alpha1.OutputBucket} {
		scenarios[fmt.Sprintf("grounds are in no object, Event or log line with the store %s", store)] = func(w *world) {
			log := recordLog(w.t)

			w.askWithGrounds(traits{}, func(s *v1alpha1.DelegationSpec) { s.Output.Store = store })
			time.Sleep(10 * time.Minute)
			w.expectTools("pay", readOnce)
			w.answerForm("approval", replyTo(w.get(books, "pay").Status.Question))
			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

			leaks := slices.Concat(w.findInCluster(diagnosis), w.findEvents(diagnosis), log.find(diagnosis))
			w.expect(len(leaks) == 0, "the words are in %q; want them nowhere", leaks)
		}
	}
	return scenarios
}

func (w *world) askWithGrounds(kind traits, options ...option) *agent {
	a := w.setUp(kind)
	a.submitExpecting(explainedPayment, options...)

	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	return a
}

func (w *world) expectGrounds() {
	words := w.get(books, "pay").Status.StateMessage
	w.expect(words == diagnosis, "pay has the words %q; want %q", words, diagnosis)
	w.expectTools("pay", readOnce)
}

// expectWordsInNoEvent checks the one place from which a job's TTL can't remove them.
func (w *world) expectWordsInNoEvent() {
	events := w.findEvents(diagnosis)
	w.expect(len(events) == 0, "the words are in the Events %q; want them in none", events)
}

// grounds returns the messages before a question. The last one is the call that waits for it.
func (t *task) grounds() []json.RawMessage {
	return []json.RawMessage{
		t.toolMessage("function_call", map[string]any{"id": "call-0", "name": readOnce.Name}),
		t.toolMessage("function_response", map[string]any{"id": "call-0", "name": readOnce.Name, "response": map[string]any{}}),
		mustGet(json.Marshal(map[string]any{"messageId": "diagnosis", "role": "ROLE_AGENT", "parts": textParts(diagnosis)})),
		t.toolCall(),
	}
}
