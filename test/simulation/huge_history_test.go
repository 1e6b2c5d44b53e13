// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// hugeHistoryScenarios complete a task that can only be read without its history.
var hugeHistoryScenarios = map[string]func(*world){
	"huge history doesn't hide a declined payment": func(w *world) {
		a := payingAt(traits{hasHugeHistory: true})(w, declinedPayment)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)
		time.Sleep(2 * time.Minute) // longer than the backoff of spec.retry

		w.expectMessage(books, "pay", "its history is too large")
		a.expectTasks("pay", completed)
	},
	"job that expects a text completes despite a huge history, and says so": func(w *world) {
		payingAt(traits{hasHugeHistory: true})(w, script{Name: "pay", Work: time.Minute, Evidence: textEvidence})

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)

		w.expectReason("pay", v1alpha1.ReasonCompleted)
		w.expectMessage(books, "pay", "its calls weren't checked")
	},
}

// encodeWithHugeHistory returns the task with its last message if a poll asks for only one, and otherwise with a history
// of more than a million JSON values.
func (t *task) encodeWithHugeHistory(poll call) map[string]any {
	encoded := t.encode()
	history := t.historyIn(completed)

	if poll.params.Get("historyLength").Int() == 1 {
		encoded["history"] = history[len(history)-1:]
	} else {
		encoded["history"] = json.RawMessage("[" + strings.Repeat("0,", 1_000_000) + "0]")
	}
	return encoded
}
