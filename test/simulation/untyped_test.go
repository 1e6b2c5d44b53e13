// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has an agent's untyped question, and the oracle for the rejections that cancel its task. checkDecision
// checks that the agent gets none of them.

// untypedScenarios answer the untyped question of the job "pay".
//
// Time is virtual.
var untypedScenarios = map[string]func(*world){
	"rejection of an untyped question cancels the task and sends nothing": func(w *world) {
		a := w.askWithForm(traits{asksUntyped: true}, 1, withRetries(1))

		w.answerForm("rejection", "reject, too much")

		w.expectWithinSeconds("rejection", v1alpha1.ReasonCompleted)
		w.expectWithinSeconds("pay", v1alpha1.ReasonApprovalRejected)
		a.expectTasks("pay", canceled)
		a.expectArrivals(1) // the job
	},
	"rejection of an untyped question ends a job that the agent can't cancel, and blocks its context": func(w *world) {
		a := w.askWithForm(traits{asksUntyped: true, cantCancel: true, lookup: v1alpha1.LookupNone}, 1, inContext("c-1"))

		w.answerForm("rejection", "reject")
		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		w.answerForm("approval", "approve")
		a.submit(books, script{Name: "next"}, inContext("c-1"))

		w.mustAwait(books, "approval", v1alpha1.ReasonQuestionClosed)
		w.mustAwait(books, "next", v1alpha1.ReasonWaitingForContext)
		a.expectArrivals(1) // the job
	},
	"rejection of an untyped question outlasts a restore without the status": func(w *world) {
		a := w.askWithForm(traits{asksUntyped: true, cantCancel: true}, 1)
		w.answerForm("rejection", "reject")
		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)

		w.crashAnd(restoreWithoutStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		w.mustAwait(books, "rejection", v1alpha1.ReasonCompleted)
		a.expectArrivals(1) // the job
	},
	"forced retry follows the rejection of an untyped question": func(w *world) {
		w.askWithForm(traits{asksUntyped: true}, 1)
		w.answerForm("rejection", "reject")
		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)

		w.run("kubectl delegation retry -n books pay --force")
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"other words for an untyped question are Rejected unsent": func(w *world) {
		a := w.askWithForm(traits{asksUntyped: true}, 1)

		w.answerForm("misfit", "Please do not pay this")

		w.expectWithinSeconds("misfit", v1alpha1.ReasonRejected)
		w.expectMessage(books, "misfit", "write a value as JSON")
		a.expectArrivals(1) // the job

		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectDecisions(true)
	},
	"approval of an untyped question is replayed with the same body after a crash": func(w *world) {
		a := w.askWithForm(traits{asksUntyped: true, deduplicates: true}, 1)
		a.loseApproval()

		w.crashAnd(keepCluster)
		time.Sleep(10 * time.Minute) // the recovery ends

		w.expectReason("pay", v1alpha1.ReasonCompleted)
		a.expectDecisions(true)
	},
}

// untypedQuestionParts returns the RequestInput with which a task asks.
func (t *task) untypedQuestionParts() []any {
	return []any{map[string]any{
		"metadata": map[string]any{"adk_type": "function_call", "adk_is_long_running": true},
		"data": map[string]any{
			"id":   t.question(),
			"name": "adk_request_input",
			"args": map[string]any{"interruptId": t.question(), "message": t.question()},
		},
	}}
}

func hasCancelingRejection(d *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(d.Status.Questions, func(q v1alpha1.Question) bool { return q.Reply != nil && q.Reply.CancelsTask })
}

// isRestoredRejection reports whether a job has its rejection only from the journal, so that its status names no task.
func isRestoredRejection(d *v1alpha1.Delegation) bool {
	end := record.Read(d).End
	hasRejectedTask := end != nil && end.Task != "" && end.Reason == v1alpha1.ReasonApprovalRejected
	return hasRejectedTask && d.Status.TaskID == ""
}

// checkUnsentRejection checks that only a rejection completes without being sent.
func (h *history) checkUnsentRejection(j *job) {
	text := *j.last().Spec.Message.Parts[0].Text
	if !strings.HasPrefix(strings.ToLower(text), "reject") {
		h.contradictEnd(j, "%q was never sent", text)
	}
}

// checkEndAfterRejection checks a job whose task hasn't completed after a rejection that cancels it.
func (h *history) checkEndAfterRejection(j *job) {
	reason := j.last().Status.Reason()
	if reason != v1alpha1.ReasonApprovalRejected && reason != v1alpha1.ReasonTaskNotFound {
		h.contradictEnd(j, "a reply has rejected its untyped question")
	}
}
