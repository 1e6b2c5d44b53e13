// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Event is one entry of a Delegation's timeline.
type Event struct {
	// Time is zero if the status doesn't record it.
	Time time.Time
	// Label is one word, such as "sent".
	Label string
	// Text has the details in one line, and may be empty.
	Text string
}

// Timeline returns a Delegation's events, oldest first. The questions and replies come from the job's status, because
// a reply's Delegation can be deleted, and another can take its name.
func Timeline(d *v1alpha1.Delegation) []Event {
	events := rawTimeline(d)
	for i := range events {
		events[i].Text = joinLines(events[i].Text)
	}

	return events
}

// rawTimeline returns the events with their original line breaks and control characters.
func rawTimeline(d *v1alpha1.Delegation) []Event {
	status := &d.Status
	events := []Event{{d.CreationTimestamp.Time, "created", byAuthor(d.Spec.Author)}}
	events = append(events, retryEvents(d)...)

	// status.attempts doesn't show whether this message was sent, because it also counts those of earlier tasks.
	if first := cmp.Or(status.Delivery.FirstAttemptTime, status.StartTime); first != nil {
		events = append(events, Event{first.Time, "sent", describeDelivery(d)})
	}
	for i := range status.Questions {
		events = append(events, questionEvents(&status.Questions[i])...)
	}

	if state.HasInheritedResolution(d) {
		events = append(events, Event{d.CreationTimestamp.Time, "decided", "the deleted job had been marked as done"})
		return append(events, endEvents(d, describeOutcome(d))...)
	}
	if state.IsOverruled(d) {
		events = append(events, endEvents(d, string(v1alpha1.PhaseFailed))...)
		return append(events, resolutionEvent(status.Delivery.Resolution))
	}

	if resolution := status.Delivery.Resolution; resolution != nil {
		events = insertByTime(events, resolutionEvent(resolution))
	}
	return append(events, endEvents(d, describeOutcome(d))...)
}

func resolutionEvent(resolution *v1alpha1.ResolutionStatus) Event {
	return Event{resolution.Time.Time, "decided", describeResolution(resolution)}
}

// describeOutcome returns the phase, together with the reason if lists show that in its place.
func describeOutcome(d *v1alpha1.Delegation) string {
	phase := state.Phase(d)
	if label := state.Label(d); label != phase {
		return phase + " (" + label + ")"
	}

	return phase
}

// endEvents returns the end of a finished Delegation.
func endEvents(d *v1alpha1.Delegation, outcome string) []Event {
	end := d.Status.CompletionTime
	if end == nil || !record.IsFinished(d) {
		return nil
	}

	elapsed := duration.HumanDuration(state.Duration(d, end.Time))
	return []Event{{end.Time, "ended", outcome + " after " + elapsed}}
}

// insertByTime inserts an event before the first later one, but never before the creation.
func insertByTime(events []Event, event Event) []Event {
	at := slices.IndexFunc(events, func(e Event) bool { return e.Time.After(event.Time) })
	if at <= 0 {
		return append(events, event)
	}

	return slices.Insert(events, at, event)
}

// retryEvents returns the retries, and the latest request for one.
func retryEvents(d *v1alpha1.Delegation) []Event {
	var events []Event
	for _, earlier := range d.Status.RetryHistory {
		outcome := join(": ", "after "+string(earlier.Reason), earlier.Message)
		events = append(events, Event{earlier.Time.Time, "retried", outcome})
	}

	retry := record.Read(d).Retry
	if retry.Request == 0 {
		return events
	}

	request := Event{Label: "decided", Text: userName(retry.Author) + " requested a retry"}
	if !retry.Requested { // the recorded time is that of a later, automatic retry
		return append(events, request)
	}

	request.Time = retry.Started.Truncate(time.Second) // like the times in the status
	return slices.Insert(events, max(0, len(events)-1), request)
}

// questionEvents returns a question and its reply. The text isn't cut, since the actual question often comes last.
func questionEvents(q *v1alpha1.Question) []Event {
	asked := Event{q.Time.Time, "asked", cmp.Or(q.Preview, "(no text)")}
	switch {
	case q.HasExpired():
		asked.Text = "(expired)"
	case q.Repeated:
		asked.Text = "(still) " + asked.Text
	}

	if q.Reply == nil {
		return []Event{asked}
	}

	// The reply's text comes last, so that it can't imitate the author.
	who := q.Reply.Name + " by " + userName(q.Reply.Author)
	if q.Reply.Time == nil {
		who += ", not confirmed by the agent"
	} else if q.CancelsTask() {
		who += ", which cancels the task"
	}

	return []Event{asked, {ptr.Deref(q.Reply.Time, metav1.Time{}).Time, "replied", join(": ", who, QuoteReply(q.Reply))}}
}

// describeResolution reads the status and not the spec, which may have changed since.
func describeResolution(done *v1alpha1.ResolutionStatus) string {
	text := fmt.Sprintf("%s chose %s", userName(done.Author), done.Action)
	if done.Action == v1alpha1.ResolutionAdopt {
		text += " for task " + done.TaskID
	}

	return join(": ", text, done.Note)
}

func byAuthor(author string) string {
	if author == "" {
		return ""
	}

	return "by " + author
}

func userName(author string) string { return cmp.Or(author, "an unnamed user") }

// recoveries explains each value of status.recoveredBy.
var recoveries = map[v1alpha1.Recovery]string{
	v1alpha1.RecoveredByReplay:     "deduplicated by the agent",
	v1alpha1.RecoveredByResend:     "resent, so the work may have been done twice",
	v1alpha1.RecoveredByLookup:     "found among the agent's tasks",
	v1alpha1.RecoveredByResolution: "resolved by a user",
	v1alpha1.RecoveredByReceipt:    "already sent by a deleted job",
}

// describeDelivery explains how the message reached the agent if the first attempt wasn't enough.
func describeDelivery(d *v1alpha1.Delegation) string {
	var facts []string
	if d.Status.Attempts > d.Status.Delivery.Retry+1 { // attempts accumulate across retries
		facts = append(facts, fmt.Sprintf("%d attempts", d.Status.Attempts))
	}

	if recovery, ok := recoveries[d.Status.RecoveredBy]; ok {
		facts = append(facts, recovery)
	}

	return strings.Join(append(facts, TaskWarnings(d)...), ", ")
}

// TaskWarnings reports whether the task may belong to another message, and the state of each duplicate task.
func TaskWarnings(d *v1alpha1.Delegation) []string {
	var warnings []string
	if state.HasUncomparedTask(d) {
		warnings = append(warnings, "the task is from an earlier Delegation, and the messages can't be compared")
	}

	for _, task := range d.Status.Delivery.Duplicates {
		warnings = append(warnings, "duplicate task "+task.TaskID+" "+describeDuplicate(task))
	}

	return warnings
}

func describeDuplicate(task v1alpha1.DuplicateTask) string {
	switch {
	case task.State == v1alpha1.TaskStateCompleted:
		return "has completed, so the work may have been done twice"
	case task.State == v1alpha1.TaskStateCanceled:
		return "was canceled"
	case task.State.Terminal():
		return "has ended without a result"
	case task.Cancellation == v1alpha1.CancellationAccepted:
		return "is being canceled"
	case task.Cancellation == v1alpha1.CancellationRefused:
		return "couldn't be canceled"
	}

	return "isn't canceled yet"
}
