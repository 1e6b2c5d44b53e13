// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// longHistoryBytes is twice the size from which polls leave the history out.
const longHistoryBytes = 64 << 10

// longHistoryScenarios follow a task whose history is read only when it is needed.
var longHistoryScenarios = map[string]func(*world){
	"the history of a large task isn't downloaded with each poll": func(w *world) {
		a := w.setUp(traits{hasLongHistory: true, isLocal: true})

		a.submitPayment()

		w.expectEnd(books, "pay", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.mu.Lock()
		defer a.mu.Unlock()
		w.expect(a.polledBytes <= 4*longHistoryBytes, "the polls have returned %d bytes; want at most four histories", a.polledBytes)
	},
	"the verdict on a large task rests on its whole history": func(w *world) {
		payingAt(traits{hasLongHistory: true})(w, declinedPayment)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)

		w.expectReason("pay", v1alpha1.ReasonExpectationNotMet)
	},
	"a large task gets the replies to its questions": func(w *world) {
		a := w.setUp(traits{hasLongHistory: true})
		a.submit(books, script{Name: "pay", Work: 20 * time.Second, Questions: 2})

		for range 2 {
			w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
			w.answerQuestionOf("pay")
			w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		}

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
	},
}

// encodeWithLongHistory returns the task with its last message if a poll asks for only one, and otherwise with a history
// whose messages are padded. The caller holds the mutex.
func (t *task) encodeWithLongHistory(poll call) map[string]any {
	encoded := t.encodeForPoll()
	history, _ := encoded["history"].([]json.RawMessage)

	switch {
	case len(history) == 0:
	case poll.params.Get("historyLength").Int() == 1:
		encoded["history"] = history[len(history)-1:]
	default:
		padded := `{"padding":"` + strings.Repeat("a", longHistoryBytes) + `",` + string(history[0][1:])
		encoded["history"] = slices.Concat([]json.RawMessage{json.RawMessage(padded)}, history[1:])
	}

	t.agent.polledBytes += len(mustGet(json.Marshal(encoded)))
	return encoded
}
