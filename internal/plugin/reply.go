// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/reply"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// replyCommand is kubectl delegation reply.
type replyCommand struct {
	*plugin
	draft           *draft
	approve, reject bool
	choices         []string
	// number and digest identify the question that the user has read.
	number     int32
	digest     string
	ahead, yes bool
}

const replyExample = `  # Show the question, and the command that replies to exactly this question
  %[1]s reply deploy

  %[1]s reply deploy --approve --question 1
  %[1]s reply deploy --reject 'Not on a Friday'
  %[1]s reply deploy --choice region=eu --choice replicas=3`

func (p *plugin) reply() *cobra.Command {
	r := &replyCommand{plugin: p, draft: newDraft()}
	c := &cobra.Command{
		Use: "reply NAME [--approve | --reject] [--choice VALUE] [TEXT]", Short: "Reply to an agent's question",
		Long: "Show the question of a Delegation's task, and create the reply to it. The reply is sent only to this\n" +
			"question. Of two replies to one question, only the first is created.",
		Example:           fmt.Sprintf(replyExample, p.called),
		Args:              p.checkArgCount(1, 2, "NAME"),
		RunE:              func(c *cobra.Command, args []string) error { return r.run(c.Context(), args) },
		ValidArgsFunction: p.completeNames(delegations(state.HasOpenQuestion), 1),
	}
	f := c.Flags()
	f.BoolVar(&r.approve, "approve", false, "approve what the agent asks for")
	f.BoolVar(&r.reject, "reject", false, "reject what the agent asks for; TEXT is the reason")
	f.StringArrayVar(&r.choices, "choice", nil, "VALUE, or FIELD=VALUE if there are several fields; may be repeated")
	f.Int32Var(&r.number, "question", 0, "reply only to the question of this number")
	f.StringVar(&r.digest, "digest", "", "reply only if the question's digest begins with this")
	f.BoolVar(&r.ahead, "ahead", false, "reply to the first question without a reply, even if it isn't asked yet")
	f.BoolVar(&r.yes, "yes", false, "reply even if a part of the question is unreadable, changed or truncated")
	f.StringVar(&r.draft.Name, "name", "", "name of the new Delegation, with --ahead; NAME-reply-N by default")
	c.MarkFlagsMutuallyExclusive("approve", "reject")
	c.MarkFlagsMutuallyExclusive("ahead", "digest")
	r.draft.bind(c)
	return c
}

func (r *replyCommand) run(ctx context.Context, args []string) error {
	d := r.draft
	if d.Name != "" && !r.ahead {
		return &compose.Error{Field: "--name", Problem: "a reply is named after its question, so that there is only one",
			Remedy: "leave it out, or give --ahead"}
	}
	if err := d.output.check(); err != nil {
		return err
	}
	k, err := r.connect()
	if err != nil {
		return err
	}
	q, err := r.readQuestion(ctx, k, parseNames(args)[0])
	if err != nil {
		return explainClosed(k, q, err)
	}
	r.showQuestion(k, q)
	d.Written, d.message.Texts = k.named, append(args[1:], d.message.Texts...)
	answer, err := r.readAnswer(q)
	if err != nil {
		return err
	}
	author := "" // somebody else applies a manifest from Git
	if !d.output.isClientDryRun() {
		if author, err = reply.FindAuthor(ctx, k); err != nil {
			return explain(err)
		}
	}
	object, err := q.Build(answer, author)
	if err != nil {
		return fmt.Errorf("%w\nTo reply: %s", err, suggestReply(k, q))
	}
	if len(q.Warnings) > 0 {
		if err := r.askConfirmation(ctx, "Reply anyway?", r.yes); err != nil {
			return err
		}
	}
	if d.output.isClientDryRun() {
		return r.printObject(d.output, object)
	}
	if err := q.Create(ctx, k, object, d.output.create()...); err != nil {
		return explainClosed(k, q, err)
	}
	return r.showCreated(ctx, k, d, object)
}

// readQuestion returns the question that the flags mean. If it takes no reply, it also returns an error.
func (r *replyCommand) readQuestion(ctx context.Context, k *cluster, name string) (*reply.Question, error) {
	q, err := reply.Read(ctx, k, k.namespace, name)
	if err != nil {
		return nil, err
	}
	if !r.ahead {
		return q, q.Check(r.number, r.digest)
	}
	number := r.number
	if number == 0 && q.IsAsked && q.Reply != nil {
		number = q.Number + 1
	}
	if number > q.Number {
		if q, err = reply.ReadAhead(ctx, k, q.Delegation, number); err != nil {
			return nil, err
		}
	}
	q.Digest = "" // the reply was written without the question
	if err := q.Check(number, ""); !errors.Is(err, reply.ErrNotAsked) {
		return q, err
	}
	return q, nil
}

// explainClosed adds the remedy if a question takes no reply.
func explainClosed(k *cluster, q *reply.Question, err error) error {
	switch {
	case errors.Is(err, reply.ErrEnded):
		return fmt.Errorf("%w: %s TEXT follows it up with a new task", err, k.prompt.Command("refine", q.Delegation))
	case errors.Is(err, reply.ErrChanged):
		return fmt.Errorf("%w: %s shows what the agent asks now", err, k.prompt.Command("reply", q.Delegation))
	case errors.Is(err, reply.ErrNotAsked):
		return fmt.Errorf("%w: --ahead creates a reply that is sent when it asks", err)
	case errors.Is(err, reply.ErrReplied):
		return fmt.Errorf("%w. --ahead --question %d replies to the next one. If that reply is done or stuck and the "+
			"task still asks: kubectl delete delegation -n %s %s", err, q.Number+1, q.Reply.Namespace, q.Reply.Name)
	}
	return explain(err)
}

// showQuestion prints everything that the reply refers to. It shortens no text and no argument of a call.
func (r *replyCommand) showQuestion(k *cluster, q *reply.Question) {
	if !q.IsAsked {
		r.note("The reply is sent when %s asks question %d.", q.Delegation.Name, q.Number)
		return
	}
	lines := []string{fmt.Sprintf("%s asks: %s", q.Delegation.Name, q.Text)}
	for _, call := range q.Calls {
		lines = append(lines, fmt.Sprintf("  call   %s %s", call.Name, escapeControls(call.Arguments)))
	}
	for _, field := range q.Fields {
		values := cmp.Or(strings.Join(field.Choices, " | "), field.Type, "JSON")
		if field.IsMultiple {
			values += ", several"
		}
		if !field.IsRequired {
			values += ", optional"
		}
		lines = append(lines, strings.TrimRight(fmt.Sprintf("  field  %s (%s) %s", field.Name, values, field.Label), " "))
	}
	for _, part := range q.Parts {
		if !part.IsInQuestion && part.Err == nil && (part.Name != "metadata.json" || part.ArtifactID != "") {
			show := fmt.Sprintf("%s --show question-%d-%s", k.prompt.Command("artifacts", q.Delegation), q.Number, part.Name)
			lines = append(lines, "  part   "+cmp.Or(part.URL, show))
		}
	}
	for _, warning := range q.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	r.note("%s", agent.CleanText(strings.Join(lines, "\n")))
}

// readAnswer turns the flags into an answer to the question's form.
func (r *replyCommand) readAnswer(q *reply.Question) (a reply.Answer, err error) {
	a.Options, a.Values = r.draft.Options, map[string][]string{}
	message := r.draft.message
	if r.approve {
		a.Decision = reply.Approve
	} else if r.reject {
		a.Decision = reply.Reject
	}
	for _, choice := range r.choices {
		name, value, hasName := strings.Cut(choice, "=")
		switch {
		case len(q.Fields) == 0:
			message.Texts = append(message.Texts, choice)
		case hasName && slices.ContainsFunc(q.Fields, func(f reply.Field) bool { return f.Name == name }):
			a.Values[name] = append(a.Values[name], value)
		case len(q.Fields) == 1:
			a.Values[q.Fields[0].Name] = append(a.Values[q.Fields[0].Name], choice)
		default:
			return a, &compose.Error{Field: "--choice", Problem: fmt.Sprintf("%q names none of the fields", choice),
				Remedy: "write FIELD=VALUE"}
		}
	}
	if len(message.Texts) > 0 {
		a.Text, message.Texts = message.Texts[0], message.Texts[1:]
	}
	a.Message, err = message.Collect(r.readFile)
	return a, err
}

// suggestReply returns the command that replies to exactly this question.
func suggestReply(k *cluster, q *reply.Question) string {
	command := fmt.Sprintf("%s --question %d", k.prompt.Command("reply", q.Delegation), q.Number)
	if !q.IsAsked {
		command += " --ahead"
	} else if q.Digest != "" {
		command += fmt.Sprintf(" --digest %.23s", q.Digest)
	}
	if len(q.Fields) > 0 {
		command += " --choice FIELD=VALUE"
	}
	switch {
	case q.IsApproval:
		return command + " (--approve | --reject)"
	case len(q.Fields) > 0:
		return command
	case q.Delegation.Status.Phase == v1alpha1.PhaseAuthRequired:
		return command + " --from-secret SECRET/KEY"
	}
	return command + " TEXT"
}

// dropVoidClaims returns the list without the claims of replies that were deleted or ended unaccepted. The operator
// gives their questions to the next reply.
func (k *cluster) dropVoidClaims(ctx context.Context, list []v1alpha1.Delegation) ([]v1alpha1.Delegation, error) {
	list = slices.Clone(list)
	for i := range list {
		d, holder := &list[i], &v1alpha1.Delegation{}
		if !state.IsAsking(d) || d.Status.AnsweredBy == nil {
			continue
		}
		err := k.Get(ctx, client.ObjectKey{Namespace: d.Namespace, Name: d.Status.AnsweredBy.Name}, holder)
		if client.IgnoreNotFound(err) != nil {
			return nil, explain(err)
		}
		if !state.HasClaim(holder, d.Status.AnsweredBy) {
			d.Status.AnsweredBy = nil
		}
	}
	return list, nil
}

func (p *plugin) refine() *cobra.Command {
	d := newDraft()
	var also []string
	c := &cobra.Command{
		Use: "refine NAME [TEXT]", Short: "Follow up a Delegation's result with a new task",
		Long: "Create a Delegation that refines others: a new task in the same context that refers to theirs. It is\n" +
			"sent once they are done.",
		Example: fmt.Sprintf("  %[1]s refine reconcile-2026-09 'Leave out bank fees' --name revise-2026-09", p.called),
		Args:    p.checkArgCount(1, 2, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			return p.createRefinement(c.Context(), d, args, also)
		},
		ValidArgsFunction: p.completeNames(delegations(nil), 1),
	}
	c.Flags().StringVar(&d.Name, "name", "",
		"name of the new Delegation; NAME-refine-N by default, with the first N that is free")
	c.Flags().StringArrayVar(&also, "also", nil, "another Delegation that it refines; may be repeated")
	d.bind(c)
	completeFlag(c, "also", p.completeNames(delegations(nil), 0))
	return c
}

func (p *plugin) createRefinement(ctx context.Context, d *draft, args, also []string) error {
	k, err := p.connect()
	if err != nil {
		return err
	}
	target, err := k.delegation(ctx, parseNames(args)[0])
	if err != nil {
		return err
	}
	d.Agent, d.Refines = target.AgentKey().String(), append([]string{target.Name}, parseNames(also)...)
	if d.Name == "" {
		taken, err := delegations(nil)(ctx, k)
		if err != nil {
			return explain(err)
		}
		for n := 1; d.Name == "" || slices.Contains(taken, d.Name); n++ {
			d.Name = fmt.Sprintf("%s-refine-%d", target.Name, n)
		}
	}
	if !target.Status.Phase.Finished() {
		p.note("%s", screen.Line(fmt.Sprintf("%s is not done; this is sent once it is.", target.Name), 200))
	}
	d.message.Texts = append(args[1:], d.message.Texts...)
	return p.submit(ctx, d)
}
