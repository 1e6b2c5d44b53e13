// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file adds what has happened before a job's latest retry to a timeline.

func retryEvents(d *v1alpha1.Delegation) []Event {
	var events []Event
	for i := range d.Status.RetryHistory {
		events = append(events, earlierEvents(d, &d.Status.RetryHistory[i])...)
	}

	// The journal has the latest request even if the history lacks it, as after a restore.
	retry := record.Read(d).Retry
	request := retryRequestEvent(time.Time{}, retry.Author)
	if retry.Request == 0 || slices.ContainsFunc(events, func(e Event) bool { return e.Text == request.Text }) {
		return events
	}
	if !retry.Requested { // the recorded time is that of a later, automatic retry
		return append(events, request)
	}

	request.Time = retry.Started.Truncate(time.Second) // like the times in the status
	return slices.Insert(events, max(0, len(events)-1), request)
}

// earlierEvents returns the delivery of an earlier message, its questions, and the retry that has followed.
func earlierEvents(d *v1alpha1.Delegation, earlier *v1alpha1.RetryRecord) []Event {
	var events []Event
	if first := earlier.FirstAttemptTime; first != nil {
		sent := sendEvent(d, first.Time, earlier.TaskID != "")
		sent.IsOfEarlierMessage = true

		wasUnknown := earlier.Reason == v1alpha1.ReasonAbandoned || earlier.Reason == v1alpha1.ReasonOutcomeUnknown
		if wasUnknown && earlier.TaskID == "" {
			sent.Text = mayHaveIt
		}
		events = append(events, sent)
	}
	for i := range earlier.Questions {
		events = append(events, earlierQuestionEvents(&earlier.Questions[i])...)
	}
	if earlier.RequestedBy != "" {
		events = append(events, retryRequestEvent(earlier.Time.Time, earlier.RequestedBy))
	}

	retried := newEvent(earlier.Time.Time, EventRetried, join(": ", "after "+string(earlier.Reason), earlier.Message))
	retried.BeginsRetry = true
	return append(events, retried)
}

func retryRequestEvent(at time.Time, author string) Event {
	return Event{Time: at, Label: EventDecided, Text: state.UserName(author) + " requested a retry", BeginsRetry: true}
}

func earlierQuestionEvents(q *v1alpha1.RepliedQuestion) []Event {
	asked := newEvent(q.Time.Time, EventAsked, cmp.Or(q.Preview, "(its text isn't stored)"))
	asked.Earlier = q

	return []Event{asked, replyEvent(&q.Reply)}
}
