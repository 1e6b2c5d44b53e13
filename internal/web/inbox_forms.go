// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// submitInbox handles a reply, a decision or a jobAction. If it is refused, the user sees the current state and the
// reason.
func (v *visit) submitInbox(ctx context.Context) error {
	name := v.Request.PathValue("name")
	form := v.Request.PostForm

	var err error
	switch {
	case form.Has("resourceVersion"):
		err = v.submitOnce(ctx, formHandler{submit: v.submitDecision, hasTakenEffect: v.hasDecided}, name, form)
	case form.Has("seen"):
		err = v.submitAction(ctx, name, form)
	default:
		err = v.submitOnce(ctx, formHandler{submit: v.submitReply, hasTakenEffect: v.hasReplied}, name, form)
	}
	if err != nil {
		v.refuse(err)
		return v.showInbox(ctx)
	}

	return v.redirect(v.Link("inbox", name))
}

func (v *visit) submitReply(ctx context.Context, name string, form url.Values) error {
	q, err := compose.ReadQuestion(ctx, v.client, v.bucket, v.Namespace, name)
	if err != nil {
		return err
	}

	if err := q.Check(""); err != nil {
		return err
	}

	if form.Get("digest") != q.Digest {
		v.Request.PostForm = url.Values{"text": form["text"]} // no choice carries over to another question
		return compose.ErrChanged
	}

	if len(q.Warnings) > 0 && !form.Has("confirm") {
		return errors.New("the question is incomplete; confirm that you want to reply anyway")
	}

	answer, err := parseAnswer(q, form)
	if err != nil {
		return err
	}

	return createReply(ctx, v.client, q, answer, messageIDOf(form))
}

// sendValueChoice is the choice with which the user states that their input is the value for an untyped question.
const sendValueChoice = "value"

func parseAnswer(q *compose.Question, form url.Values) (forms.Answer, error) {
	answer := forms.Answer{
		Text:     formText(form),
		Decision: forms.Decision(form.Get("choice")),
		Values:   fieldValues(q, form),
	}
	if answer.Decision == sendValueChoice {
		answer.Decision = ""
		answer.Explicit = true
	}
	if len(q.Fields) > 0 && !q.Untyped() {
		answer.Explicit = true
		return answer, checkFields(q, answer)
	}
	if answer.Decision != "" {
		return answer, nil
	}

	if secret := form.Get("secret"); secret != "" {
		part, err := compose.ReferToSecret(secret + "/" + form.Get("key"))
		answer.Message.Parts = []v1alpha1.Part{part}
		return answer, err
	}

	needsText := !q.Approval && len(q.Fields) == 0
	if needsText && answer.Text == "" {
		return answer, errors.New("the reply is empty; enter some text")
	}

	return answer, nil
}

func formText(form url.Values) string {
	return strings.TrimSpace(withUnixLineEnds(form.Get("text")))
}

// dryRunReply checks whether RBAC and the admission policies allow the user to reply.
func (v *visit) dryRunReply(ctx context.Context, q compose.Question) error {
	q.Request = forms.Request{}
	q.WindowClosed = false
	return createReply(ctx, client.NewDryRunClient(v.client), &q, forms.Answer{Text: "dry run"}, "")
}

// createReply generates the messageID if it is empty.
func createReply(
	ctx context.Context, c client.Client, q *compose.Question, answer forms.Answer, messageID string,
) error {
	author, err := compose.CurrentUser(ctx, c)
	if err != nil {
		return err
	}
	answer.Author = author

	var draft v1alpha1.Delegation
	draft.Spec.MessageID = messageID
	d, err := q.Build(answer, draft)
	if err != nil {
		return err
	}

	return q.Create(ctx, c, d)
}

// decisionActions maps the form's values to the resolutions of an Unknown outcome.
var decisionActions = map[string]v1alpha1.ResolutionAction{
	"adopt":   v1alpha1.ResolutionAdopt,
	"resend":  v1alpha1.ResolutionResend,
	"done":    v1alpha1.ResolutionDone,
	"abandon": v1alpha1.ResolutionAbandon,
}

// submitDecision compares resource versions, so that the decision applies to the attempt that the user saw.
func (v *visit) submitDecision(ctx context.Context, name string, form url.Values) error {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return err
	}

	if d.ResourceVersion != form.Get("resourceVersion") || !state.NeedsDecision(d) {
		return errors.New("the Delegation has changed since you opened it; read it again")
	}

	decision := parseDecision(form)
	if decision.Action == v1alpha1.ResolutionAdopt && decision.TaskID == "" {
		return errors.New("the task id is missing; ask the agent's owner for it")
	}
	if decision.Action == v1alpha1.ResolutionResend && d.Spec.Cancel {
		return fmt.Errorf("%s was canceled, so its message isn't sent again", d.Name)
	}

	return resolve(ctx, v.client, d, decision)
}

// parseDecision returns a form's decision, without its author.
func parseDecision(form url.Values) compose.Decision {
	decision := compose.Decision{Action: decisionActions[form.Get("action")], Note: strings.TrimSpace(form.Get("note"))}
	if decision.Action == v1alpha1.ResolutionAdopt {
		decision.TaskID = strings.TrimSpace(form.Get("task"))
	}
	return decision
}

// dryRunDecision checks whether RBAC and the admission policies allow the user to decide.
func (v *visit) dryRunDecision(ctx context.Context, d *v1alpha1.Delegation) error {
	decision := compose.Decision{Action: v1alpha1.ResolutionAbandon}
	return resolve(ctx, client.NewDryRunClient(v.client), d.DeepCopy(), decision)
}

func resolve(ctx context.Context, c client.Client, d *v1alpha1.Delegation, decision compose.Decision) error {
	author, err := compose.CurrentUser(ctx, c)
	if err != nil {
		return err
	}
	decision.Author = author

	patch, err := decision.Apply(d)
	if err != nil {
		return err
	}

	return c.Patch(ctx, d, patch)
}
