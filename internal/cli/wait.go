// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// awaitResult is --wait. It follows a job, or a reply and then its job, and lets the person at the terminal reply to
// each question. Then it prints the job's main result. Nothing else goes to standard output.
func (p *plugin) awaitResult(ctx context.Context, d *v1alpha1.Delegation) error {
	ctx, cancel := p.applyTimeout(ctx)
	defer cancel()
	w := p.newWatcher(p.ErrOut)
	w.asksQuestions = p.canAsk()
	job, err := w.followToJob(ctx, d)
	for canAsk := w.asksQuestions; canAsk && err == nil && isWaitingForInput(job) && !w.isDeleted(job); {
		next, askErr := p.replyAtTerminal(ctx, job)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			break // the outcome is the open question
		}
		if errors.Is(askErr, errNoAnswer) {
			p.note("No reply was sent.")
			next, canAsk = job, false // the job may have moved on while the prompt was open
		} else if askErr != nil {
			return askErr
		}
		job, err = w.followToJob(ctx, next)
	}
	if err := w.conclude(ctx, err); !isCompleted(err) || p.isForProgram() {
		return err
	}
	return p.printResult(ctx, job)
}

// isCompleted reports whether a watch has ended with a completed job. Its main result may exist although another is
// missing.
func isCompleted(outcome error) bool {
	return errors.Is(outcome, exitError(state.Done)) || errors.Is(outcome, exitError(state.ResultMissing))
}

// followToJob follows a Delegation until it has finished or needs a person, and returns its last state. If it is a
// reply and the agent accepts it, the watcher goes on with the reply's job.
func (w *watcher) followToJob(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	w.names = []string{d.Name}
	if err := w.follow(ctx, d); err != nil {
		return nil, err
	}
	if d = w.find(d.Namespace, d.Name); d.Spec.Continues == nil || d.Status.Phase != v1alpha1.PhaseCompleted {
		return d, nil
	}
	job := w.find(d.Namespace, d.Spec.Continues.Name) // also if its time to live has deleted it meanwhile
	if job == nil {
		return nil, fmt.Errorf("the agent has accepted the reply, but %s was deleted", d.Spec.Continues.Name)
	}
	return w.followToJob(ctx, job)
}

// isWaitingForInput leaves out requests for credentials. These belong in a Secret, and not in a reply's text.
func isWaitingForInput(job *v1alpha1.Delegation) bool {
	return state.HasOpenQuestion(job) && job.Status.Phase == v1alpha1.PhaseInputRequired
}

// replyAtTerminal asks the person a job's question, and creates the reply. It returns the Delegation to follow next:
// the reply, or the job if the question was closed meanwhile. It returns errNoAnswer if no reply is created now.
func (p *plugin) replyAtTerminal(ctx context.Context, job *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	r := &replyCommand{draft: draft{plugin: p}}
	q, err := compose.ReadQuestion(ctx, p.client, results.OpenUserBucket(), job.Namespace, job.Name)
	switch {
	case err != nil:
		return nil, err
	case q.Reply != nil && !record.IsFinished(q.Reply):
		return q.Reply, nil
	case !isWaitingForInput(q.Delegation):
		return q.Delegation, nil
	case q.Check("") != nil:
		return nil, errNoAnswer
	}
	p.note("\n%s\n", r.describeQuestion(q))
	answer, err := p.askForAnswer(ctx, q)
	if err != nil {
		return nil, err
	}
	// The person may have needed hours. The operator would reject a reply to a question that is no longer open.
	now, err := compose.ReadQuestion(ctx, p.client, results.OpenUserBucket(), job.Namespace, job.Name)
	if err != nil {
		return nil, err
	}
	if err := now.Check(q.Digest); err != nil {
		p.note("Your reply wasn't sent: %v", err)
		return now.Delegation, nil
	}
	reply, err := r.buildReply(ctx, q, answer)
	if err == nil {
		err = r.explainClosed(q, q.Create(ctx, p.writer, reply))
	}
	if err != nil {
		p.note("Your reply wasn't sent: %v", err)
		return nil, errNoAnswer
	}
	return reply, nil
}

// askForAnswer asks until the person has given a valid answer. Lines that were typed before the question appeared
// don't count. Only an incomplete question needs a confirmation.
func (p *plugin) askForAnswer(ctx context.Context, q *compose.Question) (forms.Answer, error) {
	for {
		p.discardInput()
		answer, err := p.fillInForm(ctx, q)
		if err != nil {
			return answer, err
		}
		switch _, err := q.Encode(answer); {
		case err != nil:
			p.note("%v", err)
		case p.discardInput():
			p.note("That was more than one line. To send a long reply: kubectl delegation reply NAME - < FILE")
			return answer, errNoAnswer
		case len(q.Warnings) > 0 && !p.askYesOrNo(ctx, choosePrompt(q)):
			return answer, errNoAnswer
		default:
			return answer, nil
		}
	}
}

// fillInForm asks for the decision and for each field, or for a text if the question has neither.
func (p *plugin) fillInForm(ctx context.Context, q *compose.Question) (a forms.Answer, err error) {
	if !q.Approval && len(q.Fields) == 0 {
		if a.Text, err = p.ask(ctx, "Your reply (Enter to reply later):"); a.Text == "" {
			return a, errNoAnswer
		}
		return a, err
	}
	if q.Approval {
		if a.Decision, a.Text, err = p.askForDecision(ctx); err != nil {
			return a, err
		}
	}
	a.Values = map[string][]string{}
	for _, field := range slices.SortedStableFunc(slices.Values(q.Fields), compareNecessity) {
		// A rejection needs only the required fields. An empty line ends a field that takes several values.
		for a.Decision != forms.Reject || field.Required {
			value, err := p.ask(ctx, screen.Line(describeField(field), 200)+":")
			if err != nil {
				return a, err
			}
			if a.Values[field.Name] = append(a.Values[field.Name], value); value == "" || !field.Multiple {
				break
			}
		}
	}
	return a, nil
}

// compareNecessity puts required fields first.
func compareNecessity(a, b forms.Field) int {
	switch {
	case a.Required == b.Required:
		return 0
	case a.Required:
		return -1
	}
	return 1
}

func (p *plugin) askForDecision(ctx context.Context) (_ forms.Decision, reason string, _ error) {
	for {
		line, _ := p.ask(ctx, "Type approve, or reject and a reason (Enter to decide later):")
		word, reason, _ := strings.Cut(line, " ")
		switch decision := forms.Decision(strings.ToLower(word)); {
		case line == "":
			return "", "", errNoAnswer
		case decision == forms.Approve && reason != "":
			p.note("An approval takes no text, because the agent would ignore any condition in it.")
		case decision == forms.Approve, decision == forms.Reject:
			return decision, strings.TrimSpace(reason), nil
		default:
			p.note("Please type the whole word: approve or reject.")
		}
	}
}

// printResult prints the main result of a completed job. A pipe gets exactly its bytes.
func (p *plugin) printResult(ctx context.Context, job *v1alpha1.Delegation) error {
	entry := job.Status.FindArtifact("")
	if entry == nil && len(job.Status.Artifacts) == 1 { // a main result is a text, and this is a file or a link
		entry = &job.Status.Artifacts[0]
	}
	switch {
	case entry == nil && job.Status.OmittedArtifacts != nil: // the watcher has said what is missing
		return exitError(state.ResultMissing)
	case entry == nil && len(job.Status.Artifacts) > 0:
		p.note("error: %s completed with several results, none of which is the main one", job.Name)
		return exitError(state.ResultMissing)
	case entry == nil:
		p.note("%s completed without a result.", job.Name)
		return nil
	case entry.URL != "":
		return p.printContent(entry.URL+"\n", "")
	}
	content, err := results.NewReader(p.client, results.OpenUserBucket(), job.Namespace).Read(ctx, *entry)
	switch {
	case err != nil:
	case !isTerminal(p.Out):
		err = p.printContent(string(content), "")
	case utf8.Valid(content):
		err = p.printContent(strings.TrimSuffix(string(content), "\n")+"\n", "")
	default:
		p.note("The result %s isn't text. To save it: %s --save DIRECTORY", entry.Name, p.prompt.Command("artifacts", job))
	}
	if err != nil {
		p.note("error: %s completed, but its result %s can't be printed: %v", job.Name, entry.Name, err)
		return exitError(state.ResultMissing)
	}
	return nil
}
