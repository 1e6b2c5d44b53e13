// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ui

import (
	"cmp"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

var phaseNames = map[string]string{"InputRequired": "Has a question", "AuthRequired": "Needs a login"}

func namePhase(d *v1alpha1.Delegation) string {
	return cmp.Or(phaseNames[state.Phase(d)], state.Phase(d))
}

var wordStart = regexp.MustCompile(`[A-Z][a-z]+`)

// spellReason turns a reason such as MessageIDInUse into "Message ID in use".
func spellReason(reason string) string {
	if reason == "" {
		return ""
	}
	spaced := wordStart.ReplaceAllStringFunc(reason, func(word string) string { return " " + strings.ToLower(word) + " " })
	return reason[:1] + strings.Join(strings.Fields(spaced), " ")[1:]
}

var (
	// stateOnly matches a condition's message that has only the task's state and the agent's words about it.
	stateOnly  = regexp.MustCompile(`^task \S+ is in state TASK_STATE_\w+($|: )`)
	stateWords = strings.NewReplacer(
		"is in state "+string(v1alpha1.TaskStateSubmitted), "is submitted",
		"is in state "+string(v1alpha1.TaskStateWorking), "is running",
		"is in state "+string(v1alpha1.TaskStateInputRequired), "has a question",
		"is in state "+string(v1alpha1.TaskStateAuthRequired), "needs a login",
		"is in state "+string(v1alpha1.TaskStateCompleted), "has completed",
		"is in state "+string(v1alpha1.TaskStateCanceled), "was canceled",
		"is in state "+string(v1alpha1.TaskStateFailed), "has failed",
		"is in state "+string(v1alpha1.TaskStateRejected), "was rejected",
	)
)

// explainPhase returns what the operator says about a Delegation; empty if that only repeats the phase and the agent.
func explainPhase(d *v1alpha1.Delegation) string {
	switch message := state.Ready(d).Message; {
	case record.IsRetryPending(d):
		return "A retry is requested."
	case stateOnly.MatchString(message):
		return ""
	default:
		return stateWords.Replace(message)
	}
}

var headingOrBold = regexp.MustCompile(`^#+ |\*\*(\w[^*]*)\*\*`)

// previewWords returns the beginning of an agent's text for a list, without the most common Markdown.
func previewWords(text string) string {
	text, _, _ = strings.Cut(text, "\n|") // a table is unreadable in one line
	return screen.Line(headingOrBold.ReplaceAllString(text, "$1"), 200)
}

// introduceReply returns the words in front of a quoted reply.
func introduceReply(author string) string {
	if author == "" {
		return "The reply was "
	}
	return author + " replied "
}

// retrySafety says whether the operator can send a message again after a lost response. Verdict can be read alone.
type retrySafety struct{ Verdict, Reason string }

var yesOrNo = regexp.MustCompile(`^(yes|no)\b[:.,]? ?`)

// judgeRetrySafety returns nil if the safety isn't known yet.
func judgeRetrySafety(a *v1alpha1.RemoteAgent) *retrySafety {
	text := screen.DescribeRetrySafety(state.Prompt{}, a)
	switch match := yesOrNo.FindStringSubmatch(text); {
	case match == nil:
		return nil
	case match[1] == "yes":
		return &retrySafety{"Safe to retry after a lost response", text[len(match[0]):]}
	case meta.IsStatusConditionFalse(a.Status.Conditions, v1alpha1.ConditionContractHonored):
		return &retrySafety{Verdict: "Not safe to retry"} // the agent's problems have the reason
	default:
		return &retrySafety{"Not safe to retry", text[len(match[0]):]}
	}
}
