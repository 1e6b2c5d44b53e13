// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The widths of texts in lists, in columns.
const (
	titleWidth   = 100
	previewWidth = 200
)

// jobTitle returns the beginning of a reply's decision or of the message's first text. It falls back to the name.
func jobTitle(d *v1alpha1.Delegation) string {
	text := cmp.Or(screen.DescribeConfirmation(d), firstText(d.Spec.Message.Parts))
	return cmp.Or(screen.Line(textutil.Abbreviate(text, maxSummaryText), titleWidth), d.Name)
}

func firstText(parts []v1alpha1.Part) string {
	for i, part := range parts {
		if screen.IsPlainText(part) && !isFileCaption(parts, i) {
			return strings.TrimSpace(*part.Text)
		}
	}
	return ""
}

// jobAuthor returns the user or the schedule that created a job, or "" if neither is recorded.
func jobAuthor(d *v1alpha1.Delegation) string {
	schedule := d.Labels[v1alpha1.ScheduleLabel]
	if d.Spec.Author == "" && schedule != "" {
		return "schedule " + schedule
	}
	return d.Spec.Author
}

func jobDuration(d *v1alpha1.Delegation) string {
	return jobDurationAt(d, time.Now())
}

func jobDurationAt(d *v1alpha1.Delegation, now time.Time) string {
	return duration.HumanDuration(state.Duration(d, now))
}

func age(t metav1.Time) string {
	return ageAt(t, time.Now())
}

func ageAt(t metav1.Time, now time.Time) string {
	return duration.ShortHumanDuration(max(0, now.Sub(t.Time)))
}

var stateNames = map[string]string{
	"InputRequired": "Has a question",
	"AuthRequired":  "Needs a login",
	"Stalled":       "Needs a correction",
}

func stateName(d *v1alpha1.Delegation) string {
	if state.HasStartedTask(d) {
		return "Started a new task"
	}
	if record.IsDeclined(d) {
		return spellReason(string(d.Status.Reason()))
	}
	return cmp.Or(stateNames[state.Label(d)], spellReason(state.Label(d)))
}

// stateIcon returns the name of a shape in frame.html. page.css assigns its color.
func stateIcon(d *v1alpha1.Delegation) string {
	if state.NeedsCorrection(d) || state.IsResultMissing(d) || state.HasStartedTask(d) {
		return "Warning"
	}

	stage := stageOf(d, false)
	if stage == suspended {
		return "Suspended"
	}
	if stage == declined {
		return "Declined"
	}

	canceledByDeadline := stage == failed && d.Status.Phase == v1alpha1.PhaseCanceled
	if canceledByDeadline {
		return "Failed"
	}

	return state.Phase(d)
}

// describeQueue returns the position of a queued job, and "" for any other job.
func describeQueue(d *v1alpha1.Delegation, ahead map[string]int) string {
	count, queued := ahead[d.Name]
	if !queued {
		return ""
	}
	return screen.QueuePosition(count)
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

// explainPhase returns the operator's message about a Delegation, or "" if it only repeats the phase and the agent.
func explainPhase(d *v1alpha1.Delegation) string {
	if record.IsRetryPending(d) {
		return "A retry is requested."
	}
	if mirrorsTask(d) {
		return ""
	}

	return d.Status.Message()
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

func summaryLine(d *v1alpha1.Delegation) string {
	return screen.Line(state.Summary(d), previewWidth)
}

// describeLatest returns status.summary, followed by the beginning of the result if there is one.
func describeLatest(d *v1alpha1.Delegation) string {
	summary := summaryLine(d)

	result := cmp.Or(stripMarkup(d.Status.Result.Preview), d.Status.StateMessage)
	completed := d.Status.Reason() == v1alpha1.ReasonCompleted && !state.IsMarkedDone(d)
	if !completed || result == "" {
		return summary
	}

	return strings.TrimSpace(summary + " “" + screen.Line(result, previewWidth) + "”")
}

var commonMarkup = regexp.MustCompile("(?m)^#+ |\\*\\*(\\w[^*]*)\\*\\*|`([^`]+)`")

// stripMarkup prepares a result for a one-line preview. It stops at the first table or code block.
func stripMarkup(text string) string {
	for _, block := range []string{"\n|", "\n```"} {
		text, _, _ = strings.Cut(text, block)
	}
	return commonMarkup.ReplaceAllString(text, "$1$2")
}

// introduceReply returns the text that precedes a quoted reply.
func introduceReply(author string) string {
	if author == "" {
		return "The reply was "
	}
	return author + " replied "
}
