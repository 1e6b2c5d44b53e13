// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// maxPromptColumns limits a prompt that quotes the agent's description of a field.
const maxPromptColumns = 200

// askForAnswer prompts until the user gives a valid answer. It ignores lines that were typed before the question
// appeared. Only an incomplete question needs a confirmation.
func (p *plugin) askForAnswer(ctx context.Context, q *compose.Question) (forms.Answer, error) {
	for {
		p.discardInput()
		answer, err := p.fillInForm(ctx, q)
		if err != nil {
			return answer, err
		}
		if _, err := q.Encode(answer); err != nil {
			p.note("%v", err)
			continue
		}

		hadMoreLines := p.discardInput()
		if hadMoreLines {
			p.note("That was more than one line. To send a long reply: %s", p.suggestLongReply())
			return answer, errNoAnswer
		}

		confirmed := len(q.Warnings) == 0 || p.askYesOrNo(ctx, confirmationPrompt(q))
		if !confirmed {
			return answer, errNoAnswer
		}

		return answer, nil
	}
}

func confirmationPrompt(q *compose.Question) string {
	if len(q.Warnings) > 0 {
		return "The question is incomplete. Reply anyway?"
	}
	return "Send this reply?"
}

// fillInForm prompts for the decision and for each field, or for text if the question has neither.
func (p *plugin) fillInForm(ctx context.Context, q *compose.Question) (answer forms.Answer, err error) {
	if q.Untyped() && len(q.Fields) <= 1 {
		return p.askForText(ctx, `Type reject, or a value as JSON, such as true or "TEXT" (Enter to reply later):`)
	}
	if !q.Approval && len(q.Fields) == 0 {
		return p.askForText(ctx, "Your reply (Enter to reply later):")
	}

	if q.Approval {
		answer, err = p.askForDecision(ctx)
		if err != nil {
			return answer, err
		}
	}

	answer.Values = url.Values{}
	for _, field := range slices.SortedStableFunc(slices.Values(q.Fields), compareNecessity) {
		if answer.Decision == forms.Reject && !field.IsRequiredFor(forms.Reject) {
			continue
		}

		answer.Values[field.Name], err = p.askForValues(ctx, field)
		if err != nil {
			return answer, err
		}
	}

	return answer, nil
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

func (p *plugin) askForText(ctx context.Context, prompt string) (forms.Answer, error) {
	text, err := p.ask(ctx, prompt)
	if err != nil || text == "" {
		return forms.Answer{}, errNoAnswer
	}

	return forms.Answer{Text: text}, nil
}

func (p *plugin) askForDecision(ctx context.Context) (forms.Answer, error) {
	for {
		line, err := p.ask(ctx, "Type approve, or reject and a reason (Enter to decide later):")
		if err != nil || line == "" {
			return forms.Answer{}, errNoAnswer
		}

		word, reason, _ := strings.Cut(line, " ")
		if decision := forms.ParseDecision(word); decision != "" {
			return forms.Answer{Decision: decision, Text: strings.TrimSpace(reason)}, nil
		}
		p.note("Please type the whole word: approve or reject.")
	}
}

// askForValues prompts for a field. An empty line ends a field that takes several values.
func (p *plugin) askForValues(ctx context.Context, field forms.Field) ([]string, error) {
	var values []string
	for {
		value, err := p.ask(ctx, screen.Line(describeField(field), maxPromptColumns)+":")
		if err != nil {
			return nil, err
		}

		values = append(values, value)
		if value == "" || !field.Multiple {
			return values, nil
		}
	}
}
