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
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// replyCommand is kubectl delegation reply.
type replyCommand struct {
	draft
	approve, reject bool
	choices         []string
	// digest identifies the question that the user has read; empty for the open question.
	digest string
}

const replyExample = `  # Show the question, and the command that replies to exactly this question
  kubectl delegation reply deploy

  kubectl delegation reply deploy --approve --digest 3ac00597d78be22c
  kubectl delegation reply deploy --reject 'Not on a Friday'
  kubectl delegation reply deploy --choice region=eu --choice replicas=3
  kubectl delegation reply deploy --part '{"data": {"id": "c-7", "ok": true}, "metadata": {"type": "response"}}'

  # A manifest for Git, which the GitOps tool's account applies
  kubectl delegation reply deploy --approve --author system:serviceaccount:shop:flux --dry-run=client -o yaml`

func (p *plugin) reply() *cobra.Command {
	r := &replyCommand{draft: draft{plugin: p}}
	c := &cobra.Command{
		Use: "reply NAME [TEXT | --approve | --reject [TEXT]] [--choice VALUE]", Short: "Reply to an agent's question",
		Long: `Reply to the question of a job's task. With only NAME, show the question. A reply is sent only to
the question that it was written for. Without --digest, that is the open question: the command prints it, and on a
terminal asks before it sends. Of two replies to one question, only the first is created.
Send credentials with --from-secret. With --wait, the command follows the job and prints its result.

Everybody who may create Delegations may reply, unless the approver policy is installed: see kubectl delegation check.

If the agent asks in the form of ADK, kagent, LangGraph, Mastra, Strands or Structured Input, the command shows the
calls and fields, and writes the reply that the agent needs. A decision covers all calls. For any other form, write
the reply with --part, --metadata and --extension.`,
		Example: replyExample, SuggestFor: []string{"approve", "reject", "answer"},
		RunE:              p.action(1, 2, r.run),
		ValidArgsFunction: p.completeDelegations(1, state.HasOpenQuestion),
	}
	f := c.Flags()
	f.BoolVar(&r.approve, "approve", false, "approve what the agent asks for")
	f.BoolVar(&r.reject, "reject", false, "reject what the agent asks for; TEXT is the reason")
	f.StringArrayVar(&r.choices, "choice", nil, "VALUE, or FIELD=VALUE if there are several fields; may be repeated")
	f.Func("digest", "reply only to the question with this `DIGEST`", func(digest string) error {
		if r.digest = digest; digest == "" { // an unset variable in a script must not approve whatever is asked
			return errors.New("it is empty; give the digest that kubectl delegation reply NAME shows")
		}
		return nil
	})
	f.StringVar(&r.Spec.Author, "author", "", "with --dry-run=client, the `ACCOUNT` that will apply the manifest")
	f.BoolVar(&r.yes, "yes", false, "don't ask, even if a part of the question is unreadable, changed or truncated")
	c.MarkFlagsMutuallyExclusive("approve", "reject")
	r.bind(c)
	return c
}

func (r *replyCommand) run(ctx context.Context, args []string) error {
	if r.Spec.Author != "" && r.dryRun != "client" {
		return errors.New("--author is only for a manifest that another account applies; add --dry-run=client -o yaml")
	}
	if len(args) > 1 && (r.approve || r.isDelegation(ctx, args[1])) {
		return fmt.Errorf("nothing was sent: reply takes one NAME, and %q would go to the agent as a text. "+
			"Reply to each job with its own command, or give the text with --text", args[1])
	}
	q, err := compose.ReadQuestion(ctx, r.client, results.OpenUserBucket(), r.namespace, trimKind(args[0]))
	if err == nil {
		err = q.Check(r.digest)
	}
	if err != nil {
		return r.explainClosed(q, err)
	}
	switch {
	case len(args) > 1, r.hasReplyFlags(), r.isDryRun(), r.isForProgram():
	case !r.wait:
		r.printf("%s\nTo reply: %s\n", r.describeQuestion(q), r.suggestReply(q))
		return nil
	case r.canAsk():
		return r.awaitResult(ctx, q.Delegation)
	}
	r.note("%s", r.describeQuestion(q))
	answer, err := r.readAnswer(ctx, q, args[1:])
	if err != nil {
		return err
	}
	object, err := r.buildReply(ctx, q, answer)
	if err == nil && (len(q.Warnings) > 0 || (r.digest == "" && !r.isDryRun() && r.canAsk())) {
		err = r.askConfirmation(ctx, choosePrompt(q), "nothing was sent")
	}
	if err == nil && r.dryRun != "client" {
		err = q.Create(ctx, r.writer, object)
	}
	if err != nil {
		return r.explainClosed(q, err)
	}
	return r.finish(ctx, object, "created")
}

func (p *plugin) isDelegation(ctx context.Context, name string) bool {
	_, err := p.getDelegation(ctx, name)
	return err == nil
}

// choosePrompt returns the prompt that comes before a reply is sent.
func choosePrompt(q *compose.Question) string {
	if len(q.Warnings) > 0 {
		return "The question is incomplete. Reply anyway?"
	}
	return "Send this reply?"
}

func (r *replyCommand) hasReplyFlags() bool {
	return r.approve || r.reject || len(r.choices) > 0 || !reflect.ValueOf(r.Spec.Message).IsZero()
}

// buildReply returns the reply to a question, after it has checked the reply's files.
func (r *replyCommand) buildReply(
	ctx context.Context, q *compose.Question, answer forms.Answer,
) (_ *v1alpha1.Delegation, err error) {
	r.nameFiles(q.ReplyName())
	answer.Author = r.Spec.Author
	if r.dryRun != "client" { // somebody else applies a manifest from Git
		if answer.Author, err = compose.CurrentUser(ctx, r.client); err != nil {
			return nil, err
		}
	}
	object, err := q.Build(answer, r.Delegation)
	if err != nil && q.Approval && answer.Decision == "" && answer.Text != "" {
		err = fmt.Errorf("%w. A text isn't a decision: give the flag --approve or --reject", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w\nTo reply: %s", err, r.suggestReply(q))
	}
	return object, r.checkFiles(ctx, object)
}

// explainClosed adds the remedy if a question takes no reply.
func (r *replyCommand) explainClosed(q *compose.Question, err error) error {
	switch {
	case errors.Is(err, compose.ErrEnded):
		return fmt.Errorf("%w: %s TEXT follows it up with a new task", err, r.prompt.Command("refine", q.Delegation))
	case errors.Is(err, compose.ErrChanged):
		return fmt.Errorf("%w: %s shows what the agent asks now", err, r.prompt.Command("reply", q.Delegation))
	case errors.Is(err, compose.ErrNotAsked):
		return fmt.Errorf("%w: %s waits for one", err, r.prompt.Command("watch", q.Delegation))
	case errors.Is(err, compose.ErrReplied):
		return fmt.Errorf("%w. If that reply is stuck, %s says how to end it", err, r.prompt.Command("describe", q.Delegation))
	}
	return err
}

// describeQuestion returns everything that the reply refers to. It shortens no text and no argument of a call. It marks
// the further lines of the agent's texts, so that these can't imitate a call or a warning.
func (r *replyCommand) describeQuestion(q *compose.Question) string {
	lines := []string{fmt.Sprintf("%s asks: %s", q.Delegation.Name, q.Text)}
	if q.Delegation.UsesCrossNamespaceAgent() {
		lines = append(lines, "  agent  "+screen.AgentName(q.Delegation))
	}
	for _, call := range q.Calls {
		lines = append(lines, describeCall(call)...)
	}
	for _, field := range q.Fields {
		lines = append(lines, "  field  "+describeField(field))
	}
	var names []string
	for _, part := range q.Parts {
		if !part.InQuestion && !part.IsInternal() && part.Err == nil {
			names = append(names, cmp.Or(part.URL, fmt.Sprintf("question-%d-%s", q.Number, part.Name)))
		}
	}
	if len(names) > 0 {
		lines = append(lines, fmt.Sprintf("  parts  %s (to read one: %s --show PART)", strings.Join(names, ", "),
			r.prompt.Command("artifacts", q.Delegation)))
	}
	if q.Repeated {
		lines = append(lines, "warning: "+state.RepeatedQuestionWarning+". Check first: "+
			r.prompt.Command("describe", q.Delegation))
	}
	for _, warning := range q.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	for i, line := range lines {
		lines[i] = strings.ReplaceAll(line, "\n", "\n  | ")
	}
	return strings.Join(lines, "\n")
}

// describeCall returns the name of a tool, and a table of its arguments.
func describeCall(call forms.Call) []string {
	lines, arguments, width := []string{"  call   " + call.Name}, call.ArgumentList(), 0
	for _, a := range arguments {
		width = max(width, len(a.Name))
	}
	for _, a := range arguments {
		lines = append(lines, fmt.Sprintf("           %-*s  %s", width, a.Name, a.Value))
	}
	return lines
}

func describeField(field forms.Field) string {
	values := cmp.Or(strings.Join(field.Choices, " | "), field.Type, "JSON")
	if field.Multiple {
		values += ", several"
	}
	if !field.Required {
		values += ", optional"
	}
	return strings.TrimRight(fmt.Sprintf("%s (%s) %s", field.Name, values, field.Label), " ")
}

// readAnswer turns the flags into an answer to the question's form.
func (r *replyCommand) readAnswer(
	ctx context.Context, q *compose.Question, texts []string,
) (a forms.Answer, err error) {
	text, err := r.readText(ctx, cmp.Or(texts...))
	if err != nil {
		return a, fmt.Errorf("TEXT: %w", err)
	}
	a = forms.Answer{Message: r.Spec.Message, Text: *text.Text, Values: url.Values{}}
	// A leading --text is the same as TEXT.
	if parts := a.Message.Parts; a.Text == "" && beginsWithText(parts) {
		a.Text, a.Message.Parts = *parts[0].Text, parts[1:]
	}
	if r.approve {
		a.Decision = forms.Approve
	} else if r.reject {
		a.Decision = forms.Reject
	}
	for _, choice := range r.choices {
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
			return a, fmt.Errorf("--choice: %q names none of the fields; write FIELD=VALUE", choice)
		}
	}
	return a, nil
}

// beginsWithText reports whether the first part is a text of the user's, and not the name of the file that follows.
func beginsWithText(parts []v1alpha1.Part) bool {
	return len(parts) > 0 && screen.IsPlainText(parts[0]) &&
		(len(parts) == 1 || *parts[0].Text != compose.FileCaption(parts[1]))
}

// suggestReply returns the command that replies to exactly this question.
func (r *replyCommand) suggestReply(q *compose.Question) string {
	command := r.prompt.Command("reply", q.Delegation) + " --digest " + q.Digest
	if len(q.Fields) > 0 {
		command += " --choice FIELD=VALUE"
	}
	switch {
	case q.Approval:
		return command + " (--approve | --reject)"
	case len(q.Fields) > 0:
		return command
	case q.Delegation.Status.Phase == v1alpha1.PhaseAuthRequired:
		return command + " --from-secret SECRET/KEY"
	case q.ApprovalRefusal() != "":
		return command + " (TEXT | --data JSON)"
	}
	return command + " TEXT"
}
