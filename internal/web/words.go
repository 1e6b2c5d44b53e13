// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"html/template"
	"regexp"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// titleWidth is the width of a job's title, in columns.
const titleWidth = 100

// jobTitle returns the beginning of leadText. It falls back to the name.
func jobTitle(d *v1alpha1.Delegation) string {
	return cmp.Or(screen.Line(leadText(d), titleWidth), d.Name)
}

// leadText returns as much of a form's answer, or of the message's first text, as the search sees.
func leadText(d *v1alpha1.Delegation) string {
	return textutil.Abbreviate(cmp.Or(screen.DescribeAnswer(d), firstText(d.Spec.Message.Parts)), state.MaxTrimmedText)
}

func firstText(parts []v1alpha1.Part) string {
	for i, part := range parts {
		if screen.IsPlainText(part) && !isFileCaption(parts, i) {
			return strings.TrimSpace(*part.Text)
		}
	}
	return ""
}

func jobDuration(d *v1alpha1.Delegation) string {
	return screen.Elapsed(d, time.Now())
}

func age(t metav1.Time) string {
	return ageAt(t, time.Now())
}

func ageAt(t metav1.Time, now time.Time) string {
	return duration.ShortHumanDuration(max(0, now.Sub(t.Time)))
}

// stateIcon returns the name of a shape in frame.html. page.css assigns its color.
func stateIcon(d *v1alpha1.Delegation) string {
	if state.NeedsCorrection(d) || state.IsResultMissing(d) || state.HasStartedTask(d) {
		return "Warning"
	}

	stage := state.StageOf(d, false)
	if stage == state.StageSuspended {
		return "Suspended"
	}
	if stage == state.StageDeclined {
		return "Declined"
	}

	canceledByDeadline := stage == state.StageFailed && d.Status.Phase == v1alpha1.PhaseCanceled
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

func summaryLine(d *v1alpha1.Delegation) string {
	return screen.SummaryLine(d, time.Now())
}

// introduceReply returns the text that precedes a quoted reply.
func introduceReply(author string) string {
	if author == "" {
		return "The reply was "
	}
	return author + " replied "
}

func describeLatest(d *v1alpha1.Delegation, ahead map[string]int) string {
	_, isQueued := ahead[d.Name]
	return screen.DescribeLatest(d, isQueued, time.Now())
}

// LastError explains why the latest attempt or lookup has failed.
func (it *item) LastError() string { return screen.LastError(it.Delegation) }

var timestamp = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// markTimes escapes a message of the operator, and lets the browser show its timestamps like the page's other times.
func markTimes(message string) template.HTML {
	return template.HTML(timestamp.ReplaceAllStringFunc(escape(message), func(text string) string {
		if _, err := time.Parse(time.RFC3339, text); err != nil {
			return text
		}
		return `<time datetime="` + text + `">` + text + "</time>"
	}))
}
