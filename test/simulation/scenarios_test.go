// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// TestScenarios plays each scenario. It has to keep all promises, except those that knownFaults lists for it.
func TestScenarios(t *testing.T) {
	for _, f := range knownFaults {
		if scenarios[f.scenario] == nil {
			t.Errorf("knownFaults names the scenario %q, which doesn't exist", f.scenario)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			o := play(t, *seedFlag, scenarios[name])
			own := slices.DeleteFunc(slices.Clone(knownFaults), func(f knownFault) bool { return f.scenario != name })
			for _, f := range own {
				if !slices.ContainsFunc(o.violations, f.explains) {
					t.Errorf("the scenario doesn't show the fault of issue %d any more: remove its entry from knownFaults", f.issue)
				}
			}
			if len(own) > 0 {
				o.violations = dropKnown(o.violations)
			}
			o.failIfBroken(t, *seedFlag)
		})
	}
}

// failIfBroken prints the trace of this run, because a second run with the same seed may differ.
func (o outcome) failIfBroken(t *testing.T, seed uint64) {
	if len(o.violations) > 0 {
		t.Errorf("seed %d breaks %s\nto repeat it: go test ./test/simulation -run \"^%s$\" -seed=%d -schedules=1\n%s",
			seed, o.violations[0], t.Name(), seed, strings.Join(o.trace, "\n"))
	}
}

// setUp starts a manager, and an agent that all namespaces share.
func (w *world) setUp(traits traits) *agent {
	w.startManager()
	return w.startAgent(platform, "shared", traits).register()
}

func limitTo(tasks int32) v1alpha1.Delivery { return v1alpha1.Delivery{MaxActiveTasks: tasks} }

// submitBatch creates the jobs NAME-00, NAME-01 and so on.
func (a *agent) submitBatch(namespace string, count int, s script, options ...option) {
	for i := range count {
		member := s
		member.Name = fmt.Sprintf("%s-%02d", s.Name, i)
		a.submit(namespace, member, options...)
	}
}

// listStarted returns the jobs of the agent's tasks, in the order in which the tasks began.
func (a *agent) listStarted() (names []string) {
	for _, t := range a.listTasks(func(*task) bool { return true }) {
		names = append(names, t.Name)
	}
	return names
}

// scenarios are the situations that are written by hand. When a scenario returns, a person is on call, and the oracle
// checks all promises. So a scenario needs an expectation only for what the oracle can't know.
var scenarios = map[string]func(*world){
	"lookup finds the task after a lost response": func(w *world) {
		a := w.setUp(traits{})
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"next manager finds the task after a crash during the send": func(w *world) {
		first, a := w.startManager(), w.startAgent(platform, "shared", traits{hasSessions: true}).register()
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		for len(a.listStarted()) == 0 {
			time.Sleep(500 * time.Microsecond) // the response takes longer
		}
		first.crash()
		w.startManager()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"person adopts the task of an Unknown message": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		w.disturbFor(time.Minute)
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
	},
	"job is sent when its RemoteAgent is created": func(w *world) {
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.submit(platform, script{Name: "pay", Work: time.Second})
		w.mustAwait(platform, "pay", v1alpha1.ReasonAgentNotFound)
		a.register()
	},
	"conversation, retry and refinement stay in one session": func(w *world) {
		a := w.setUp(traits{hasSessions: true})
		a.submit(books, script{Name: "draft", Work: time.Second, Questions: 2, Failures: 1}, withRetries(1))
		a.submit(books, script{Name: "final", Work: time.Second}, refining("draft"))
	},
	"namespaces take turns at a limit": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submitBatch(books, 5, script{Name: "many", Work: 20 * time.Second})
		a.submit(travel, script{Name: "one", Work: time.Second})
		w.mustAwait(travel, "one", v1alpha1.ReasonCompleted)
		w.expect(len(a.listStarted()) <= 4, "the tasks began in the order %v", a.listStarted())
	},
	"times to live wait for the job that takes the result": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: time.Second}, withResultOf("books"), withResultsTimeToLive(5), suspended)
		a.submit(books, script{Name: "books", Work: time.Second, HasLargeResult: true}, withTimeToLive(5))
		time.Sleep(time.Minute)
		w.setSuspend("delegation", books, "audit", false)
		w.mustAwait(books, "audit", v1alpha1.ReasonCompleted)
	},
	"results are stored when the store is back": func(w *world) {
		a := w.setUp(traits{})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "large", Work: time.Second, HasLargeResult: true})
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "large", v1alpha1.ReasonResultsNotStored)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)
	},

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
