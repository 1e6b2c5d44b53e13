// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// toolScenarios run the job "pay", which expects the tool "pay" and has a retry policy.
//
// Time is virtual. The task works for a minute before its question, and before its end.
func toolScenarios() map[string]func(*world) {
	scenarios := mergeScenarios(failureScenarios, deadlineAfterWorkScenarios(), rejectionScenarios)

	for way, fail := range failures {
		scenarios["failure after the work isn't retried after "+way] = func(w *world) {
			a := fail(w, failedPayment)

			w.mustAwait(books, "pay", v1alpha1.ReasonFailedAfterWork)
			time.Sleep(2 * time.Minute) // longer than the backoff of spec.retry
			w.expectReason("pay", v1alpha1.ReasonFailedAfterWork)
			a.expectTasks("pay", failed)

			if a.failsPolls { // a retry by the on-call user couldn't show its evidence
				w.overrulePayment()
			}
		}
	}

	for fault, want := range map[toolFault]v1alpha1.ToolStatus{toolErrs: failedOnce, toolRaises: inDoubtOnce} {
		scenarios["failure of a tool that has paid isn't retried if it "+string(fault)] = func(w *world) {
			s := failedPayment
			s.ToolFault = fault

			a := payingAt(traits{})(w, s)

			w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseFailed)
			w.expectSummary("pay", "failed, and pay may have run")
			w.expectTools("pay", want, inventedOnce)
			a.expectTasks("pay", failed)
		}
	}
	return scenarios
}

var (
	// failedPayment pays, and then fails. Its retry would pay again.
	failedPayment = script{Name: "pay", Work: time.Minute, Evidence: nameEvidence, Failures: 1, FailsAfterWork: true}
	// guardedPayment asks for an approval.
	guardedPayment = script{Name: "pay", Work: time.Minute, Evidence: nameEvidence, Questions: 1}

	paidOnce     = v1alpha1.ToolStatus{Name: "pay", Succeeded: 1}
	failedOnce   = v1alpha1.ToolStatus{Name: "pay", Failed: 1}
	inDoubtOnce  = v1alpha1.ToolStatus{Name: "pay", InDoubt: 1}
	inventedOnce = v1alpha1.ToolStatus{Name: "check_" + account, Failed: 1}
)

// deduplicatingOnly is an agent at which only a replay finds a task.
var deduplicatingOnly = traits{deduplicates: true, lookup: v1alpha1.LookupNone}

// failures are the ways in which a job learns that its task has failed.
var failures = map[string]completion{
	"a poll":                                completions["a poll"],
	"a blocking response":                   completions["a blocking response"],
	"a blocking response without a history": completions["a blocking response without a history"],
	"an adoption":                           completions["an adoption"],
	"a receipt whose task is gone":          completions["a receipt whose task is gone"],
	"a blocking response whose history can't be polled": payingAt(traits{
		holdsResponse: true, respondsWithoutHistory: true, storesLate: true, failsPolls: true,
	}),
	"a receipt whose task the agent still has": func(w *world, s script) *agent {
		a := payingAt(ordinary)(w, s)
		w.awaitVerdict()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(s)
		return a
	},
	"the response to a reply": func(w *world, s script) *agent {
		s.Questions = 1
		a := payingAt(traits{holdsResponse: true})(w, s)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")
		return a
	},
	"a crash during a blocking send": func(w *world, s script) *agent {
		a := payingAt(traits{holdsResponse: true})(w, s)
		time.Sleep(s.Work / 2)

		w.crashAnd(keepCluster)
		return a
	},
	"an outage of the bucket": failDuringOutage,
	"an outage of the bucket in which the agent loses the task": func(w *world, s script) *agent {
		a := failDuringOutage(w, s)

		a.forgetTasks()
		w.crashAnd(keepCluster)
		return a
	},
	"a crash":                      followedBy(payingAt(ordinary), keepCluster),
	"a restore":                    followedBy(payingAt(ordinary), restoreWithStatus),
	"a restore without the status": followedBy(payingAt(traits{}), restoreWithoutStatus),
	"a restore without the status, and a replay": followedBy(payingAt(deduplicatingOnly), restoreWithoutStatus),
	"a rebuild at an agent that lists its tasks": followedBy(payingAt(traits{}), rebuildFromGit),
	"a rebuild at an agent that deduplicates":    followedBy(payingAt(deduplicatingOnly), rebuildFromGit),
}

// failDuringOutage returns when the task has failed, and its results wait for the bucket.
func failDuringOutage(w *world, s script) *agent {
	w.stopStore(3 * time.Minute)
	a := w.setUp(traits{})
	a.submitExpecting(s, inBucket)

	w.mustAwait(books, "pay", v1alpha1.ReasonResultsNotStored)
	return a
}

var failureScenarios = map[string]func(*world){
	"failure before the work is retried": func(w *world) {
		s := failedPayment
		s.FailsAfterWork = false

		a := payingAt(traits{})(w, s)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},
	"failure without a history isn't retried": func(w *world) {
		s := failedPayment
		s.FailsAfterWork = false

		a := payingAt(traits{hidesHistory: true})(w, s)

		w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseFailed)
		w.expectReason("pay", v1alpha1.ReasonFailedAfterWork) // although no tool has run
		a.expectTasks("pay", failed)
		w.expectBroken(promiseTruth)
	},
	"failure after the work is retried if the job may run twice": func(w *world) {
		a := w.setUp(traits{})

		a.submitExpecting(failedPayment, safeToRepeat)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},
	"failure after the work is retried only by force": func(w *world) {
		a := payingAt(traits{})(w, failedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonFailedAfterWork)

		w.run("kubectl delegation retry -n books pay")

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseFailed)
		a.expectArrivals(1)

		w.run("kubectl delegation retry -n books pay --force")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", failed, completed)
	},
	"failure after the work stays done after a receipt": func(w *world) {
		a := payingAt(ordinary)(w, failedPayment)
		w.overrulePayment()
		w.deleteAndWait(books, "pay")

		a.submitExpecting(failedPayment)

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed)
	},
}

// deadlineAfterWorkScenarios have a tool that pays and never returns, so that its job passes its deadline.
func deadlineAfterWorkScenarios() map[string]func(*world) {
	aftermaths := map[string]func(*world, *agent, script){
		"a crash":                      func(w *world, _ *agent, _ script) { w.crashAnd(keepCluster) },
		"a restore without the status": func(w *world, _ *agent, _ script) { w.crashAnd(restoreWithoutStatus) },
		"a receipt": func(w *world, a *agent, s script) {
			w.deleteAndWait(books, "pay")
			a.submitExpecting(s)
		},
	}

	scenarios := map[string]func(*world){}
	for name, aftermath := range aftermaths {
		scenarios["job whose tool never returns stays done after "+name] = func(w *world) {
			s := script{Name: "pay", Work: time.Hour, Evidence: nameEvidence}
			a := w.setUp(traits{})
			a.submitExpecting(s, withActiveDeadline(60))
			w.mustAwait(books, "pay", v1alpha1.ReasonDeadlineExceeded)
			w.expectTools("pay", inDoubtOnce, inventedOnce)
			w.run("kubectl delegation resolve -n books pay --done")
			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

			aftermath(w, a, s)

			w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseCompleted)
			a.expectTasks("pay", canceled)
		}
	}
	return scenarios
}

var rejectionScenarios = map[string]func(*world){
	"rejected tool makes a job ApprovalRejected": func(w *world) {
		w.rejectPayment(guardedPayment)

		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		w.expectMessage(books, "pay", "rejected by reply rejection")
	},
	"job keeps its result if only its verdict's journal write arrives": func(w *world) {
		a := w.setUp(traits{asksWithForm: true, hidesHistory: true})
		a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerForm("rejection", "reject")
		w.mustAwait(books, "rejection", v1alpha1.ReasonCompleted)
		time.Sleep(30 * time.Second)

		w.restartAPIServerAfterNextJournalWrite(25 * time.Second)

		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		w.expectResult("pay")
	},
	"job that needs a rejected job's result speaks of no failure": func(w *world) {
		w.rejectPayment(guardedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)

		w.listAgents()[0].submit(books, script{Name: "mail"}, withResultOf("pay"))

		w.mustAwait(books, "mail", v1alpha1.ReasonDependencyFailed)
		w.expectSummary("mail", "an approver has rejected dependency pay")
	},
	"tool's name is no evidence after a rejection that only the history shows": func(w *world) {
		s := guardedPayment
		s.ToolAsksItself = true
		w.rejectPayment(s)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.crashAnd(rebuildFromGit)

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
	},
	"rejection counts after a rebuild although the response to the replay has no history": func(w *world) {
		s := guardedPayment
		s.ToolAsksItself = true
		a := w.setUp(traits{
			asksWithForm:           true,
			deduplicates:           true,
			lookup:                 v1alpha1.LookupNone,
			holdsResponse:          true,
			respondsWithoutHistory: true,
		})
		a.submitExpecting(s)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerForm("rejection", "reject")
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.crashAnd(rebuildFromGit)

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		w.expect(w.get(books, "pay").Status.Verdict.AfterRejection, "the verdict of pay doesn't mention the rejection")
		a.expectTasks("pay", completed)
	},
}

// rejectPayment submits the job "pay" to an agent with a form, and rejects its question.
func (w *world) rejectPayment(s script) {
	w.setUp(traits{asksWithForm: true}).submitExpecting(s)
	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	w.answerForm("rejection", "reject")
}

func (w *world) expectTools(name string, want ...v1alpha1.ToolStatus) {
	got := w.get(books, name).Status.Tools
	w.expect(slices.Equal(got, want), "%s lists the tools %+v; want %+v", name, got, want)
}
