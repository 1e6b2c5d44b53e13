// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has jobs that may start only between spec.notBefore and spec.notAfter.

var windowScenarios = map[string]func(*world){
	"jobs that wait for their start cause no writes and no calls": func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(time.Hour)
		idleCalls := len(a.contactsDuring(time.Now().Add(-30*time.Minute), time.Now()))

		created := time.Now()
		a.submitBatch(books, 20, script{Name: "change"}, notBefore(2*time.Hour))
		time.Sleep(time.Minute) // each job gets its status
		writes := w.countDelegationWrites()
		time.Sleep(30 * time.Minute)

		calls := len(a.contactsDuring(created, time.Now()))
		w.expect(calls <= idleCalls+1, "the agent got %d calls; want the %d that it gets without jobs", calls, idleCalls)

		w.restartManager()
		a.stopGateway(http.StatusServiceUnavailable, 20*time.Minute)
		time.Sleep(time.Hour)

		w.expectReason("change-19", v1alpha1.ReasonWaitingForStart)
		w.expect(writes == 2*20, "creating the jobs took %d writes; want two for each", writes)
		w.expect(w.countDelegationWrites() == writes, "the wait took %d writes; want none", w.countDelegationWrites()-writes)
		hasOtherCalls := slices.ContainsFunc(a.contactsDuring(created, time.Now()), func(c contact) bool {
			return !c.call.isPing() && c.call.method != methodGetCard
		})
		w.expect(!hasOtherCalls, "the agent got a call about a job; want none")

		time.Sleep(30 * time.Minute)
		a.expectStartedTasks(20)
	},
	"job starts on time after a crash, although its deliveryDeadline is shorter than its wait": func(w *world) {
		w.planPayment(notBefore(time.Hour), withDeliveryDeadline(time.Minute))

		w.crashAnd(keepCluster)

		w.expectPaymentToStart()
	},
	"job that is rebuilt before its start runs on time": func(w *world) {
		w.planPayment(notBefore(time.Hour), notAfter(2*time.Hour))

		w.crashAnd(rebuildFromGit)

		w.expectPaymentToStart()
	},
	"job that is restored before its start runs on time": func(w *world) {
		w.planPayment(notBefore(time.Hour))

		w.crashAnd(restoreWithVelero)

		w.expectPaymentToStart()
	},
	"job that is restored before its start can be started at once": func(w *world) {
		w.planPayment(notBefore(time.Hour))
		w.crashAnd(restoreWithVelero)
		w.mustAwait(books, "pay", v1alpha1.ReasonWaitingForStart)

		w.run(`kubectl patch delegation -n books pay -p '{"spec":{"notBefore":null}}'`)

		w.expectWithinSeconds("pay", v1alpha1.ReasonWorking)
	},
	"job that is restored after its start is Unknown": func(w *world) {
		a := w.planPayment(notBefore(time.Hour))

		w.crashAnd(func(w *world) {
			time.Sleep(time.Hour)
			restoreWithVelero(w)
		})

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		a.expectArrivals(0)
	},
	"job that is rebuilt inside its window finds its task": func(w *world) {
		a := w.setUp(traits{})
		a.submitPayment(notBefore(time.Minute), notAfter(time.Hour))
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		w.crashAnd(rebuildFromGit)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectArrivals(1)
	},
	"job isn't sent if no manager runs during its window": func(w *world) {
		a := w.planPayment(notBefore(time.Hour), notAfter(2*time.Hour))

		w.crashAnd(func(*world) { time.Sleep(2 * time.Hour) })

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseUndelivered)
		w.expectReason("pay", v1alpha1.ReasonUndelivered)
		a.expectArrivals(0)
	},
	"approval isn't sent after the window, until a user moves its end": func(w *world) {
		a := w.askAfterWindow()

		w.replyToPayment(firstReply, "approve")

		w.expectPhaseAfter(time.Minute, firstReply, v1alpha1.PhaseRejected)
		w.expectMessage(books, firstReply, "the window of Delegation pay closed")
		w.expectReason("pay", v1alpha1.ReasonInputRequired)
		a.expectArrivals(1)

		w.run(`kubectl patch delegation -n books pay -p '{"spec":{"notAfter":"2100-01-01T00:00:00Z"}}'`)
		w.replyToPayment("pay-reply-2", "approve")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"rejection is sent after the window": func(w *world) {
		a := w.askAfterWindow()

		w.replyToPayment(firstReply, "reject")

		w.mustAwait(books, firstReply, v1alpha1.ReasonCompleted)
		a.expectArrivals(2)
	},
	"message in doubt isn't replayed after the window, until a user resends it": func(w *world) {
		a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
		a.refuseMessages(http.StatusBadGateway, 20*time.Minute)
		a.submitPayment(notBefore(time.Minute), notAfter(10*time.Minute))

		w.expectPhaseAfter(time.Hour, "pay", v1alpha1.PhaseUnknown)
		w.expectMessage(books, "pay", "window has closed")
		a.expectStartedTasks(0)

		w.run("kubectl delegation resolve -n books pay --resend")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"job that gets a 429 ends when its window closes, and runs if a user retries it": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusTooManyRequests, 20*time.Minute)
		a.submitPayment(notBefore(time.Minute), notAfter(10*time.Minute))

		w.expectPhaseAfter(10*time.Minute+5*time.Second, "pay", v1alpha1.PhaseUndelivered)
		time.Sleep(15 * time.Minute) // the agent recovers
		a.expectStartedTasks(0)

		w.run("kubectl delegation retry -n books pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"job is retried inside its window, and says why it isn't afterwards": func(w *world) {
		a := w.setUp(traits{})
		payment := script{Name: "pay", Work: 5 * time.Minute, Failures: 2}
		a.submit(books, payment, withRetries(2), notBefore(time.Hour), notAfter(70*time.Minute))

		w.expectPhaseAfter(2*time.Hour, "pay", v1alpha1.PhaseFailed)
		w.expectMessage(books, "pay", "a retry that would begin after spec.notAfter")
		a.expectTasks("pay", failed, failed)
	},
	"job that waits for its start holds up neither its context nor the queue": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "later"}, inContext("c-1"), notBefore(5*time.Minute))
		a.submit(books, script{Name: "sooner"}, inContext("c-1"))

		w.expectWithinSeconds("sooner", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "later", v1alpha1.ReasonCompleted)
	},
	"run isn't sent after its starting deadline, which an edit changes only for later runs": func(w *world) {
		a := w.setUp(traits{})
		w.setSuspend("remoteagent", platform, "shared", true)
		a.schedule(books, script{Name: "report"}, v1alpha1.ConcurrencyForbid)
		w.setStartingDeadline(books, "report", 30)
		w.mustAwait(books, "report-20000101-0002z", v1alpha1.ReasonSuspended)

		w.setStartingDeadline(books, "report", 3600)
		w.expectPhaseAfter(time.Minute, "report-20000101-0002z", v1alpha1.PhaseUndelivered)
		w.expectMessage(books, "report-20000101-0002z", "startingDeadlineSeconds")

		time.Sleep(2 * time.Minute) // the next run waits for a minute
		w.setSuspend("remoteagent", platform, "shared", false)
		w.mustAwait(books, "report-20000101-0004z", v1alpha1.ReasonCompleted)
	},
}

func notBefore(delay time.Duration) option {
	start := &metav1.Time{Time: time.Now().Add(delay)}
	return func(s *v1alpha1.DelegationSpec) { s.NotBefore = start }
}

// planPayment submits the job "pay" to an agent that promises nothing, and lets it wait for its start for a while.
func (w *world) planPayment(options ...option) *agent {
	a := w.setUp(ordinary)
	a.submitPayment(options...)
	w.mustAwait(books, "pay", v1alpha1.ReasonWaitingForStart)

	time.Sleep(10 * time.Minute)
	return a
}

// askAfterWindow lets the job "pay" ask inside its window, and waits until that has closed.
func (w *world) askAfterWindow() *agent {
	a := w.setUp(traits{asksWithForm: true})
	a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, notBefore(time.Minute), notAfter(10*time.Minute))
	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

	time.Sleep(10 * time.Minute)
	return a
}

func (w *world) replyToPayment(name, text string) {
	job := w.get(books, "pay")
	w.replyInWords(name, job, job.Status.OpenQuestion(), text)
}

func (w *world) expectPaymentToStart() {
	time.Sleep(time.Until(w.get(books, "pay").Spec.NotBefore.Time))
	w.expectWithinSeconds("pay", v1alpha1.ReasonWorking)
}

func (w *world) setStartingDeadline(namespace, name string, seconds int) {
	w.run(`kubectl patch delegationschedule -n %s %s -p '{"spec":{"startingDeadlineSeconds":%d}}'`, namespace, name, seconds)
}

// countDelegationWrites includes the creations.
func (w *world) countDelegationWrites() (count int) {
	for _, j := range w.readHistory().jobs {
		count += len(j.versions)
	}
	return count
}

// inventWindow returns an option that may give a job a start time, and perhaps an end. The times are fixed, as in a
// manifest that is applied again.
func (t team) inventWindow(name string) option {
	d := t.w.newDice("window", name)
	if !d.chance(15) {
		return func(*v1alpha1.DelegationSpec) {}
	}

	opens := &metav1.Time{Time: time.Now().Add(d.between(time.Second, 2*time.Minute))}
	closes := pick(d, nil, &metav1.Time{Time: opens.Add(d.between(2*time.Second, 2*time.Minute))})

	return func(s *v1alpha1.DelegationSpec) {
		s.NotBefore = opens
		s.NotAfter = closes
	}
}

// checkWindow checks that a message that the agent certainly doesn't have gets no attempt outside its window. A retry
// that a user has requested is exempt from spec.notAfter.
func (h *history) checkWindow(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	if !beginsUnsentAttempt(old, d) {
		return
	}

	if d.Spec.NotBefore != nil && v.at.Before(d.Spec.NotBefore.Time) {
		h.violate(promiseWindow, "%s gets attempt %d at %s, before its notBefore", j, readAttempt(d), h.when(v.at))
	}

	if d.Spec.NotAfter == nil || journalField(d, "retry.requested").Bool() {
		return
	}

	end := d.Spec.NotAfter.Time
	if journalField(d, "started").Time().After(end) || h.noticedBy(v.at).After(end) {
		h.violate(promiseWindow, "%s gets attempt %d at %s, after its notAfter", j, readAttempt(d), h.when(v.at))
	}
}

// beginsUnsentAttempt reports whether a write journals an attempt of a message that the agent certainly doesn't have.
func beginsUnsentAttempt(old, d *v1alpha1.Delegation) bool {
	isCopied := hasInheritedAttempt(d) || journalField(d, "presumed").Bool()
	if readAttempt(d) <= readAttempt(old) || isCopied {
		return false
	}

	state := old.Status.Delivery.State
	if readAttempt(old) == 0 {
		return state != v1alpha1.DeliveryInDoubt
	}
	return state == v1alpha1.DeliveryNotAccepted && int64(old.Status.Attempts) == readAttempt(old)
}
