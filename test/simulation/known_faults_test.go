// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// knownFault is a promise that the operator doesn't keep yet.
type knownFault struct {
	issue int
	// scenario is the entry of faultScenarios that shows the fault. If it doesn't, the fault is mended and the test fails.
	scenario string
	promise  promise
	// symptom is a regular expression for the text of the violation. Every schedule tolerates what it matches, so it has to
	// be as narrow as possible.
	symptom string
}

var knownFaults = []knownFault{
	{54, "canceled job that asks ends at an agent that can't cancel", promiseEnds, `still InputRequired/CancelRefused, canceled`},
	{54, "Replace schedule goes on after a question at an agent that can't cancel", promiseEnds, `still InputRequired/CancelRefused, canceled`},
	{54, "person can end a job whose task the agent has lost", promiseEnds, `still \w+/(AgentError|Overdue)`},
	{54, "reply ends if the agent has lost its task", promiseEnds, `reply-\d+ is still Pending/AgentUnreachable`},
	{54, "reply in doubt ends if its job is deleted", promiseEnds, `reply-\d+ is still Sending/JournalInvalid`},
	{54, "job holds no place while its results can't be stored", promiseBusy, `Working/ResultsNotStored`},
	{54, "end that was seen survives an outage of the store and a restart of the agent", promiseTruth, `Failed/TaskNotFound.*has seen task \S+ complete`},
	{54, "canceling a batch starts none of it", promiseStop, `was queued, and is sent .* during "kubectl delegation cancel`},
	{54, "deleting a batch starts none of it", promiseStop, `was queued, and is sent .* during "kubectl delete`},
	{54, "canceling a draft doesn't send its refinement", promiseStop, `refines a canceled job`},
	{54, "suspended job gets no further attempt", promiseStop, `gets attempt ([2-9]|\d\d+) .* suspended$`},
	{54, "suspended RemoteAgent gets no copy", promiseStop, `gets attempt ([2-9]|\d\d+) .* RemoteAgent is suspended$`},
	{54, "short outage of a gateway needs no person", promiseUnknown, `has responded with 503`},
	{54, "job reports the second task of a repeated message", promiseTruth, `doesn't report the second task`},
	{54, "job that waits for its retry keeps its turn in the context", promiseScenario, `the tasks began in the order`},
	{54, "refused reply makes way for its correction", promiseScenario, `after the corrected reply`},
	{54, "job that has run into its deadline can be retried", promiseScenario, `after the retry request`},
	{54, "jobs wait while their failed source is replaced", promiseScenario, `after its source was replaced`},
	{55, "waiting questions delay no result of another namespace", promisePrompt, `other namespaces use up`},
	{55, "maxActiveTasks holds if the response to a journal write is lost", promiseLimit, `after the response to a journal write was lost`},
}

func (f knownFault) explains(v violation) bool {
	return v.promise == f.promise && regexp.MustCompile(f.symptom).MatchString(v.text)
}

// dropKnown returns the violations that no known fault explains.
func dropKnown(violations []violation) []violation {
	return slices.DeleteFunc(slices.Clone(violations), func(v violation) bool {
		return slices.ContainsFunc(knownFaults, func(f knownFault) bool { return f.explains(v) })
	})
}

// faultScenarios show the known faults. When a fault is mended, its scenario moves to lifecycleScenarios.
var faultScenarios = map[string]func(*world){
	"canceled job that asks ends at an agent that can't cancel": func(w *world) {
		w.setUp(traits{cantCancel: true}).submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.run("kubectl delegation cancel -n books pay")
	},
	"Replace schedule goes on after a question at an agent that can't cancel": func(w *world) {
		w.setUp(traits{cantCancel: true}).schedule(books, script{Name: "nightly", Work: time.Second, Questions: 1}, v1alpha1.ConcurrencyReplace)
		time.Sleep(5 * time.Minute)
	},
	"person can end a job whose task the agent has lost": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true, limits: limitTo(1)})
		a.submit(books, script{Name: "first", Work: time.Hour}, withActiveDeadline(20))
		w.mustAwait(books, "first", v1alpha1.ReasonWorking)
		a.forgetTasks()
		a.submit(books, script{Name: "second", Work: time.Second})
	},
	"reply ends if the agent has lost its task": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		a.forgetTasks()
		w.run("kubectl delegation reply -n books pay '%s'", replyTo(w.get(books, "pay").Status.Question))
	},
	"reply in doubt ends if its job is deleted": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		a.stopGateway(http.StatusBadGateway, 10*time.Second, true)
		w.run("kubectl delegation reply -n books pay '%s'", replyTo(w.get(books, "pay").Status.Question))
		w.mustAwait(books, "pay-reply-1", v1alpha1.ReasonRecovering)
		w.run("kubectl delete delegation -n books pay")
	},
	"job holds no place while its results can't be stored": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)
		a.submit(books, script{Name: "plain", Work: time.Second})
	},
	"end that was seen survives an outage of the store and a restart of the agent": func(w *world) {
		a := w.setUp(traits{})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)
		a.forgetTasks()
	},
	"canceling a batch starts none of it": func(w *world) {
		w.setUp(traits{limits: limitTo(2)}).submitBatch(books, 20, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay-19", v1alpha1.ReasonQueued)
		w.run("kubectl delegation cancel -n books -l batch=pay")
	},
	"deleting a batch starts none of it": func(w *world) {
		w.setUp(traits{limits: limitTo(2)}).submitBatch(books, 20, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay-19", v1alpha1.ReasonQueued)
		w.run("kubectl delete delegation -n books -l batch=pay")
	},
	"canceling a draft doesn't send its refinement": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "draft", Work: time.Hour})
		a.submit(books, script{Name: "publish", Work: time.Second}, refining("draft"))
		w.mustAwait(books, "draft", v1alpha1.ReasonWorking)
		w.run("kubectl delegation cancel -n books draft")
	},
	"suspended job gets no further attempt": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusTooManyRequests, time.Minute, true)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)
		w.setSuspend("delegation", books, "pay", true)
	},
	"suspended RemoteAgent gets no copy": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.stopGateway(http.StatusServiceUnavailable, time.Minute, true)
		a.submit(books, script{Name: "pay", Work: time.Second})
		time.Sleep(5 * time.Second)
		w.setSuspend("remoteagent", platform, "shared", true)
	},
	"short outage of a gateway needs no person": func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(5 * time.Second)
		a.stopGateway(http.StatusServiceUnavailable, 10*time.Second, false)
		a.submit(books, script{Name: "pay", Work: time.Second})
	},
	"job reports the second task of a repeated message": func(w *world) {
		a := w.setUp(traits{})
		a.changeGateway(func(g *gateway) { g.repeats = 1 })
		a.submit(books, script{Name: "pay", Work: 8 * time.Second})
	},
	"job that waits for its retry keeps its turn in the context": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "open", Work: 4 * time.Second, Failures: 1}, inContext("month"), withRetries(1))
		w.mustAwait(books, "open", v1alpha1.ReasonWorking)
		a.submit(books, script{Name: "close", Work: time.Second}, inContext("month"))
		w.mustAwait(books, "open", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "close", v1alpha1.ReasonCompleted)
		w.expect(slices.Equal(a.listStarted(), []string{"open", "open", "close"}), "the tasks began in the order %v", a.listStarted())
	},
	"refused reply makes way for its correction": func(w *world) {
		w.setUp(traits{}).submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		question := w.get(books, "pay").Status.Question
		w.run("kubectl delegation reply -n books pay %s", invalidReply)
		time.Sleep(30 * time.Second)
		w.run("kubectl delegation reply -n books pay '%s'", replyTo(question))
		time.Sleep(30 * time.Second)
		w.expect(w.get(books, "pay").Status.Phase == v1alpha1.PhaseCompleted, "after the corrected reply the job is %s", describe(w.get(books, "pay")))
	},
	"job that has run into its deadline can be retried": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "slow", Work: time.Hour}, withActiveDeadline(5))
		w.mustAwait(books, "slow", v1alpha1.ReasonDeadlineExceeded)
		w.run("kubectl delegation retry -n books slow --force")
		time.Sleep(30 * time.Second)
		w.expect(len(a.listStarted()) == 2, "after the retry request the agent has the tasks of %v", a.listStarted())
	},
	"jobs wait while their failed source is replaced": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "books", Work: time.Second, Failures: 9})
		a.submit(books, script{Name: "audit", Work: time.Second}, withResultOf("books"))
		w.mustAwait(books, "audit", v1alpha1.ReasonDependencyFailed)
		// Another finalizer makes the deletion last long enough for the waiting job to see it.
		w.run(`kubectl patch delegation -n books books -p '{"metadata":{"finalizers":["example.com/backup"]}}'`)
		w.run("kubectl delete delegation -n books books")
		time.Sleep(5 * time.Second)
		w.run(`kubectl patch delegation -n books books -p '{"metadata":{"finalizers":null}}'`)
		a.submit(books, script{Name: "books", Work: time.Second})
		w.expect(w.await(books, "audit", v1alpha1.ReasonCompleted), "after its source was replaced the job is %s", describe(w.get(books, "audit")))
	},
	"waiting questions delay no result of another namespace": func(w *world) {
		a := w.setUp(traits{limits: v1alpha1.Delivery{RequestsPerSecond: 1}})
		a.submitBatch(books, 20, script{Name: "approve", Work: time.Millisecond, Questions: 1})
		time.Sleep(5 * time.Minute)
		a.submit(travel, script{Name: "quick", Work: 200 * time.Millisecond})
		w.mustAwait(travel, "quick", v1alpha1.ReasonCompleted)
	},
	"maxActiveTasks holds if the response to a journal write is lost": func(w *world) {
		w.changeFaults(func(f *faults) { f.losesJournalResponses, f.maxWatchLag = 1, 5*time.Second })
		w.disturbFor(time.Minute)
		a := w.setUp(traits{limits: limitTo(1)})
		time.Sleep(30 * time.Second)
		a.submitBatch(books, 3, script{Name: "pay", Work: 30 * time.Second})
	},
}
