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

const (
	// inputTimeout is that of the job that awaitTimedQuestion creates.
	inputTimeout = 10 * time.Minute
	// firstReply is the plugin's name for the first reply to that job.
	firstReply = "pay-reply-1"
)

// inputTimeoutScenarios let a question get its reply late, or never.
//
// Time is virtual.
var inputTimeoutScenarios = map[string]func(*world){
	"input timeout cancels the task and fails the job": func(w *world) {
		a := w.setUp(traits{})
		deadline := a.awaitTimedQuestion()
		w.restartManager()

		time.Sleep(time.Until(deadline) - time.Second)
		a.expectTasks("pay", v1alpha1.TaskStateInputRequired)

		w.expectWithinSeconds("pay", v1alpha1.ReasonDeadlineExceeded)
		w.expectMessage(books, "pay", "inputTimeout")
		a.expectTasks("pay", v1alpha1.TaskStateCanceled)
	},
	"input timeout applies to each wait, and not to the work": func(w *world) {
		w.setUp(traits{}).submit(books, script{Name: "pay", Work: 5 * time.Minute, Questions: 2}, withInputTimeout(time.Minute))

		for range 2 {
			w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
			time.Sleep(50 * time.Second) // each wait is within the timeout, but their sum isn't
			w.answerQuestionOf("pay")
			w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		}

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"input timeout rejects a reply that no manager saw in time": func(w *world) {
		manager := w.startManager()
		a := w.startSharedAgent(traits{cantCancel: true})
		deadline := a.awaitTimedQuestion()

		manager.crash()
		w.disturbFor(inputTimeout)
		w.answerQuestionOf("pay")
		time.Sleep(time.Until(deadline))
		w.startManager()

		w.expectWithinSeconds(firstReply, v1alpha1.ReasonQuestionClosed)
		w.mustAwait(books, "pay", v1alpha1.ReasonDeadlineExceeded)
		a.expectArrivals(1) // only the job
	},
	"input timeout ends a claiming reply that is backing off": func(w *world) {
		a := w.setUp(traits{})
		deadline := a.awaitTimedQuestion()
		time.Sleep(time.Until(deadline) - time.Minute)
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)

		w.answerQuestionOf("pay")
		time.Sleep(time.Until(deadline))

		w.expectWithinSeconds(firstReply, v1alpha1.ReasonQuestionClosed)
		w.expectWithinSeconds("pay", v1alpha1.ReasonDeadlineExceeded)
	},
	"input timeout lets a reply in doubt be replayed": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		deadline := a.awaitTimedQuestion()
		time.Sleep(time.Until(deadline) - 10*time.Second)
		a.refuseMessages(http.StatusServiceUnavailable, 2*time.Minute)

		w.answerQuestionOf("pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"input timeout ends a job whose reply is Unknown, and nothing is resent": func(w *world) {
		a := w.setUp(traits{cantCancel: true})
		deadline := a.awaitTimedQuestion()
		time.Sleep(time.Until(deadline) - 5*time.Second)
		a.refuseMessages(http.StatusServiceUnavailable, 5*time.Second)
		w.answerQuestionOf("pay")
		w.mustAwait(books, firstReply, v1alpha1.ReasonOutcomeUnknown)
		time.Sleep(time.Until(deadline))

		w.run("kubectl delegation resolve -n books %s --resend", firstReply)

		w.mustAwait(books, "pay", v1alpha1.ReasonDeadlineExceeded)
		a.expectArrivals(2) // the job, and the first attempt of the reply
	},
	"input timeout keeps the context blocked while the task still asks": func(w *world) {
		a := w.setUp(traits{cantCancel: true, lookup: v1alpha1.LookupNone})
		deadline := a.awaitTimedQuestion(inContext("c-1"))
		time.Sleep(time.Until(deadline))
		w.mustAwait(books, "pay", v1alpha1.ReasonDeadlineExceeded)
		w.restartManager()

		a.submit(books, script{Name: "next"}, inContext("c-1"))

		w.mustAwait(books, "next", v1alpha1.ReasonWaitingForContext)
		a.expectArrivals(1) // only "pay"
	},
	"input timeout lets a reply exceed the default limit in its last minute": func(w *world) {
		a := w.setUp(onlyResponds)
		a.submit(books, script{Name: "last", Questions: 1, Work: 4 * time.Minute}, withInputTimeout(inputTimeout))
		a.submitBatch(books, 4, script{Name: "pay", Work: 4 * time.Minute, Questions: 1})
		time.Sleep(9 * time.Minute) // two rounds of work
		deadline := w.get(books, "last").AskedAt().Add(inputTimeout)
		time.Sleep(time.Until(deadline) - 2*time.Minute)

		for i := range 4 {
			w.answerQuestionOf(fmt.Sprintf("pay-%02d", i))
		}
		time.Sleep(5 * time.Second) // those four replies take all slots
		w.answerQuestionOf("last")

		time.Sleep(time.Until(deadline) - 65*time.Second)
		a.expectTasks("last", v1alpha1.TaskStateInputRequired)
		time.Sleep(10 * time.Second)
		a.expectTasks("last", working)
		w.mustAwait(books, "last", v1alpha1.ReasonCompleted)
	},
	"input timeout races with replies": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submitBatch(books, 16, script{Name: "pay", Work: 5 * time.Second, Questions: 1}, withInputTimeout(time.Minute))

		// The replies come between 0 seconds (pay-00) and 1.5 seconds (pay-15) before the timeout.
		for i := range 16 {
			name := fmt.Sprintf("pay-%02d", i)
			lead := time.Duration(i) * 100 * time.Millisecond
			w.users.Go(func() {
				w.mustAwait(books, name, v1alpha1.ReasonInputRequired)
				time.Sleep(time.Until(w.get(books, name).AskedAt().Add(time.Minute - lead)))
				w.answerQuestionOf(name)
			})
		}
		w.users.Wait()

		w.mustAwait(books, "pay-00", v1alpha1.ReasonDeadlineExceeded)
		w.mustAwait(books, "pay-15", v1alpha1.ReasonCompleted)
	},
}

// awaitTimedQuestion creates the job pay, waits for its question, and returns when that question times out.
func (a *agent) awaitTimedQuestion(options ...option) time.Time {
	a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1}, append(options, withInputTimeout(inputTimeout))...)
	a.w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	return a.w.get(books, "pay").AskedAt().Add(inputTimeout)
}

func hasTimedOut(job *v1alpha1.Delegation, question *v1alpha1.Question, at time.Time) bool {
	timeout := job.Spec.InputTimeout.Duration
	return timeout > 0 && !at.Before(question.Time.Add(timeout))
}

// journalWriteTime is how long a write may take to reach the API server.
const journalWriteTime = 100 * time.Millisecond

// checkReplyIsInTime checks that only a replay is attempted while a task asks a question that has timed out.
func (h *history) checkReplyIsInTime(j *job, attempt *version) {
	d := attempt.delegation
	if !j.isReply() {
		return
	}

	asker := h.findVersion(objectKey{delegations, d.Namespace, d.Spec.Continues.Name}, attempt.at)
	if asker == nil {
		return
	}

	status := &asker.delegation.Status
	t := h.findTask(status.TaskID)
	if t == nil || !status.State.Interrupted() {
		return
	}

	mayHaveArrived := readAttempt(d) > 1 && d.Status.Delivery.State != v1alpha1.DeliveryNotAccepted
	isReplay := t.agent.deduplicates && mayHaveArrived
	if !isReplay && hasTimedOut(asker.delegation, status.LatestQuestion(), attempt.at.Add(-journalWriteTime)) {
		h.violate(promiseTimeout, "%s gets attempt %d at %s, after the timeout", j, readAttempt(d), h.when(attempt.at))
	}
}

// checkTimeoutSparesReply checks that a job doesn't time out while the reply that has claimed its question is being
// sent, or after the agent has accepted that reply.
func (h *history) checkTimeoutSparesReply(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	wasEnding := old.Status.Delivery.Cancellation != "" || old.Status.Phase.Finished()
	hasOtherCause := isStopped(d) || hasCancelingRejection(d) || d.Spec.ActiveDeadlineSeconds != nil
	if wasEnding || hasOtherCause || !isCutShort(d) {
		return
	}

	question := d.Status.LatestQuestion()
	if question == nil || question.Reply == nil {
		return
	}

	isBeingSent := slices.ContainsFunc(h.jobs, func(other *job) bool {
		reply := other.unfinishedAt(v.at)
		return reply != nil && reply.UID == question.Reply.UID && reply.Status.Phase != v1alpha1.PhaseUnknown
	})
	if isBeingSent || question.IsReplied() {
		h.violate(promiseTimeout, "%s is %s at %s, despite the reply %s", j, describe(d), h.when(v.at), question.Reply.Name)
	}
}
