// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// newestCallScenarios have an agent that applies an approval to the newest call of its context. An approval is safe
// only if no other task can be in that context.
var newestCallScenarios = map[string]func(*world){
	"approval of the newest call is sent if the agent lists its tasks": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupBestEffort)

		a.submit(books, paymentToApprove, withMessageID("m-1"), inContext("c-1"))

		a.expectApprovalIsSent()
	},
	"approval of the newest call is sent if the context derives from the job's UID": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)

		a.submit(books, paymentToApprove)

		a.expectApprovalIsSent()
	},
	"approval of the newest call is refused for a job with a messageId": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)

		a.submit(books, paymentToApprove, withMessageID("m-1"))

		a.expectOnlyRejectionIsSent()
	},
	"approval of the newest call is refused for a job with a contextId": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)

		a.submit(books, paymentToApprove, inContext("c-1"))

		a.expectOnlyRejectionIsSent()
	},
	"approval of the newest call is refused for a refinement": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)
		a.submit(books, script{Name: "draft"})

		a.submit(books, paymentToApprove, refining("draft"))

		a.expectOnlyRejectionIsSent()
	},
	"approval of the newest call is refused for a retry": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)
		a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1, Failures: 1}, withRetries(1))
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerForm("first", "approve")
		w.mustAwait(books, "pay", v1alpha1.ReasonRetrying)

		w.expectRefusedApproval()
	},
	"approval of the newest call is refused if it is handwritten": func(w *world) {
		a := w.setUpNewestCall(v1alpha1.LookupNone)

		a.submit(books, paymentToApprove, withMessageID("m-1"))

		w.expectRefusedApproval(func(s *v1alpha1.DelegationSpec) {
			decision := &apiextensionsv1.JSON{Raw: []byte(`{"decision_type":"approve"}`)}
			s.Message.Parts = append(s.Message.Parts, v1alpha1.Part{Data: decision})
		})
	},
}

var paymentToApprove = script{Name: "pay", Work: time.Minute, Questions: 1}

func (w *world) setUpNewestCall(lookup v1alpha1.LookupMode) *agent {
	return w.setUp(traits{asksWithForm: true, approvesNewestCall: true, lookup: lookup})
}

func (a *agent) expectApprovalIsSent() {
	a.w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

	a.w.answerForm("approval", "approve")

	a.w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	a.expectDecisions(true)
}

func (a *agent) expectOnlyRejectionIsSent() {
	a.w.expectRefusedApproval()

	a.w.answerForm("rejection", "reject")

	a.w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
	a.expectDecisions(false)
}

// expectRefusedApproval waits for the question of the job "pay", and expects both it and an approval to give the cause.
func (w *world) expectRefusedApproval(options ...option) {
	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	w.expectMessage(books, "pay", "can only be rejected")

	w.answerForm("approval", "approve", options...)

	w.expectWithinSeconds("approval", v1alpha1.ReasonRejected)
	w.expectMessage(books, "approval", "can only be rejected")
}
