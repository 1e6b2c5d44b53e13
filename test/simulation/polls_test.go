// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// pollScenarios follow running tasks at an agent that neither streams nor pushes.
//
// Time is virtual. By default, a running task is polled at least every five seconds. After an error response the intervals
// may grow to a minute, for ten minutes.
var pollScenarios = map[string]func(*world){
	"the results of tasks of two to three minutes show within seconds": func(w *world) {
		a := w.setUp(traits{})

		// The tasks end at all points of a poll interval, so the median depends little on the seed.
		const tasks = 40
		for i := range tasks {
			a.submit(books, script{Name: fmt.Sprint("pay-", i), Work: 2*time.Minute + time.Duration(i)*1500*time.Millisecond})
		}
		time.Sleep(5 * time.Minute) // all tasks end

		delays := w.readHistory().resultDelays()
		if len(delays) != tasks {
			w.expect(false, "%d results have shown, want %d", len(delays), tasks)
			return
		}
		w.expect(delays[tasks/2] <= 4*time.Second, "the results are late by %s, want a median of at most 4s", delays)
		w.expect(delays[tasks-1] <= 6*time.Second, "the results are late by %s, want at most 6s", delays)
	},
	"a question and a short task's result show within seconds": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: 2 * time.Second, Questions: 1})
		w.expectWithinSeconds("pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")

		w.expectWithinSeconds("pay", v1alpha1.ReasonCompleted)
	},
	"a question shows within seconds after a 429 has ended the eager polls": func(w *world) {
		a := w.setUp(traits{isLocal: true})
		a.refuseMessages(http.StatusTooManyRequests, time.Second)

		a.submit(books, script{Name: "pay", Work: 2 * time.Second, Questions: 1})

		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		w.expectWithinSeconds("pay", v1alpha1.ReasonInputRequired)
	},
	"polls back off at a rate limit that isn't declared, and leave room for a message": func(w *world) {
		a := w.setUp(traits{rateLimit: rateLimit{perMinute: 60}})
		a.submitBatch(books, 12, script{Name: "pay", Work: 9 * time.Minute})
		time.Sleep(4 * time.Minute) // the polls reach the limit, and back off

		_, before := a.listRequests()
		a.submit(books, script{Name: "late", Work: time.Minute})
		time.Sleep(4 * time.Minute) // the batch is still working, and the backoff still lasts

		_, after := a.listRequests()
		w.expect(len(before) > 0, "the polls have never reached the rate limit")
		w.expect(len(after) == len(before), "%d more requests were refused, want none", len(after)-len(before))
	},
}

// resultDelays returns how long after the end of its task each job was Completed, in ascending order.
func (h *history) resultDelays() (delays []time.Duration) {
	for _, t := range h.tasks {
		shown := h.senderOf(t).findFirst(inPhase(v1alpha1.PhaseCompleted))
		if shown != nil {
			delays = append(delays, shown.at.Sub(t.stepAt(shown.at).at))
		}
	}

	slices.Sort(delays)
	return delays
}
