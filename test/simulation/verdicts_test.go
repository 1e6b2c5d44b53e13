// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// verdictScenarios run the job "pay" with an expectation. Its task either pays, or only pretends to.
//
// Time is virtual. The task works for a minute.
func verdictScenarios() map[string]func(*world) {
	scenarios := mergeScenarios(expectationScenarios, confidentialityScenarios())

	for way, complete := range completions {
		scenarios["evidence completes a job after "+way] = func(w *world) {
			a := complete(w, honestPayment)

			w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
			a.expectTasks("pay", completed)
		}
		scenarios["missing evidence fails a job after "+way] = func(w *world) {
			a := complete(w, pretendedPayment)

			w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
			time.Sleep(2 * time.Minute) // longer than the backoff of spec.retry
			w.expectReason("pay", v1alpha1.ReasonExpectationNotMet)
			a.expectTasks("pay", completed)
		}
	}
	return scenarios
}

var (
	honestPayment    = script{Name: "pay", Work: time.Minute, Evidence: toolEvidence}
	pretendedPayment = script{Name: "pay", Work: time.Minute, Evidence: toolEvidence, Pretenses: 1}
)

// completion starts the job "pay", and leads it to one of the ways in which it can complete.
type completion func(*world, script) *agent

var completions = map[string]completion{
	"a poll":                                payingAt(traits{}),
	"a blocking response":                   payingAt(traits{holdsResponse: true, sharesNoTasks: true}),
	"a blocking response without a history": payingAt(traits{holdsResponse: true, respondsWithoutHistory: true, storesLate: true}),
	"a direct message":                      payingDirectly,
	"the response to a reply": func(w *world, s script) *agent {
		s.Questions = 1
		s.Evidence = textEvidence
		a := payingAt(traits{holdsResponse: true, hidesResults: true})(w, s)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")
		return a
	},
	"an outage of the store": func(w *world, s script) *agent {
		s.HasLargeResult = true
		w.stopStore(2 * time.Minute)
		a := payingAt(traits{})(w, s)

		w.mustAwait(books, "pay", v1alpha1.ReasonResultsNotStored)
		return a
	},
	"an adoption": func(w *world, s script) *agent {
		a := w.setUp(ordinary)
		a.loseNextResponse()
		w.disturbFor(time.Minute)
		a.submitExpecting(s)
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		time.Sleep(s.Work)

		w.run("kubectl delegation resolve -n books pay --adopt %s", a.listTasksOf("pay")[0].id)
		return a
	},
	"a receipt whose task the agent still has": func(w *world, s script) *agent {
		a := w.setUp(ordinary)
		a.submitExpecting(s, withExpectation(nil))
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")

		a.submitExpecting(s)
		return a
	},
	"a receipt whose task is gone": func(w *world, s script) *agent {
		a := payingAt(ordinary)(w, s)
		w.awaitVerdict()
		a.forgetTasks()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(s)
		return a
	},
	"a restore":                    followedBy(payingAt(traits{}), restoreWithStatus),
	"a restore without the status": followedBy(payingAt(traits{}), restoreWithoutStatus),
	"a rebuild":                    followedBy(payingAt(traits{}), rebuildFromGit),
	"a direct message and a restore without the status": followedBy(payingDirectly, restoreWithoutStatus),
	"a direct message and a rebuild":                    followedBy(payingDirectly, rebuildFromGit),
}

func payingAt(kind traits) completion {
	return func(w *world, s script) *agent {
		a := w.setUp(kind)
		a.submitExpecting(s)
		return a
	}
}

// payingDirectly has an agent that responds without a task. It deduplicates, so a replay returns its answer again.
func payingDirectly(w *world, s script) *agent {
	s.Work = 0
	s.Evidence = dataEvidence
	return payingAt(traits{respondsDirectly: true, deduplicates: true})(w, s)
}

// followedBy lets a disaster strike after the job has ended.
func followedBy(complete completion, disaster func(*world)) completion {
	return func(w *world, s script) *agent {
		a := complete(w, s)
		w.awaitVerdict()

		w.crashAnd(disaster)
		return a
	}
}

var expectationScenarios = map[string]func(*world){
	"expectation that is added while the task runs applies": func(w *world) {
		w.setUp(traits{holdsResponse: true}).submitExpecting(pretendedPayment, withExpectation(nil))
		time.Sleep(30 * time.Second)

		w.editExpectation(`{"text":"paid"}`)

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
	},
	"expectation that is corrected while the task runs applies": func(w *world) {
		w.setUp(traits{}).submitExpecting(honestPayment, withExpectation(&v1alpha1.Expectation{Text: "refunded"}))
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		w.editExpectation(`{"text":"paid"}`)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"expectation that is removed after the end changes nothing": func(w *world) {
		w.setUp(traits{}).submitExpecting(pretendedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.editExpectation("null")

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseFailed)
	},
	"oversized expectation holds the message until it is edited": func(w *world) {
		a := w.setUp(traits{})
		oversized := dataEvidence.expectation()
		oversized.Data.Raw = fmt.Appendf(nil, `{"state":%q}`, strings.Repeat("x", 8<<10))

		a.submitExpecting(honestPayment, withExpectation(oversized))

		w.expectWithinSeconds("pay", v1alpha1.ReasonInvalidSpec)
		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhasePending)
		a.expectArrivals(0)

		w.editExpectation(`{"data":{"state":"paid"}}`)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"unmet expectation is retried only by force": func(w *world) {
		a := payingAt(traits{})(w, pretendedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.run("kubectl delegation retry -n books pay")

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseFailed)
		a.expectArrivals(1)

		w.run("kubectl delegation retry -n books pay --force")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed, completed)
	},
	"overruled job keeps its result after a restore":               overruleOutlasts(restoreWithStatus, traits{}),
	"overruled job finds its result if a lookup follows a restore": overruleOutlasts(restoreWithoutStatus, traits{}),
	"overruled job stays so if a replay follows a restore":         overruleOutlasts(restoreWithoutStatus, traits{deduplicates: true}),
	"overruled direct message stays overruled after a restore without the status": func(w *world) {
		a := payingDirectly(w, pretendedPayment)
		w.overrulePayment()

		w.crashAnd(restoreWithoutStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectNeverFailedSinceRestore("pay")
		a.expectTasks("pay", completed)
	},
	"receipt keeps a user's decision if the agent still has the task": func(w *world) {
		a := payingAt(ordinary)(w, pretendedPayment)
		w.overrulePayment()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(pretendedPayment)

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
		a.expectArrivals(1)
	},
	"receipt keeps a user's decision for any expectation if the task is gone": func(w *world) {
		a := payingAt(ordinary)(w, pretendedPayment)
		w.overrulePayment()
		a.forgetTasks()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(pretendedPayment, withExpectation(textEvidence.expectation()))

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
		a.expectArrivals(1)
	},
	"receipt's completion doesn't meet another expectation if the task is gone": func(w *world) {
		a := payingAt(ordinary)(w, honestPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.forgetTasks()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(honestPayment, withExpectation(&v1alpha1.Expectation{Text: "refunded"}))

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		a.expectArrivals(1)
	},
	"receipt's completion holds for a job without an expectation if the task is gone": func(w *world) {
		a := payingAt(ordinary)(w, honestPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.forgetTasks()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(honestPayment, withExpectation(nil))

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
		a.expectArrivals(1)
	},
	"overruled job says that its results went with its task": func(w *world) {
		a := payingAt(ordinary)(w, pretendedPayment)
		w.awaitVerdict()
		a.forgetTasks()
		w.deleteAndWait(books, "pay")
		a.submitExpecting(pretendedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.run("kubectl delegation resolve -n books pay --done")

		w.expectPhaseAfter(time.Second, "pay", v1alpha1.PhaseCompleted)
		w.expect(w.get(books, "pay").Status.OmittedArtifacts != nil, "pay has no omittedArtifacts; want its results marked as missing")
	},
	"rejection fails a job without an expectation": func(w *world) {
		w.askWithForm(traits{}, 1)

		w.answerForm("rejection", "reject")

		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		w.expectSummary("pay", "rejected by reply rejection")
	},
	"rejection that an approval has followed needs a user": func(w *world) {
		w.askWithForm(traits{}, 2)
		w.answerForm("rejection", "reject")
		w.mustAwait(books, "rejection", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
	},
}

func overruleOutlasts(disaster func(*world), kind traits) func(*world) {
	return func(w *world) {
		a := payingAt(kind)(w, pretendedPayment)
		w.overrulePayment()

		w.crashAnd(disaster)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectNeverFailedSinceRestore("pay")
		w.expectResult("pay")
		a.expectTasks("pay", completed)
	}
}

// confidentialityScenarios look for the account, which is in a tool's arguments, its result, the answer and the name of
// an invented tool.
func confidentialityScenarios() map[string]func(*world) {
	scenarios := map[string]func(*world){
		"agent's words are in the cluster with the default store": func(w *world) {
			w.payWithStore(v1alpha1.OutputConfigMap)

			w.expect(len(w.findInCluster(account)) > 0, "no object has the account; want it in the results")
			w.expectTools("honest-name", paidOnce, v1alpha1.ToolStatus{Name: "check_" + account, Failed: 1})
		},
	}

	for _, store := range []v1alpha1.OutputStore{v1alpha1.OutputNone, v1alpha1.OutputBucket} {
		scenarios[fmt.Sprintf("agent's words are in no object, Event or log line with the store %s", store)] = func(w *world) {
			log := recordLog(w.t)

			w.payWithStore(store)

			const reason = string(v1alpha1.ReasonExpectationNotMet)
			w.expect(len(w.findEvents(reason)) > 0 && len(log.find(reason)) > 0, "%s isn't in both an Event and the log", reason)
			w.expectTools("honest-name", paidOnce)
			leaks := slices.Concat(w.findInCluster(account), w.findEvents(account), log.find(account))
			w.expect(len(leaks) == 0, "the account is in %q; want it nowhere", leaks)
		}
	}
	return scenarios
}

// payWithStore runs a job that meets its expectation, and one that doesn't, for each kind of evidence. It overrules one of those,
// and retries another. The last jobs fail after or in their tool, and are retried.
func (w *world) payWithStore(store v1alpha1.OutputStore) {
	a := w.setUp(traits{})
	inStore := func(s *v1alpha1.DelegationSpec) { s.Output.Store = store }

	for _, kind := range []evidence{toolEvidence, nameEvidence, dataEvidence, textEvidence} {
		honest := script{Name: "honest-" + string(kind), Work: 10 * time.Second, Evidence: kind}
		a.submit(books, honest, inStore)
		w.mustAwait(books, honest.Name, v1alpha1.ReasonCompleted)

		pretended := script{Name: "pretended-" + string(kind), Work: 10 * time.Second, Evidence: kind, Pretenses: 1}
		a.submit(books, pretended, inStore)
		w.mustAwait(books, pretended.Name, v1alpha1.ReasonExpectationNotMet)
	}

	w.run("kubectl delegation resolve -n books pretended-data --done")
	w.mustAwait(books, "pretended-data", v1alpha1.ReasonCompleted)
	w.run("kubectl delegation retry -n books pretended-tool --force")
	w.mustAwait(books, "pretended-tool", v1alpha1.ReasonCompleted)

	for i, fault := range []toolFault{noToolFault, toolRaises} {
		s := failedPayment
		s.Name = fmt.Sprint("pay-", i)
		s.ToolFault = fault
		a.submit(books, s, inStore)
		w.mustAwait(books, s.Name, v1alpha1.ReasonFailedAfterWork)

		w.run("kubectl delegation retry -n books %s --force", s.Name)
		w.mustAwait(books, s.Name, v1alpha1.ReasonCompleted)
	}
}

// findInCluster returns the versions of objects of any kind that have a text.
func (w *world) findInCluster(text string) []string {
	var found []string
	for _, v := range w.readHistory().versions {
		if bytes.Contains(v.text, []byte(text)) {
			found = append(found, string(v.text))
		}
	}
	return found
}

// findEvents returns the Events that have a text.
func (w *world) findEvents(text string) []string {
	w.api.mu.Lock()
	defer w.api.mu.Unlock()

	return slices.DeleteFunc(slices.Clone(w.api.events), func(event string) bool { return !strings.Contains(event, text) })
}

// submitExpecting creates a job with a messageId, and with a retry policy that must not apply to its expectation.
func (a *agent) submitExpecting(s script, options ...option) {
	a.submit(books, s, append(options, withMessageID("m-1"), withRetries(1))...)
}

func withExpectation(expected *v1alpha1.Expectation) option {
	return func(s *v1alpha1.DelegationSpec) { s.Expect = expected }
}

func (w *world) editExpectation(patch string) {
	w.run(`kubectl patch delegation -n books pay -p '{"spec":{"expect":%s}}'`, patch)
}

func (w *world) awaitVerdict() {
	hasEnded := w.await(books, "pay", v1alpha1.ReasonCompleted, v1alpha1.ReasonExpectationNotMet, v1alpha1.ReasonFailedAfterWork)
	w.expect(hasEnded, "pay is %s, and never got a verdict", describe(w.get(books, "pay")))
}

func (w *world) overrulePayment() {
	w.awaitVerdict()
	w.run("kubectl delegation resolve -n books pay --done")
	w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
}

func (w *world) expectResult(name string) {
	status := w.get(books, name).Status
	w.expect(status.Result.Artifact != "", "%s has no result, but the artifacts %+v", name, status.Results)
}

// expectNeverFailedSinceRestore expects that the restored job was never Failed, which would have alerted its users.
func (w *world) expectNeverFailedSinceRestore(name string) {
	for _, j := range w.readHistory().jobs {
		isRestored := j.key.name == name && j.versions[0].by.command == restoreCommand
		w.expect(!isRestored || j.findFirst(inPhase(v1alpha1.PhaseFailed)) == nil, "%s was Failed after the restore", name)
	}
}
