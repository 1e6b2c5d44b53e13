// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const (
	// quoteColumns is the width of the model's words. With their prefix they fit a terminal, whose own line breaks would
	// give them lines without one.
	quoteColumns = 72
	// toolsColumns keeps a long list of tools from pushing the words out of a notification.
	toolsColumns = 600
)

// Grounds is what an approver reads beside a question. A fact without a value is not to be shown.
type Grounds struct {
	// Tools has the calls so far, on one line.
	Tools Fact
	// Words has what the model said before it asked, on one line, so that it can't imitate the layout of a call.
	Words Fact
}

// GroundsOf returns the grounds of a job's question. They are empty unless the job is asking.
func GroundsOf(job *v1alpha1.Delegation) Grounds {
	if !state.IsAsking(job) {
		return Grounds{}
	}

	return Grounds{Tools: Fact{"Tools called so far", joinTools(Tools(job))}, Words: lastWords(job)}
}

// joinTools lists the tools that fit, and counts the others.
func joinTools(tools []Fact) string {
	var line string
	for i, tool := range tools {
		longer := join(", ", line, tool.Name+" ("+tool.Value+")")
		if displayWidth(longer) > toolsColumns {
			return fmt.Sprintf("%s, and %d more", line, len(tools)-i)
		}
		line = longer
	}
	return line
}

// Lines returns the grounds as plain text. Each line of the model's words begins with "> ".
func (g Grounds) Lines() []string {
	var lines []string
	if g.Tools.Value != "" {
		lines = append(lines, g.Tools.Name+": "+g.Tools.Value)
	}
	if g.Words.Value == "" {
		return lines
	}

	lines = append(lines, g.Words.Name+":")
	for _, line := range wrap(g.Words.Value, quoteColumns) {
		lines = append(lines, "> "+line)
	}
	return lines
}

func lastWords(job *v1alpha1.Delegation) Fact {
	return Fact{"The model's words before it asked, unchecked", joinLines(state.LastWords(job))}
}

// lastWordsFacts returns the model's words for Describe, which also shows them for a job that has ended at a question.
func lastWordsFacts(job *v1alpha1.Delegation) []Fact {
	words := lastWords(job)
	if words.Value == "" {
		return nil
	}
	return []Fact{{"said", words.Name + ": “" + words.Value + "”"}}
}
