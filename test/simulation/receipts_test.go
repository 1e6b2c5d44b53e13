// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// ordinary is an agent that neither deduplicates nor lists, so that only a receipt can prevent a second task.
var ordinary = traits{lookup: v1alpha1.LookupNone}

// receiptScenarios delete a job that has a messageId, and apply it again. The oracle checks that no second task begins.
var receiptScenarios = map[string]func(*world){
	"reapplied job gets the result of the earlier task, and says who sent the message": func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		a.reapplyPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		const want = "sent by a deleted job at 2000-01-01T00:00:0"
		summary := w.get(books, "pay").Status.Summary
		w.expect(strings.HasPrefix(summary, want), "the summary is %q; want it to begin with %q", summary, want)
	},
	"reapplied job resumes although the agent's queue stands still": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.submit(books, script{Name: "audit", Work: 5 * time.Minute})
		a.awaitTaskOf("audit")

		a.reapplyPayment()

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
	},
	"reapplied job follows a running task at a shared agent that shows no history": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, hidesHistory: true})
		a.submitPayment(orphaning)
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		a.reapplyPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"reapplied job ends with the recorded outcome if the agent responds to its polls with errors": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, reportsLostAsInternal: true})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.forgetTasks()

		a.reapplyPayment()

		w.expectPhaseAfter(90*time.Second, "pay", v1alpha1.PhaseCompleted)
	},
	"reapplied job doesn't repeat the retry that its predecessor has completed": func(w *world) {
		a := w.setUp(ordinary)
		pay := script{Name: "pay", Work: time.Second, Failures: 1}
		a.submit(books, pay, withMessageID("m-1"))
		w.mustAwait(books, "pay", v1alpha1.ReasonFailed)
		w.deleteAndWait(books, "pay")
		a.submit(books, pay, withMessageID("m-1"), withRetries(1))
		w.mustAwait(books, "pay", v1alpha1.ReasonFailed) // the receipt's outcome wins over spec.retry
		w.run("kubectl delegation retry -n books pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")

		a.submit(books, pay, withMessageID("m-1"), withRetries(1))

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", failed, completed)
	},
	"reapplied job stays Unknown until the user resends it": func(w *world) {
		a := w.setUp(ordinary)
		a.refuseMessages(http.StatusInternalServerError, 10*time.Second)
		a.submitPayment(safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonRecovering)

		a.reapplyPayment(safeToRepeat)

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		a.expectArrivals(1)

		w.run("kubectl delegation resolve -n books pay --resend")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectSummary("pay", "") // it no longer mentions the deleted job
	},
	"reapplied job whose input is lost continues uncompared": func(w *world) {
		a := w.setUp(ordinary)
		a.submit(books, script{Name: "extract"}, withMessageID("m-0"))
		a.submitPayment(withResultOf("extract"))
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "extract")
		a.forgetTasks()

		a.submit(books, script{Name: "extract"}, withMessageID("m-0"))
		a.reapplyPayment(withResultOf("extract"))

		w.mustAwait(books, "pay", v1alpha1.ReasonResultMissing)
		w.expectUncompared("pay")
	},
	"reapplied job that is canceled while it waits for an input cancels the earlier task": func(w *world) {
		a := w.reapplyWithoutInput()

		w.run("kubectl delegation cancel -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
		a.expectTasks("pay", canceled)
	},
	"reapplied job waits for an input only until its delivery deadline": func(w *world) {
		w.reapplyWithoutInput(withDeliveryDeadline(2 * time.Minute))

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectUncompared("pay")
	},
	"reapplied job doesn't become Undelivered while its RemoteAgent is missing": func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.run("kubectl delete remoteagent -n %s shared", platform)
		time.Sleep(10 * time.Second) // the deletion ends

		a.reapplyPayment(withDeliveryDeadline(time.Minute))
		w.mustAwait(books, "pay", v1alpha1.ReasonWaitingForObjects)
		w.expectMessage(books, "pay", "already sent")
		w.expectPhaseAfter(2*time.Minute, "pay", v1alpha1.PhaseSending)

		a.register()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"inherited cancellation is Stalled": func(w *world) {
		a := w.cancelPayment()

		a.reapplyPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCancellationInherited)
	},
	"inherited cancellation of a forgotten task is Ready only with spec.cancel": func(w *world) {
		a := w.cancelPayment()
		a.forgetTasks()

		a.reapplyPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCancellationInherited)

		a.reapplyPayment(func(s *v1alpha1.DelegationSpec) { s.Cancel = true })
		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)

		a.reapplyPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCancellationInherited)
	},
	"job whose finished task a lookup has found leaves a receipt too": func(w *world) {
		a := w.setUp(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")
		w.deleteReceipts()

		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.forgetTasks()

		a.reapplyPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonResultMissing)
	},
	"rejected job leaves the receipt of the sent one alone": func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")
		a.submit(books, script{Name: "pay", Work: time.Hour}, withMessageID("m-1"))
		w.mustAwait(books, "pay", v1alpha1.ReasonMessageIDInUse)

		a.reapplyPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"deletion waits for a receipt that keeps failing":   deletionWaitsDuring(errWebhookDown),
	"deletion waits for a receipt that a quota refuses": deletionWaitsDuring(forbidReceipt("exceeded quota")),
	"deletion needs no receipt in a terminating namespace": deletionEndsDespite(
		forbidReceipt("the namespace is being terminated", metav1.StatusCause{Type: corev1.NamespaceTerminatingCause})),
	"deletion needs no receipt whose CRD is terminating": deletionEndsDespite(
		forbidReceipt("create not allowed while custom resource definition is terminating")),
	"deletion needs no receipt whose CRD is gone": deletionEndsDespite(
		apierrors.NewNotFound(objectKey{resource: receipts}.groupResource(), "")),
	"reapplied job in another conversation is rejected, even with force": func(w *world) {
		inContext := func(id string) option { return func(s *v1alpha1.DelegationSpec) { s.ContextID = id } }
		a := w.setUp(ordinary)
		a.submitPayment(inContext("customer-a"))
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		a.reapplyPayment(inContext("customer-b"))
		w.mustAwait(books, "pay", v1alpha1.ReasonMessageIDInUse)
		w.run("kubectl delegation retry -n books pay --force")

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseRejected)
		a.expectArrivals(1)
	},
}

func forbidReceipt(why string, causes ...metav1.StatusCause) error {
	err := apierrors.NewForbidden(objectKey{resource: receipts}.groupResource(), "", errors.New(why))
	err.ErrStatus.Details.Causes = causes
	return err
}

func deletionWaitsDuring(receiptError error) func(*world) {
	return func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.failReceipts(receiptError)

		w.run("kubectl delete delegation -n books pay")
		w.expectPhaseAfter(2*deletionTimeout, "pay", v1alpha1.PhaseCompleted)

		w.failReceipts(nil)
		a.reapplyPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectArrivals(1)
	}
}

func deletionEndsDespite(receiptError error) func(*world) {
	return func(w *world) {
		w.setUp(ordinary).submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.failReceipts(receiptError)

		w.run("kubectl delete delegation -n books pay")

		w.expectPhaseAfter(time.Second, "pay", noPhase) // the job is gone
	}
}

// submitPayment creates the job "pay", which has a messageId and works for a minute.
func (a *agent) submitPayment(options ...option) {
	a.submit(books, script{Name: "pay", Work: time.Minute}, append(options, withMessageID("m-1"))...)
}

func (a *agent) reapplyPayment(options ...option) {
	isGone := a.w.deleteAndWait(books, "pay")
	a.w.expect(isGone, "the deletion of the job doesn't end")

	a.submitPayment(options...)
}

// cancelPayment starts the job "pay", and cancels its task.
func (w *world) cancelPayment() *agent {
	a := w.setUp(ordinary)
	a.submitPayment()
	w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

	w.run("kubectl delegation cancel -n books pay")
	w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
	return a
}

// reapplyWithoutInput recreates the running job "pay" after the job that provided its input was deleted.
func (w *world) reapplyWithoutInput(options ...option) *agent {
	a := w.setUp(ordinary)
	pay := script{Name: "pay", Work: 5 * time.Minute}
	options = append(options, withMessageID("m-1"), withResultOf("extract"), orphaning)

	a.submit(books, script{Name: "extract"})
	a.submit(books, pay, options...)
	w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
	w.deleteAndWait(books, "pay")
	w.deleteAndWait(books, "extract")

	a.submit(books, pay, options...)
	w.mustAwait(books, "pay", v1alpha1.ReasonWaitingForObjects)
	w.expectMessage(books, "pay", "already sent")
	return a
}

func (w *world) expectUncompared(name string) {
	d := w.get(books, name)
	w.expect(state.HasUncomparedTask(d), "%s has the conditions %v; want Delivered to be Uncompared", name, d.Status.Conditions)
}

// deleteAndWait deletes a Delegation, and reports whether it is gone within ten minutes.
func (w *world) deleteAndWait(namespace, name string) bool {
	w.run("kubectl delete delegation -n %s %s", namespace, name)

	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if w.get(namespace, name).Name == "" {
			return true
		}
	}
	return false
}

func (w *world) deleteReceipts() {
	all, _ := w.api.list(objectKey{resource: receipts}, "")
	for _, v := range all {
		w.run("kubectl delete delegationreceipt -n %s %s", v.key.namespace, v.key.name)
	}
}

func (w *world) failReceipts(err error) {
	w.changeFaults(func(f *faults) { f.receiptError = err })
}

// checkRecordedOutcome checks that a job which has ended from a receipt, without a task, claims no work that the agent
// hasn't done, unless a user has found it done.
func (h *history) checkRecordedOutcome(j *job) {
	status := &j.last().Status
	if status.Phase != v1alpha1.PhaseCompleted || isResolvedAsDone(j.last()) {
		return
	}

	completedAtAgent := slices.ContainsFunc(h.tasks, func(t *task) bool {
		return t.messageID == status.Delivery.MessageID && t.stepAt(h.end).state == completed
	})
	if !completedAtAgent {
		h.violate(promiseTruth, "%s is Completed from a receipt, but no task of its message has completed", j)
	}
}
