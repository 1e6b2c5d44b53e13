// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
)

// This file has an agent's form, the replies in words that users write for it, and the oracle for those.

// formScenarios answer the form of the job "pay" with a manifest. The oracle checks what the agent gets.
//
// Time is virtual. The task works for a minute before each question, and before its end.
var formScenarios = map[string]func(*world){
	"words approve and reject at a form": func(w *world) {
		a := w.askWithForm(traits{}, 2)

		w.answerForm("approval", "Approve")
		w.mustAwait(books, "approval", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerForm("rejection", "reject")

		w.mustAwait(books, "pay", v1alpha1.ReasonApprovalRejected)
		a.expectDecisions(true, false)
	},
	"words that don't fit a form are Rejected unsent, and the question stays open": func(w *world) {
		a := w.askWithForm(traits{}, 1)

		w.answerForm("misfit", "Approver is on leave, do not pay")

		w.expectWithinSeconds("misfit", v1alpha1.ReasonRejected)
		w.expectReason("pay", v1alpha1.ReasonInputRequired)
		a.expectArrivals(1) // the job

		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectDecisions(true)
	},
	"words for a form that wasn't stored are Rejected unsent": func(w *world) {
		a := w.askWithForm(traits{}, 1, func(s *v1alpha1.DelegationSpec) { s.Output.Store = v1alpha1.OutputNone })

		w.answerForm("approval", "approve")

		w.expectWithinSeconds("approval", v1alpha1.ReasonRejected)
		a.expectArrivals(1) // the job

		// Cleanup: the on-call user writes no data parts.
		w.run("kubectl delegation cancel -n books pay")
	},
	"words answer the form of a job that stores in a bucket": func(w *world) {
		a := w.askWithForm(traits{}, 1, inBucket)

		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectDecisions(true)
	},
	"words are replayed with the same body after a crash": func(w *world) {
		a := w.askWithForm(traits{deduplicates: true}, 1)
		a.loseApproval()

		w.crashAnd(keepCluster)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectDecisions(true)
	},
	"reply is sent with its job's request metadata": func(w *world) {
		a := w.askWithForm(traits{}, 1)

		w.answerForm("approval", "approve")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectCustomers("anna", "anna")
	},
	"reply's own request metadata replaces its job's": func(w *world) {
		a := w.askWithForm(traits{}, 1)

		w.answerForm("approval", "approve", forCustomer("ben"))

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectCustomers("anna", "ben")
	},
	"refinement inherits no request metadata": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay"}, forCustomer("anna"))

		a.submit(books, script{Name: "again"}, refining("pay"))

		w.mustAwait(books, "again", v1alpha1.ReasonCompleted)
		a.expectCustomers("anna", "")
	},
	"reply in doubt becomes Unknown if its job is deleted": func(w *world) {
		a := w.askWithForm(traits{deduplicates: true, private: true}, 1, orphaning)
		a.loseApproval(w.asData)

		w.deleteAndWait(books, "pay")

		w.mustAwait(books, "approval", v1alpha1.ReasonOutcomeUnknown)
		w.expectNeverRefused("approval")
	},
	"reply in doubt is not sent for the customer of another job with the same name": func(w *world) {
		a := w.askWithForm(traits{deduplicates: true, private: true}, 1, orphaning)
		a.loseApproval(w.asData)

		w.deleteAndWait(books, "pay")
		a.submitAs(books, "pay", script{Name: "other", Work: time.Minute}, forCustomer("ben"))

		w.mustAwait(books, "approval", v1alpha1.ReasonJournalInvalid)
		w.expectNeverRefused("approval")
		a.expectDecisions()
	},
	"reply in doubt keeps its body if its job is deleted and applied again": func(w *world) {
		a := w.askWithForm(traits{deduplicates: true, private: true}, 1, orphaning)
		a.loseApproval(w.asData)

		w.deleteAndWait(books, "pay")
		a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1}, payOptions...)
		time.Sleep(10 * time.Minute) // the recovery ends

		w.expectNeverRefused("approval")
	},
	"job shows its result soon after a crash during a blocking reply": func(w *world) {
		a := w.askWithForm(traits{deduplicates: true}, 1)
		a.deliverApproval()

		w.crashAnd(keepCluster)

		taskEnd := a.listTasksOf("pay")[0].lastStep().at
		w.expectEnd(books, "pay", time.Until(taskEnd)+time.Minute, v1alpha1.PhaseCompleted)
	},
}

// wordsInDoubtScenarios let each disaster strike while an approval is in doubt. A second question follows, which a
// repeated approval would answer.
func wordsInDoubtScenarios() map[string]func(*world) {
	agents := map[string]traits{
		"an agent that lists its tasks": {},
		"a deduplicating agent":         {deduplicates: true},
	}
	disasters := map[string]func(*world){
		"a crash":                      keepCluster,
		"a restore":                    restoreWithStatus,
		"a restore without the status": restoreWithoutStatus,
		"a rebuild from Git":           rebuildFromGit,
	}

	scenarios := map[string]func(*world){
		// Without a history, nothing shows that the reply has arrived.
		"words in doubt become Unknown if a restore has lost their question": func(w *world) {
			a := w.askWithForm(traits{deduplicates: true, hidesHistory: true}, 1)
			a.deliverApproval()

			w.crashAnd(restoreWithoutStatus)

			w.mustAwait(books, "approval", v1alpha1.ReasonOutcomeUnknown)
			w.expectNeverRefused("approval")
			a.expectDecisions(true)
		},
	}
	for agentName, kind := range agents {
		for disasterName, disaster := range disasters {
			situation := fmt.Sprintf("after %s at %s", disasterName, agentName)
			scenarios["words that have arrived count once "+situation] = arrivedWordsCountOnce(kind, disaster)
			scenarios["words that were lost count at most once "+situation] = lostWordsCountAtMostOnce(kind, disaster)
		}
	}
	return scenarios
}

func arrivedWordsCountOnce(kind traits, disaster func(*world)) func(*world) {
	return func(w *world) {
		a := w.askWithForm(kind, 2)
		a.deliverApproval()

		w.crashAnd(disaster)

		w.expectPhaseAfter(10*time.Minute, "approval", v1alpha1.PhaseCompleted)
		w.expectNeverRefused("approval")
		w.expectReason("pay", v1alpha1.ReasonInputRequired)
		a.expectDecisions(true)
	}
}

func lostWordsCountAtMostOnce(kind traits, disaster func(*world)) func(*world) {
	return func(w *world) {
		a := w.askWithForm(kind, 2)
		a.loseApproval()

		w.crashAnd(disaster)
		time.Sleep(10 * time.Minute) // the recovery ends

		w.expectNeverRefused("approval")
		if w.get(books, "approval").Status.Phase == v1alpha1.PhaseUnknown {
			a.expectDecisions()
		} else {
			a.expectDecisions(true)
		}
	}
}

// payOptions are those of the job "pay".
var payOptions = []option{withMessageID("m-1"), forCustomer("anna")}

// askWithForm submits the job "pay" to a blocking agent with a form, and waits for its first question.
func (w *world) askWithForm(kind traits, questions int, options ...option) *agent {
	kind.holdsResponse = true
	kind.asksWithForm = true
	a := w.setUp(kind)

	a.submit(books, script{Name: "pay", Work: time.Minute, Questions: questions}, slices.Concat(payOptions, options)...)
	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	return a
}

// deliverApproval returns while the agent works on the reply "approval", and holds its response.
func (a *agent) deliverApproval() {
	a.w.answerForm("approval", "approve")
	time.Sleep(5 * time.Second)
	a.expectDecisions(true)
}

// loseApproval returns when the reply "approval" is in doubt, and hasn't reached the agent.
func (a *agent) loseApproval(options ...option) {
	a.refuseMessages(http.StatusBadGateway, 5*time.Second)
	a.w.answerForm("approval", "approve", options...)
	a.w.mustAwait(books, "approval", v1alpha1.ReasonRecovering)
	a.expectDecisions()
}

// answerForm replies to the latest question of the job "pay".
func (w *world) answerForm(name, text string, options ...option) {
	job := w.get(books, "pay")
	w.replyInWords(name, job, job.Status.LatestQuestion(), text, options...)
}

// replyInWords applies the manifest of a reply.
func (w *world) replyInWords(name string, job *v1alpha1.Delegation, question *v1alpha1.Question, text string, options ...option) {
	var spec v1alpha1.DelegationSpec
	spec.AgentRef = job.Spec.AgentRef
	spec.MessageID = "m-" + name
	spec.Continues = &v1alpha1.QuestionReference{Name: job.Name, Digest: question.Digest}
	spec.Message.Parts = []v1alpha1.Part{{Text: &text}}
	for _, option := range options {
		option(&spec)
	}

	w.create(delegations, job.Namespace, name, nil, spec)
}

// asData adds the data part that the plugin would write to an approval, which the manager then sends as it is.
func (w *world) asData(s *v1alpha1.DelegationSpec) {
	question := w.get(books, "pay").Status.LatestQuestion()
	request := frameworks.ReadQuestion(question, v1alpha1.TaskStateInputRequired, []byte(frameworks.StoredRequest(question).Text))
	encoded := mustGet(request.Encode(forms.Answer{Decision: forms.Approve}))
	s.Message.Parts = append(s.Message.Parts, encoded.Parts...)
}

// replyWithAnyOf applies a reply with a new name, and one of some texts.
func (w *world) replyWithAnyOf(job *v1alpha1.Delegation, question *v1alpha1.Question, texts ...string) {
	d := w.newDice("words", job.Namespace, job.Name)
	w.replyInWords(fmt.Sprintf("%s-words-%x", job.Name, d.Uint32()), job, question, pick(d, texts...))
}

// asksWithForm reports whether a job's agent does.
func (w *world) asksWithForm(job *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(w.listAgents(), func(a *agent) bool { return a.asksWithForm && a.key.name == job.Spec.AgentRef.Name })
}

// expectDecisions expects the job "pay" to have had exactly these approvals and rejections.
func (a *agent) expectDecisions(want ...bool) {
	var got []bool
	for _, t := range a.listTasksOf("pay") {
		for _, r := range t.replies {
			got = append(got, r.formDecision == forms.Approve)
		}
	}

	a.w.expect(slices.Equal(got, want), "the agent has acted on the decisions %v; want %v", got, want)
}

// expectCustomers expects the request metadata of the messages that have arrived to name these customers.
func (a *agent) expectCustomers(want ...string) {
	var got []string
	for _, arrived := range a.listArrivals() {
		got = append(got, arrived.metadata.Get("customer").Str)
	}

	a.w.expect(slices.Equal(got, want), "the messages were for the customers %q; want %q", got, want)
}

// expectNeverRefused expects that no version of a reply has told its author to correct it.
func (w *world) expectNeverRefused(name string) {
	isRefused := func(d *v1alpha1.Delegation) bool {
		reason := d.Status.Reason()
		return d.Status.Phase == v1alpha1.PhaseRejected || reason == v1alpha1.ReasonRejected || reason == v1alpha1.ReasonInputChanged
	}

	for _, j := range w.readHistory().jobs {
		if refused := j.findFirst(isRefused); refused != nil && j.key.name == name {
			w.expect(false, "%s was %s; want neither Rejected nor InputChanged", name, describe(refused.delegation))
		}
	}
}

// questionParts returns the parts of the status message with which a task asks.
func (t *task) questionParts() []any {
	if !t.agent.asksWithForm {
		return textParts(t.question())
	}
	if t.agent.asksUntyped {
		return t.untypedQuestionParts()
	}

	mark := "adk_type"
	if t.agent.approvesNewestCall {
		mark = "kagent_type"
	}

	// The arguments are as large as the result, so that some forms need a store.
	tool := map[string]any{"name": "pay", "args": map[string]any{"for": t.result()}}
	return []any{map[string]any{
		"metadata": map[string]any{mark: "function_call", "adk_is_long_running": true},
		"data": map[string]any{
			"id":   t.question(),
			"name": "adk_request_confirmation",
			"args": map[string]any{"originalFunctionCall": tool, "toolConfirmation": map[string]any{"hint": t.question()}},
		},
	}}
}

// formResponse returns the function response in a message, if it has one.
func formResponse(message gjson.Result) gjson.Result {
	return message.Get(`parts.#(metadata.adk_type=="function_response").data`)
}

// formDecision returns the decision in a message's answer to either form, or "" if it has none.
func formDecision(message gjson.Result) forms.Decision {
	if formResponse(message).Get("response.result").Exists() {
		return forms.Approve // any text is a yes at an untyped question
	}

	switch formResponse(message).Get("response.confirmed").Raw {
	case "true":
		return forms.Approve
	case "false":
		return forms.Reject
	default:
		return forms.Decision(message.Get("parts.#.data.decision_type|0").Str)
	}
}

// checkReplyBodies checks each attempt of a reply, whether or not the agent has accepted it.
func (h *history) checkReplyBodies(a *agent) {
	bodies := map[string]string{}
	for _, arrived := range a.listArrivals() {
		if !arrived.isReply {
			continue
		}

		body := arrived.message.Raw + arrived.metadata.Raw
		if earlier, ok := bodies[arrived.messageID]; ok && earlier != body {
			h.violate(promiseOneBody, "a reply is sent as %s, and at %s as %s", earlier, h.when(arrived.at), body)
		}
		bodies[arrived.messageID] = body

		if a.asksWithForm {
			h.checkDecision(arrived)
		}
	}
}

// checkDecision checks that a form gets the decision that the words of a reply name, and nothing for other words.
func (h *history) checkDecision(arrived arrival) {
	sender := h.findSender(arrived.messageID, arrived.at)
	text := *sender.last().Spec.Message.Parts[0].Text

	got := formDecision(arrived.message)
	if got == "" || string(got) != strings.ToLower(text) {
		h.violate(promiseForm, "%s says %q, and is sent at %s as %s", sender, text, h.when(arrived.at), arrived.message.Get("parts"))
	}
}
