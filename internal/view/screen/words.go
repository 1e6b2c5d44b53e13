// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file puts a Delegation's state into plain words, for readers who don't know the API's phases and reasons.

// PreviewWidth is the width of a summary or a result in a list, in columns.
const PreviewWidth = 200

// Author returns the user or the schedule that created a job, or "" if neither is recorded.
func Author(d *v1alpha1.Delegation) string {
	schedule := d.Labels[v1alpha1.ScheduleLabel]
	if d.Spec.Author == "" && schedule != "" {
		return "schedule " + schedule
	}
	return d.Spec.Author
}

var stateNames = map[string]string{
	"InputRequired": "Has a question",
	"AuthRequired":  "Needs a login",
	"Stalled":       "Needs a correction",
}

// StateName returns [state.Label] in plain words.
func StateName(d *v1alpha1.Delegation) string {
	if state.HasStartedTask(d) {
		return "Started a new task"
	}
	if record.IsDeclined(d) {
		return SpellReason(string(d.Status.Reason()))
	}
	return cmp.Or(stateNames[state.Label(d)], SpellReason(state.Label(d)))
}

var wordStart = regexp.MustCompile(`[A-Z][a-z]+`)

// SpellReason turns a reason such as MessageIDInUse into "Message ID in use".
func SpellReason(reason string) string {
	if reason == "" {
		return ""
	}
	spaced := wordStart.ReplaceAllStringFunc(reason, func(word string) string { return " " + strings.ToLower(word) + " " })
	return reason[:1] + strings.Join(strings.Fields(spaced), " ")[1:]
}

// ExplainPhase returns the operator's message about a Delegation, or "" if it only repeats the phase and the agent.
func ExplainPhase(d *v1alpha1.Delegation) string {
	if record.IsRetryPending(d) {
		return "A retry is requested."
	}
	if mirrorsTask(d) {
		return ""
	}

	return state.Message(d)
}

// DetailAfterName returns [ExplainPhase] without the word with which [StateName] ends, as in "while it was queued".
func DetailAfterName(d *v1alpha1.Delegation) string {
	name := strings.ToLower(StateName(d))
	lastWord := name[strings.LastIndex(name, " ")+1:]
	return strings.TrimPrefix(ExplainPhase(d), lastWord+" ")
}

// mirrorsTask reports whether a job has its reason only because of its task's state.
func mirrorsTask(d *v1alpha1.Delegation) bool {
	taskEnded := d.Status.State.Terminal() && d.Spec.Continues == nil

	switch d.Status.Reason() {
	case v1alpha1.ReasonWorking:
		return !d.Status.State.Interrupted()
	case v1alpha1.ReasonCompleted, v1alpha1.ReasonFailed, v1alpha1.ReasonRejected:
		return taskEnded
	case v1alpha1.ReasonCanceled:
		return taskEnded && d.Spec.Cancel
	default:
		return false
	}
}

// SummaryLine returns [ListSummary] as one short line.
func SummaryLine(d *v1alpha1.Delegation, now time.Time) string {
	return Line(ListSummary(d, now), PreviewWidth)
}

// DescribeLatest returns status.summary, followed by the beginning of the result if there is one.
func DescribeLatest(d *v1alpha1.Delegation, isQueued bool, now time.Time) string {
	if !isQueued && IsIgnored(d, now) {
		return "no manager has responded"
	}
	summary := SummaryLine(d, now)

	completed := d.Status.Reason() == v1alpha1.ReasonCompleted && !state.IsMarkedDone(d)
	if completed && d.Status.HasExpired() {
		return join("; ", summary, "results expired")
	}

	result := cmp.Or(stripMarkup(d.Status.Result.Preview), d.Status.StateMessage)
	if !completed || result == "" {
		return summary
	}

	return strings.TrimSpace(summary + " “" + Line(result, PreviewWidth) + "”")
}

var commonMarkup = regexp.MustCompile("(?m)^#+ |\\*\\*(\\w[^*]*)\\*\\*|`([^`]+)`")

// stripMarkup prepares a result for a one-line preview. It stops at the first table or code block.
func stripMarkup(text string) string {
	for _, block := range []string{"\n|", "\n```"} {
		text, _, _ = strings.Cut(text, block)
	}
	return commonMarkup.ReplaceAllString(text, "$1$2")
}

// DescribeFinalReply says what has become of a question's reply that has taken effect. reply may be nil.
func DescribeFinalReply(job *v1alpha1.Delegation, q *v1alpha1.Question, reply *v1alpha1.Delegation) string {
	if q.CancelsTask() {
		return "Nothing was sent, and the operator cancels the task"
	}
	if q.Reply.Unconfirmed {
		who := "A user"
		if reply != nil && reply.UID == q.Reply.UID && state.IsMarkedDone(reply) {
			who = state.UserName(reply.Status.Delivery.Resolution.Author)
		}
		return who + " has marked it as done, and " + AgentName(job) + " hasn't confirmed it"
	}
	return AgentName(job) + " has the reply"
}

// DescribeAgentWithoutQuestion follows the agent's name where a job has no open question. reply may be nil.
func DescribeAgentWithoutQuestion(reply *v1alpha1.Delegation) string {
	if reply != nil && state.NeedsDecision(reply) {
		return "may or may not have the reply"
	}
	return "· this job has no open question" // its task may have one, of which the operator knows nothing
}
