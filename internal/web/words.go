// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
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

func describeLatest(d *v1alpha1.Delegation) string {
	return screen.DescribeLatest(d, time.Now())
}

// LastError explains why the latest attempt or lookup has failed.
func (it *item) LastError() string { return screen.LastError(it.Delegation) }
