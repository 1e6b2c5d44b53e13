// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The labels of events.
const (
	EventCreated = "created"
	// EventSent, EventTried and EventFound describe the delivery of a message.
	EventSent    = "sent"
	EventTried   = "tried"
	EventFound   = "found"
	EventAsked   = "asked"
	EventReplied = "replied"
	// EventClosed follows a question that the task has left without a reply.
	EventClosed  = "closed"
	EventRetried = "retried"
	// EventDecided is a user's resolution or retry that has taken effect, and EventRequest one that hasn't.
	EventDecided = "decided"
	EventRequest = "request"
	EventCancel  = "cancel"
	EventEnded   = "ended"
)

// Event is one entry of a Delegation's timeline.
type Event struct {
	// Time is zero if nothing records it.
	Time time.Time
	// Label is one word, such as EventSent.
	Label string
	// Text has the details in one line, and may be empty.
	Text string
	// Lead replaces the label of a delivery where there is room for it, as in "Sent to finance".
	Lead string
	// Earlier is set for a question from before a retry.
	Earlier *v1alpha1.RepliedQuestion
	// IsOfEarlierMessage is true for a delivery from before a retry.
	IsOfEarlierMessage bool
	// BeginsRetry is true for a retry, and for the request for one.
	BeginsRetry bool
}

func newEvent(at time.Time, label, text string) Event {
	return Event{Time: at, Label: label, Text: text}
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
	events := []Event{newEvent(d.CreationTimestamp.Time, EventCreated, byAuthor(d.Spec.Author))}
	events = append(events, retryEvents(d)...)
	events = append(events, deliveryEvents(d)...)
	for i := range d.Status.Questions {
		events = append(events, questionEvents(&d.Status.Questions[i])...)
		if wasClosedElsewhere(d, i) {
			events = append(events, newEvent(time.Time{}, EventClosed, closedElsewhere))
		}
	}

	events = addOutcome(events, d)
	events = addCancellation(events, d)
	return append(events, requestEvents(d)...)
}

// addOutcome adds the resolutions and the end.
func addOutcome(events []Event, d *v1alpha1.Delegation) []Event {
	for _, earlier := range d.Status.Delivery.EarlierResolutions {
		events = insertResolution(events, d, &earlier)
	}

	resolution := d.Status.Delivery.Resolution
	if state.HasInheritedResolution(d) {
		events = append(events, newEvent(d.CreationTimestamp.Time, EventDecided, "the deleted job had been marked as done"))
		return append(events, endEvents(d, describeOutcome(d))...)
	}
	if state.IsOverruled(d) {
		events = append(events, endEvents(d, string(v1alpha1.PhaseFailed))...)
		return append(events, resolutionEvent(resolution))
	}

	if resolution != nil {
		events = insertResolution(events, d, resolution)
	}
	return append(events, endEvents(d, describeOutcome(d))...)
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

	return []Event{newEvent(end.Time, EventEnded, join(" after ", outcome, Elapsed(d, end.Time)))}
}

// insertByTime inserts an event before the first later one, but never before the creation.
func insertByTime(events []Event, event Event) []Event {
	at := slices.IndexFunc(events, func(e Event) bool { return e.Time.After(event.Time) })
	if at <= 0 {
		return append(events, event)
	}

	return slices.Insert(events, at, event)
}

// questionEvents returns a question and its reply. The text isn't cut, since the actual question often comes last.
func questionEvents(q *v1alpha1.Question) []Event {
	asked := newEvent(q.Time.Time, EventAsked, cmp.Or(q.Preview, "(no text)"))
	switch {
	case q.HasExpired():
		asked.Text = "(expired)"
	case q.Repeated:
		asked.Text = "(still) " + asked.Text
	}

	if q.Reply == nil {
		return []Event{asked}
	}
	return []Event{asked, replyEvent(q.Reply)}
}

const closedElsewhere = "the question was closed at the agent, without a reply from this cluster"

// wasClosedElsewhere reports whether a task has continued after one of its questions, although that has no reply.
func wasClosedElsewhere(d *v1alpha1.Delegation, index int) bool {
	status := &d.Status
	isLatest := index == len(status.Questions)-1
	hasContinued := status.State == v1alpha1.TaskStateWorking || status.State == v1alpha1.TaskStateCompleted

	return status.Questions[index].Reply == nil && (!isLatest || hasContinued)
}

func replyEvent(reply *v1alpha1.Reply) Event {
	who := reply.Name + " by " + state.UserName(reply.Author)
	if reply.Time == nil || reply.Unconfirmed {
		who += ", not confirmed by the agent"
	} else if reply.CancelsTask {
		who += ", which cancels the task"
	}

	// The reply's text comes last, so that it can't imitate the author.
	return newEvent(ptr.Deref(reply.Time, metav1.Time{}).Time, EventReplied, join(": ", who, QuoteReply(reply)))
}

func byAuthor(author string) string {
	if author == "" {
		return ""
	}

	return "by " + author
}
