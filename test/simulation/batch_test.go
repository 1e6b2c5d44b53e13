// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// batchScenarios join the results of the jobs review-0, review-1 and review-2 in the job summary.
var batchScenarios = map[string]func(*world){
	"batch with a tolerated failure is joined across a crash": func(w *world) {
		a := w.setUp(ordinary)
		a.submitSummary(1)
		w.mustAwait(books, "summary", v1alpha1.ReasonObjectNotFound)
		a.submitReviews()
		w.mustAwait(books, "summary", v1alpha1.ReasonWaitingForDelegation)

		w.crashAnd(keepCluster)

		w.expectEnd(books, "summary", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.expectSummaries(`["review-1"]`)
	},
	"batch that is running causes no write, and pauses the delivery deadline": func(w *world) {
		a := w.setUp(ordinary)
		for i, name := range reviews {
			a.submit(books, script{Name: name, Work: time.Duration(3-i) * 5 * time.Minute})
		}
		a.submitSummary(0, withDeliveryDeadline(time.Minute))
		w.mustAwait(books, "summary", v1alpha1.ReasonWaitingForDelegation)

		w.expectNoWriteDuring(14*time.Minute, "summary")

		w.expectEnd(books, "summary", 3*time.Minute, v1alpha1.PhaseCompleted)
	},
	"batch with too many failures continues after the suggested retry": func(w *world) {
		a := w.setUp(ordinary)
		a.submitReviews()
		w.run(`kubectl delegation create summary -n books --agent platform/shared --text '{"Name":"summary"}' ` +
			"--from-results batch=review")
		w.mustAwait(books, "summary", v1alpha1.ReasonDependencyFailed)

		w.runSuggestedStep(w.get(books, "summary"), "retry -n books review-1")

		w.expectEnd(books, "summary", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.expectSummaries(`[]`)
	},
	"batch with too many canceled jobs suggests no retry": func(w *world) {
		a := w.setUp(ordinary)
		a.submitReviews()
		a.submitSummary(0)

		w.run("kubectl delegation cancel -n books review-2")

		w.mustAwait(books, "summary", v1alpha1.ReasonDependencyFailed)
		w.runSuggestedStep(w.get(books, "summary"), "cancel -n books summary")
		w.mustAwait(books, "summary", v1alpha1.ReasonCanceled)
	},
	"batch keeps its jobs and results beyond their TTLs": func(w *world) {
		a := w.setUp(ordinary)
		a.submitSummary(1, suspended)
		a.submitReviews(withTTL(0), withResultsTimeToLive(0))
		time.Sleep(5 * time.Minute)

		w.setSuspend("delegation", books, "summary", false)

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseCompleted)
		a.expectSummaries(`["review-1"]`)
		w.mustAwaitDeletion(books, "review-0")
	},
	"batch is replayed with the same body after a crash": func(w *world) {
		a := w.loseResponseToSummary()

		w.crashAnd(func(*world) { a.failCalls(nil) })

		w.expectEnd(books, "summary", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectSummaries(`["review-1"]`, `["review-1"]`)
	},
	"batch in doubt isn't replayed once a tolerated failure has been retried": func(w *world) {
		a := w.loseResponseToSummary()
		a.failCalls(isSummary)

		w.run("kubectl delegation retry -n books review-1")
		w.mustAwait(books, "review-1", v1alpha1.ReasonCompleted)
		w.crashAnd(func(*world) { a.failCalls(nil) })

		w.mustAwait(books, "summary", v1alpha1.ReasonInputChanged)
		a.expectSummaries(`["review-1"]`)
	},
	"batch that is rebuilt sends nothing again": func(w *world) {
		w.rebuildBatch(func(*agent) {})

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseCompleted)
	},
	"batch that is rebuilt without receipts sends nothing again": func(w *world) {
		w.rebuildBatch(func(*agent) { w.deleteReceipts() })

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseCompleted)
	},
	"batch that is rebuilt after the agent has forgotten it stays completed": func(w *world) {
		w.rebuildBatch((*agent).forgetTasks)

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseCompleted)
	},
	"batch that is rebuilt after its results have expired stays completed": func(w *world) {
		a := w.completeBatch(withResultsTimeToLive(0))
		w.deleteAndWait(books, "summary")
		time.Sleep(time.Minute)

		a.submitSummary(1)

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseCompleted)
		a.expectSummaries(`["review-1"]`)
	},
	"batch that is rebuilt after the retry of a tolerated failure sends no second body": func(w *world) {
		a := w.completeBatch()
		w.run("kubectl delegation retry -n books review-1")
		w.mustAwait(books, "review-1", v1alpha1.ReasonCompleted)

		w.deleteAndWait(books, "summary")
		a.submitSummary(1)

		w.expectEnd(books, "summary", time.Minute, v1alpha1.PhaseRejected)
		a.expectSummaries(`["review-1"]`)
	},
}

var reviews = []string{"review-0", "review-1", "review-2"}

func withResultsOf(maxFailed int32, names ...string) option {
	return func(s *v1alpha1.DelegationSpec) {
		from := &v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: names, MaxFailed: maxFailed}}
		s.Message.Parts = append(s.Message.Parts, v1alpha1.Part{ValueFrom: from})
	}
}

// submitReviews creates the reviews. The first task of review-1 fails.
func (a *agent) submitReviews(options ...option) {
	for _, s := range []script{
		{Name: "review-0", Work: time.Second, HasLargeResult: true},
		{Name: "review-1", Work: time.Second, Failures: 1},
		{Name: "review-2", Work: 30 * time.Second},
	} {
		a.submit(books, s, append(options, withMessageID("m-"+s.Name))...)
	}
}

func (a *agent) submitSummary(maxFailed int32, options ...option) {
	a.submit(books, script{Name: "summary"}, append(options, withMessageID("m-summary"), withResultsOf(maxFailed, reviews...))...)
}

func isSummary(c call) bool { return joinedResults(c.params.Get("message")).Exists() }

// loseResponseToSummary leaves the summary in doubt at an agent that has its task, and fails all further calls.
func (w *world) loseResponseToSummary() *agent {
	a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
	a.submitReviews()
	w.mustAwait(books, "review-2", v1alpha1.ReasonCompleted)

	a.loseNextResponse()
	a.submitSummary(1)
	for len(a.listTasksOf("summary")) == 0 {
		time.Sleep(10 * time.Millisecond)
	}

	a.failCalls(call.isMessage)
	return a
}

func (w *world) completeBatch(reviewOptions ...option) *agent {
	a := w.setUp(traits{})
	a.submitSummary(1)
	a.submitReviews(reviewOptions...)
	w.mustAwait(books, "summary", v1alpha1.ReasonCompleted)
	return a
}

// rebuildBatch deletes a finished batch, applies it again, and expects no message meanwhile.
func (w *world) rebuildBatch(between func(*agent)) {
	a := w.completeBatch()
	for _, name := range append([]string{"summary"}, reviews...) {
		w.deleteAndWait(books, name)
	}
	between(a)

	a.submitSummary(1)
	a.submitReviews()

	time.Sleep(time.Minute)
	a.expectSummaries(`["review-1"]`)
}

// expectSummaries expects the list of failed jobs in each message with joined results that has reached the agent.
func (a *agent) expectSummaries(want ...string) {
	var got []string
	for _, arrived := range a.listArrivals() {
		if joined := joinedResults(arrived.message); joined.Exists() {
			got = append(got, joined.Get("failed").Raw)
		}
	}

	a.w.expect(slices.Equal(got, want), "the summaries name the failed jobs %v; want %v", got, want)
}

// joinedResults returns the content of a message's resultsOf part, which doesn't exist if there is none.
func joinedResults(message gjson.Result) gjson.Result {
	return gjson.Parse(message.Get(`parts.#(mediaType=="application/json").text`).Str)
}

// summarizeBatch joins the results of some jobs, retries those that have failed, and perhaps applies the summary again.
func (t team) summarizeBatch() {
	var members []script
	var names []string
	for i := range 2 + t.IntN(3) {
		members = append(members, t.inventScript(fmt.Sprintf("-%d", i)))
		names = append(names, members[i].Name)
	}

	summary := t.inventScript("")
	options := []option{withMessageID("m-" + summary.Name), withResultsOf(t.Int32N(int32(len(names))), names...)}
	t.agent.submit(t.namespace, summary, options...)

	for _, i := range t.Perm(len(members)) {
		t.submit(members[i])
	}
	t.mayInterfere(pick(t.dice, names...))

	time.Sleep(t.between(time.Second, time.Minute))
	t.w.run("kubectl delegation retry -n %s -l batch=%s --failed --yes", t.namespace, t.name)

	if t.chance(40) && t.w.deleteAndWait(t.namespace, summary.Name) {
		t.agent.submit(t.namespace, summary, options...)
	}
}

// checkJoinedResults checks the content of each message with joined results, and that a messageId has only one.
func (h *history) checkJoinedResults() {
	bodies := map[string]string{}
	for _, arrived := range h.arrivals {
		joined := joinedResults(arrived.message)
		if !joined.Get("results").Exists() {
			continue
		}

		if earlier, ok := bodies[arrived.messageID]; ok && earlier != joined.Raw {
			h.violate(promiseOneBody, "%s is sent with %s, and at %s with %s", arrived.messageID, earlier, h.when(arrived.at), joined.Raw)
		}
		bodies[arrived.messageID] = joined.Raw

		h.checkBatch(h.findSender(arrived.messageID, arrived.at), joined, arrived.at)
	}
}

// checkBatch checks that a message accounts for each member once, in order, and as that member had ended.
func (h *history) checkBatch(sender *job, joined gjson.Result, at time.Time) {
	batch := sender.last().Spec.Message.ResultsOf()
	results := joined.Get("results").Array()
	failed := joined.Get("failed").Array()
	if len(failed) > int(batch.MaxFailed) || len(results)+len(failed) != len(batch.Delegations) {
		h.violate(promiseResults, "%s is sent with %s for %+v", sender, joined.Raw, batch)
		return
	}

	for _, name := range batch.Delegations {
		key := objectKey{delegations, sender.key.namespace, name}

		switch {
		case len(results) > 0 && results[0].Get("name").Str == name && h.hasHadResult(key, results[0].Get("text").Str, at):
			results = results[1:]
		case len(failed) > 0 && failed[0].Str == name && h.hasEndedWithoutResult(key, at):
			failed = failed[1:]
		default:
			h.violate(promiseResults, "%s misrepresents %s at %s: %s", sender, name, h.when(at), joined.Raw)
			return
		}
	}
}

// hasHadResult reports whether a job had completed by a time, with a task that has that result.
func (h *history) hasHadResult(key objectKey, text string, at time.Time) bool {
	return slices.ContainsFunc(h.versions, func(v *version) bool {
		if v.key != key || v.at.After(at) || v.delegation.Status.Phase != v1alpha1.PhaseCompleted {
			return false
		}

		t := h.findTask(v.delegation.Status.TaskID)
		return t != nil && t.result() == text
	})
}

// hasEndedWithoutResult reports whether a job had finished without a whole result by a time.
func (h *history) hasEndedWithoutResult(key objectKey, at time.Time) bool {
	return slices.ContainsFunc(h.versions, func(v *version) bool {
		if v.key != key || v.at.After(at) {
			return false
		}
		return v.delegation.Status.Phase.Finished() && !hasWholeResult(v.delegation)
	})
}

// hasSameBatch reports whether the members of a job's batch have still ended as the message of a task says. A member or
// a result that is missing is no difference.
func (h *history) hasSameBatch(t *task, d *v1alpha1.Delegation, at time.Time) bool {
	joined := joinedResults(gjson.ParseBytes(t.history[0]))

	return !slices.ContainsFunc(h.listDelegations(d.Namespace, at), func(member *v1alpha1.Delegation) bool {
		if !takesResultOf(d, member.Name) || !member.Status.Phase.Finished() {
			return false
		}

		wasSent := joined.Get(fmt.Sprintf("results.#(name==%q)", member.Name)).Exists()
		if wasSent {
			return member.Status.Phase != v1alpha1.PhaseCompleted
		}
		return hasWholeResult(member)
	})
}

func hasWholeResult(d *v1alpha1.Delegation) bool {
	result := d.Status.FindArtifact("")
	isWhole := result != nil && !result.Truncated && !result.Expired
	return isWhole && d.Status.Phase == v1alpha1.PhaseCompleted
}
