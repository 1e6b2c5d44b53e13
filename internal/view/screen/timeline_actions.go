// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file adds the users' resolutions, requests and cancellations to a timeline.

// resolutionEvent reads the status and not the spec, which may have changed since.
func resolutionEvent(done *v1alpha1.ResolutionStatus) Event {
	choice := state.UserName(done.Author) + " chose " + describeChoice(done.Action, done.TaskID)
	return newEvent(done.Time.Time, EventDecided, join(": ", choice, done.Note))
}

func describeChoice(action v1alpha1.ResolutionAction, taskID string) string {
	if action == v1alpha1.ResolutionAdopt {
		return string(action) + " for task " + taskID
	}
	return string(action)
}

// insertResolution keeps a resolution ahead of the retry that has followed it, even within the same second.
func insertResolution(events []Event, d *v1alpha1.Delegation, resolution *v1alpha1.ResolutionStatus) []Event {
	event := resolutionEvent(resolution)

	retry := slices.IndexFunc(events, func(e Event) bool { return e.BeginsRetry && !e.Time.Before(event.Time) })
	if retry < 0 || !precedesRetry(d, resolution) {
		return insertByTime(events, event)
	}

	return slices.Insert(events, retry, event)
}

func precedesRetry(d *v1alpha1.Delegation, resolution *v1alpha1.ResolutionStatus) bool {
	retry := record.Read(d).Retry
	mayBeRetried := resolution.Action != v1alpha1.ResolutionDone
	return mayBeRetried && retry.Number > 0 && resolution.Attempt <= retry.EarlierAttempts
}

// currentResolutions returns the applied resolutions that no retry has followed, oldest first.
func currentResolutions(d *v1alpha1.Delegation) []v1alpha1.ResolutionStatus {
	delivery := &d.Status.Delivery
	if delivery.Resolution == nil {
		return nil
	}

	all := append(slices.Clone(delivery.EarlierResolutions), *delivery.Resolution)
	return slices.DeleteFunc(all, func(r v1alpha1.ResolutionStatus) bool { return precedesRetry(d, &r) })
}

// CurrentDecision returns the latest resolution that has taken effect, unless a retry has followed it. It may be empty.
func CurrentDecision(d *v1alpha1.Delegation) v1alpha1.ResolutionAction {
	current := currentResolutions(d)
	if len(current) == 0 {
		return ""
	}
	return current[len(current)-1].Action
}

// requestEvents returns what the spec asks for, and the operator hasn't carried out. It names no author,
// because the operator has recorded none yet.
func requestEvents(d *v1alpha1.Delegation) []Event {
	var events []Event
	add := func(request string) {
		events = append(events, newEvent(time.Time{}, EventRequest, request+" was requested, and hasn't taken effect"))
	}

	if wanted := state.UnappliedResolution(d); wanted != nil {
		add(describeChoice(wanted.Action, wanted.TaskID))
	}
	if record.Read(d).HasNewRetryRequest() {
		add("a retry")
	}

	return events
}

// DescribePendingResolution names the author and the choice of a resolution that hasn't taken effect, or returns "".
func DescribePendingResolution(d *v1alpha1.Delegation) string {
	wanted := state.UnappliedResolution(d)
	if wanted == nil {
		return ""
	}

	choice := describeChoice(wanted.Action, wanted.TaskID)
	return joinLines(state.UserName(wanted.Author) + " has chosen " + choice + ", which hasn't taken effect")
}

// addCancellation adds spec.cancel, which a user can also set after a failure.
func addCancellation(events []Event, d *v1alpha1.Delegation) []Event {
	if !d.Spec.Cancel {
		return events
	}

	request := state.ReadCancelRequest(d)
	event := newEvent(request.Time, EventCancel, describeCancellation(d, request))

	end := slices.IndexFunc(events, func(e Event) bool { return e.Label == EventEnded })
	if end < 0 {
		return insertByTime(events, event)
	}
	if followsFailure(d, request) {
		return append(events, event)
	}
	return append(insertByTime(slices.Clone(events[:end]), event), events[end:]...)
}

func followsFailure(d *v1alpha1.Delegation, request state.CancelRequest) bool {
	if !d.Status.Phase.Retryable() {
		return false
	}
	return request.Time.IsZero() || !request.Time.Before(d.Status.CompletionTime.Time)
}

func describeCancellation(d *v1alpha1.Delegation, request state.CancelRequest) string {
	text := "a cancellation was requested"
	if d.Spec.CanceledBy != "" {
		text += " by " + d.Spec.CanceledBy
	}
	if request.Client == v1alpha1.FieldManager {
		text += " with the plugin or the web UI"
	} else if request.Client != "" {
		text += " with " + request.Client
	}
	if !request.Time.IsZero() && !request.Exact {
		text += ", at this time or earlier"
	}
	if d.Spec.CanceledBy == "" {
		text += ". The user isn't recorded"
	}

	return join(". ", text, cancellationEffect(d))
}

// cancellationEffect explains a cancellation that the phase doesn't show.
func cancellationEffect(d *v1alpha1.Delegation) string {
	switch {
	case d.Status.Phase == v1alpha1.PhaseUnknown:
		return "The message is never sent again, but the operator has no task to cancel"
	case d.Status.Phase.Retryable() && d.Spec.Continues == nil:
		return "The job can't be retried"
	default:
		return ""
	}
}
