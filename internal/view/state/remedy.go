// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"regexp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// commandStart introduces a command in a status message.
const commandStart = ": kubectl "

// endingCommand matches the commands that end a stalled Delegation instead of fixing it.
var endingCommand = regexp.MustCompile(`kubectl delegation (cancel|resolve) `)

// WithoutRemedy returns a status message up to the sentence that suggests a command.
func WithoutRemedy(message string) string {
	explanation, _, hasCommand := strings.Cut(message, commandStart)
	if !hasCommand {
		return message
	}

	if end := strings.LastIndex(explanation, ". "); end >= 0 {
		return explanation[:end]
	}

	return explanation
}

// fixStep returns the step for a problem whose remedy only the Ready message knows. It quotes the remedy instead of
// offering it as a command, because the message can contain names that another user chose.
func (p Prompt) fixStep(d *v1alpha1.Delegation) Step {
	if remedy := findRemedy(d); remedy != "" {
		return Step{Advice: d.Name + " can't continue. " + remedy}
	}

	return Step{"Fix the cause, and then follow the progress", p.Command("watch", d)}
}

// findRemedy returns the first sentence of the Ready message whose command fixes the problem, or an empty string.
func findRemedy(d *v1alpha1.Delegation) string {
	for sentence := range strings.SplitSeq(d.Status.Message(), ". ") {
		if strings.Contains(sentence, commandStart) && !endingCommand.MatchString(sentence) {
			return sentence
		}
	}

	return ""
}
