// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// eagerScenarios follow a few young tasks, which are polled about twice a second if their agent is local or
// declares its rate limit.
var eagerScenarios = map[string]func(*world){
	"the result of a single task shows within a second": func(w *world) {
		a := w.setUp(traits{isLocal: true})

		const tasks = 9
		for i := range tasks {
			a.submit(books, script{Name: fmt.Sprint("pay-", i), Work: 5*time.Second + time.Duration(i)*130*time.Millisecond})
			time.Sleep(10 * time.Second) // the task ends
		}

		delays := w.readHistory().resultDelays()
		isPrompt := len(delays) == tasks && delays[tasks-1] < time.Second
		w.expect(isPrompt, "the results are late by %s; want %d of less than a second", delays, tasks)
	},
	"a task with a pollInterval isn't polled eagerly": func(w *world) {
		a := w.setUp(traits{isLocal: true, pollInterval: 2 * time.Second})
		a.submit(books, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		requests := a.countRequestsDuring(20 * time.Second)

		w.expect(requests <= 8, "the agent got %d requests; want at most 8", requests)
	},
	"an agent outside the cluster isn't probed for its rate limit": func(w *world) {
		a := w.setUp(traits{rateLimit: rateLimit{perMinute: 60, hides429: true}})

		for i := range 3 {
			a.submit(books, script{Name: fmt.Sprint("pay-", i), Work: time.Minute})
		}

		w.expectEnd(books, "pay-2", 70*time.Second, v1alpha1.PhaseCompleted)
		a.expectNoThrottling()
	},
	"no job is refused at a limit per minute with 429": messagesAfterEagerPolls(rateLimit{perMinute: 60}),
	"no job is refused at a limit per minute with 503": messagesAfterEagerPolls(rateLimit{perMinute: 60, hides429: true}),
	"no job is refused at a sliding window with 503":   messagesAfterEagerPolls(rateLimit{perMinute: 60, slides: true, hides429: true}),
	"no job is refused at a token bucket with 503":     messagesAfterEagerPolls(rateLimit{perMinute: 60, burst: 20, hides429: true}),
	"a job doesn't wait past its notAfter for eager polls to age": func(w *world) {
		a := w.setUp(traits{isLocal: true, rateLimit: rateLimit{perMinute: 60, burst: 20, hides429: true}})
		a.exhaustLimitWithPolls()
		a.setLimit(rateLimit{})

		a.submit(books, script{Name: "bid", Work: time.Second}, notAfter(30*time.Second))

		w.expectEnd(books, "bid", time.Minute, v1alpha1.PhaseCompleted)
	},
}

// messagesAfterEagerPolls creates jobs and a reply right after eager polls have used up a limit.
func messagesAfterEagerPolls(limit rateLimit) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{isLocal: true, rateLimit: limit, lookup: v1alpha1.LookupNone})
		a.awaitQuestion()
		a.exhaustLimitWithPolls()

		a.submitBatch(books, 4, script{Name: "trip", Work: time.Second})
		w.answerQuestionOf("pay")

		w.expectEnd(books, firstReply, 3*time.Minute, v1alpha1.PhaseCompleted)
		w.expectEnd(books, "trip-03", 3*time.Minute, v1alpha1.PhaseCompleted)
		_, refused := a.listRequests()
		w.expect(!slices.ContainsFunc(refused, request.isJob), "the gateway has refused a job; want it to refuse only reads")
	}
}

// exhaustLimitWithPolls starts a task, and waits until the gateway has refused one of its polls.
func (a *agent) exhaustLimitWithPolls() {
	a.submit(books, script{Name: "audit", Work: 4 * time.Minute})

	for range 90 {
		time.Sleep(time.Second)
		if _, refused := a.listRequests(); len(refused) > 0 {
			return
		}
	}
	a.w.expect(false, "the polls have never reached the rate limit")
}
