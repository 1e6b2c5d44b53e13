// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// replyCommand implements kubectl delegation reply.
type replyCommand struct {
	draft
	approve bool
	reject  bool
	choices []string
	// values are like choices, but an untyped question takes them as they are.
	values []string
	// digest identifies the question that the user has read. If it is empty, the reply is for the open question.
	digest string
}

const replyLong = `Reply to an agent's question. With only NAME, the command shows the question and, on a terminal,
prompts for your reply. Send credentials with --from-secret. With --wait, it follows the job and prints its result.

A reply is sent only to the question that it was written for. Without --digest, that is the open question: the command
prints it and, on a terminal, asks for confirmation. Only the first reply to a question is created.
An approval takes no text or file. Without --request-metadata, a reply is sent with its job's.

Anyone who can create Delegations can reply, unless the approver policy is installed: see kubectl delegation check.

For the forms of ADK, kagent, LangGraph, Mastra, Strands and Structured Input, the command shows the tool calls and
fields, and encodes the reply as the agent expects. A decision covers all calls. For any other form, write the reply
with --part, --metadata and --extension.

At an untyped question, such as a bare LangGraph interrupt, the agent may take any text as a yes. There, --reject sends
nothing and cancels the task, and any answer but approve needs --value.`

const replyExample = `  # Read the question and type your reply
  kubectl delegation reply deploy

  kubectl delegation reply deploy --approve --digest 3ac00597d78be22c
  kubectl delegation reply deploy --reject 'Not on a Friday'
  kubectl delegation reply deploy --choice region=eu --choice replicas=3
  kubectl delegation reply deploy --value Lisbon
  kubectl delegation reply deploy --part '{"data": {"id": "c-7", "ok": true}, "metadata": {"type": "response"}}'

  # A manifest for Git, which the GitOps tool's account applies
  kubectl delegation reply deploy --approve --author system:serviceaccount:shop:flux --dry-run=client -o yaml`

func (p *plugin) reply() *cobra.Command {
	r := &replyCommand{draft: draft{plugin: p}}
	c := &cobra.Command{
		Use:               "reply NAME [TEXT | --approve | --reject [TEXT]] [--choice VALUE | --value VALUE]",
		Short:             "Reply to an agent's question",
		Long:              replyLong,
		Example:           replyExample,
		SuggestFor:        []string{"approve", "reject", "answer"},
		RunE:              p.action(1, 2, r.run),
		ValidArgsFunction: p.completeDelegations(1, state.HasOpenQuestion),
	}

	f := c.Flags()
	f.BoolVar(&r.approve, "approve", false, "approve the agent's request")
	f.BoolVar(&r.reject, "reject", false, "reject the agent's request; TEXT is the reason")
	f.StringArrayVar(&r.choices, "choice", nil, "VALUE, or FIELD=VALUE if there are several fields")
	f.StringArrayVar(&r.values, "value", nil, "like --choice, for an untyped question; a `VALUE` is JSON or else a string")
	markFlagsRepeatable(f, "choice", "value")
	f.StringVar(&r.digest, "digest", "", "reply only to the question with this `DIGEST`")
	f.StringVar(&r.Spec.Author, "author", "", "with --dry-run=client, the `ACCOUNT` that will apply the manifest")
	f.BoolVarP(&r.yes, "yes", "y", false, "don't ask, even if a part of the question is unreadable, changed or truncated")
	c.MarkFlagsMutuallyExclusive("approve", "reject")
	c.MarkFlagsMutuallyExclusive("value", "reject")
	c.MarkFlagsMutuallyExclusive("value", "choice")
	r.bind(c)

	return c
}

func (r *replyCommand) run(ctx context.Context, args []string) error {
	texts := args[1:]
	if err := r.validateReply(ctx, texts); err != nil {
		return err
	}

	q, err := r.readOpenQuestion(ctx, trimKind(args[0]), r.digest)
	if err != nil {
		return err
	}

	hasAnswer := len(texts) > 0 || r.hasReplyFlags()
	wantsManifest := r.isDryRun() || r.isForProgram()
	switch {
	case hasAnswer, wantsManifest, r.wait && !r.canAsk():
		return r.replyFromFlags(ctx, q, texts)
	case r.wait:
		return r.awaitResult(ctx, q.Delegation)
	case r.canPromptFor(q):
		return r.replyFromPrompt(ctx, q)
	}

	r.printf("%s\nTo reply: %s\n", r.describeQuestion(q), r.suggestReply(q))
	return nil
}

func (r *replyCommand) validateReply(ctx context.Context, texts []string) error {
	if r.Spec.Author != "" && r.dryRun != "client" {
		return errors.New("--author is only for a manifest that another account applies; add --dry-run=client -o yaml")
	}

	if len(texts) > 0 && r.approve {
		return fmt.Errorf("nothing was sent: --approve takes one NAME and no text, such as %q. "+
			"Approve each job with its own command, or use --reject and give the reason", texts[0])
	}

	if len(texts) > 0 && len(r.values) > 0 {
		return errors.New("nothing was sent: --value takes no further TEXT. Put a value with spaces in quotes")
	}

	hasSecondName := len(texts) > 0 && r.isDelegation(ctx, texts[0])
	if hasSecondName {
		return fmt.Errorf("nothing was sent: reply takes one NAME, and %q would be sent to the agent as text. "+
			"Reply to each job with its own command, or pass the text with --text", texts[0])
	}

	return nil
}

func (p *plugin) isDelegation(ctx context.Context, name string) bool {
	_, err := p.getDelegation(ctx, name)
	return err == nil
}

func (r *replyCommand) hasReplyFlags() bool {
	hasValues := len(r.choices) > 0 || len(r.values) > 0
	hasDecision := r.approve || r.reject
	return hasDecision || hasValues || !reflect.ValueOf(r.Spec.Message).IsZero()
}

// canPromptFor reports whether the user can type the reply. Redirected output means that they only want to read the
// question, for example in a pager.
func (r *replyCommand) canPromptFor(q *compose.Question) bool {
	return r.canAsk() && isTerminal(r.Out) && q.Delegation.Status.Phase == v1alpha1.PhaseInputRequired
}

// replyFromPrompt shows the question, and creates the reply that the user types.
func (r *replyCommand) replyFromPrompt(ctx context.Context, q *compose.Question) error {
	r.note("%s\n", r.describeQuestion(q))
	answer, err := r.askForAnswer(ctx, q)
	if err != nil {
		r.note("No reply was sent.\nTo reply: %s", r.suggestReply(q))
		return cmp.Or[error](ctx.Err(), exitError(state.Waiting))
	}

	// The question may have been answered or replaced while the prompt was open.
	q, err = r.readOpenQuestion(ctx, q.Delegation.Name, q.Digest)
	if err != nil {
		return fmt.Errorf("your reply wasn't sent: %w", err)
	}

	reply, err := r.createReply(ctx, q, answer)
	if err != nil {
		return err
	}

	return r.finish(ctx, reply, "created")
}

// replyFromFlags shows the question, and creates the reply that the command line specifies.
func (r *replyCommand) replyFromFlags(ctx context.Context, q *compose.Question, texts []string) error {
	r.note("%s", r.describeQuestion(q))
	answer, err := r.readAnswer(ctx, q, texts)
	if err != nil {
		return err
	}

	reply, err := r.buildReply(ctx, q, answer)
	if err != nil {
		return r.explainClosed(q, err)
	}

	mayBeUnread := r.digest == "" && !r.isDryRun() && r.canAsk()
	if mayBeUnread || len(q.Warnings) > 0 {
		if err := r.askConfirmation(ctx, confirmationPrompt(q), "nothing was sent"); err != nil {
			return err
		}
	}

	if r.dryRun != "client" {
		if err := q.Create(ctx, r.writer, reply); err != nil {
			return r.explainClosed(q, err)
		}
	}

	return r.finish(ctx, reply, "created")
}

func (r *replyCommand) readQuestion(ctx context.Context, job string) (*compose.Question, error) {
	return compose.ReadQuestion(ctx, r.client, r.openBucket(), r.namespace, job)
}

// readOpenQuestion returns an error unless the job's question accepts a reply. An empty digest matches any question.
func (r *replyCommand) readOpenQuestion(ctx context.Context, job, digest string) (*compose.Question, error) {
	q, err := r.readQuestion(ctx, job)
	if err != nil {
		return nil, err
	}

	return q, r.explainClosed(q, q.Check(digest))
}

// explainClosed adds the next step to the error of a question that accepts no reply.
func (r *replyCommand) explainClosed(q *compose.Question, err error) error {
	switch {
	case errors.Is(err, compose.ErrEnded):
		return fmt.Errorf("%w. For its next step: %s", err, r.prompt.Command("describe", q.Delegation))
	case errors.Is(err, compose.ErrChanged):
		return fmt.Errorf("%w. To see the current question: %s", err, r.prompt.Command("reply", q.Delegation))
	case errors.Is(err, compose.ErrNotAsked):
		return fmt.Errorf("%w: %s waits for one", err, r.prompt.Command("watch", q.Delegation))
	case errors.Is(err, compose.ErrReplied) && isUnsent(q.Reply):
		return fmt.Errorf("%w. It hasn't been sent yet. To withdraw it: %s", err, r.prompt.Command("cancel", q.Reply))
	case errors.Is(err, compose.ErrReplied):
		return fmt.Errorf("%w. To see its state: %s", err, r.prompt.Command("describe", q.Delegation))
	}

	return err
}

func (r *replyCommand) createReply(
	ctx context.Context, q *compose.Question, answer forms.Answer,
) (*v1alpha1.Delegation, error) {
	reply, err := r.buildReply(ctx, q, answer)
	if err != nil {
		return nil, err
	}

	return reply, r.explainClosed(q, q.Create(ctx, r.writer, reply))
}

// buildReply returns the reply to a question, and validates its files.
func (r *replyCommand) buildReply(
	ctx context.Context, q *compose.Question, answer forms.Answer,
) (*v1alpha1.Delegation, error) {
	r.nameFiles(q.ReplyName())

	answer.Author = r.Spec.Author
	if r.dryRun != "client" { // a manifest for Git is applied by another account
		author, err := compose.CurrentUser(ctx, r.client)
		if err != nil {
			return nil, err
		}
		answer.Author = author
	}

	reply, err := q.Build(answer, r.Delegation)
	if err != nil {
		textInsteadOfDecision := q.Approval && answer.Decision == "" && answer.Text != ""
		if textInsteadOfDecision {
			err = fmt.Errorf("%w. Text alone isn't a decision: add --approve or --reject", err)
		}
		return nil, fmt.Errorf("%w\nTo reply: %s", err, r.suggestReply(q))
	}

	r.warnIfResultIsReadable(reply, q.Delegation)
	return reply, r.checkFiles(ctx, reply)
}

// readAnswer turns the flags into an answer to the question's form.
func (r *replyCommand) readAnswer(
	ctx context.Context, q *compose.Question, texts []string,
) (a forms.Answer, err error) {
	a = forms.Answer{Message: r.Spec.Message, Values: url.Values{}, Explicit: len(r.values) > 0}
	if len(texts) > 0 {
		text, err := r.readText(ctx, texts[0])
		if err != nil {
			return a, fmt.Errorf("TEXT: %w", err)
		}
		a.Text = *text.Text
	}

	// A leading --text is the same as TEXT.
	if parts := a.Message.Parts; a.Text == "" && !a.Explicit && beginsWithText(parts) {
		a.Text = *parts[0].Text
		a.Message.Parts = parts[1:]
	}

	if r.approve {
		a.Decision = forms.Approve
	} else if r.reject {
		a.Decision = forms.Reject
	}

	for _, choice := range slices.Concat(r.choices, r.values) {
		name, value, hasName := strings.Cut(choice, "=")
		switch {
		case len(q.Fields) == 0 && a.Text == "":
			a.Text = choice
		case len(q.Fields) == 0:
			a.Message.Parts = append(a.Message.Parts, v1alpha1.Part{Text: &choice})
		case hasName && slices.ContainsFunc(q.Fields, func(f forms.Field) bool { return f.Name == name }):
			a.Values[name] = append(a.Values[name], value)
		case len(q.Fields) == 1:
			a.Values[q.Fields[0].Name] = append(a.Values[q.Fields[0].Name], choice)
		default:
			return a, fmt.Errorf("%q names none of the fields; write FIELD=VALUE", choice)
		}
	}

	return a, nil
}

// beginsWithText reports whether the first part is the user's own text, and not the name of the file that follows.
func beginsWithText(parts []v1alpha1.Part) bool {
	if len(parts) == 0 || !screen.IsPlainText(parts[0]) {
		return false
	}

	return len(parts) == 1 || *parts[0].Text != compose.FileCaption(parts[1])
}
