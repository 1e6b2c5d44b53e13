// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

var stateNames = map[string]string{
	"InputRequired": "Has a question", "AuthRequired": "Needs a login", "Stalled": "Needs a correction",
}

func nameState(d *v1alpha1.Delegation) string {
	if state.HasStartedTask(d) {
		return "Started a new task"
	}
	return cmp.Or(stateNames[state.Label(d)], spellReason(state.Label(d)))
}

// chooseIcon returns the name of a shape in frame.html. page.css gives each shape its color.
func chooseIcon(d *v1alpha1.Delegation) string {
	switch stage := findStage(d, false); {
	case state.NeedsCorrection(d), state.IsResultMissing(d), state.HasStartedTask(d):
		return "Warning"
	case stage == suspended:
		return "Suspended"
	case stage == failed && d.Status.Phase == v1alpha1.PhaseCanceled: // by its deadline
		return "Failed"
	}
	return state.Phase(d)
}

func describeDuration(d *v1alpha1.Delegation) string {
	text := duration.HumanDuration(state.Duration(d, time.Now()))
	if record.IsFinished(d) {
		return "after " + text
	}
	return text + " so far"
}

// describeQueue returns a queued job's position; empty for any other job.
func describeQueue(d *v1alpha1.Delegation, ahead map[*v1alpha1.Delegation]int) string {
	switch count, isQueued := ahead[d]; {
	case !isQueued:
		return ""
	case count == 0:
		return "No job of this namespace is queued before it."
	default:
		return "Queued behind " + screen.Count(count, "job") + " of this namespace."
	}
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

// stateOnly matches a condition's message that has only the task's state and the agent's words about it.
var stateOnly = regexp.MustCompile(`^the task (is running|hasn't begun|has completed|has failed|was \w+)($|[:.] )`)

// explainPhase returns what the operator says about a Delegation; empty if that only repeats the phase and the agent.
func explainPhase(d *v1alpha1.Delegation) string {
	switch message := state.Ready(d).Message; {
	case record.IsRetryPending(d):
		return "A retry is requested."
	case stateOnly.MatchString(message):
		return ""
	default:
		return message
	}
}

var commonMarkup = regexp.MustCompile("^#+ |\\*\\*(\\w[^*]*)\\*\\*|`([^`]+)`")

// previewWords returns the beginning of an agent's text for a list, without the most common Markdown.
func previewWords(text string) string {
	for _, block := range []string{"\n|", "\n```"} { // tables and code are unreadable in one line
		text, _, _ = strings.Cut(text, block)
	}
	return screen.Line(commonMarkup.ReplaceAllString(text, "$1$2"), 200)
}

// introduceReply returns the words in front of a quoted reply.
func introduceReply(author string) string {
	if author == "" {
		return "The reply was "
	}
	return author + " replied "
}
