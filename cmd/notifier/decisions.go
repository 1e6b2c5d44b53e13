// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	viewstate "github.com/delegation-dev/delegation-operator/internal/view/state"
)

// decisionEvents returns the replies, resolutions and retries that users have requested. It omits those restored from a
// backup, which would look like new decisions.
func decisionEvents(d *v1alpha1.Delegation) []event {
	events := slices.Concat(answeredQuestionEvents(d), finishedReplyEvents(d), resolutionEvents(d), retryEvents(d))
	return slices.DeleteFunc(events, func(e event) bool { return e.isRestored(d) })
}

func resolutionEvents(d *v1alpha1.Delegation) []event {
	resolution := d.Status.Delivery.Resolution
	if resolution == nil || viewstate.HasInheritedResolution(d) {
		return nil
	}

	text := attribution(resolution.Author, "at", resolution.Time.Time)
	text += fmt.Sprintf("\nattempt: %d", resolution.Attempt)
	if resolution.TaskID != "" {
		text += fmt.Sprintf("\ntask: %q", resolution.TaskID)
	}

	return []event{{
		key:     fmt.Sprintf("resolution-%d-%s", resolution.Attempt, resolution.Action),
		trigger: onDecision,
		title:   fmt.Sprintf("a user has resolved the message to agent %s (%s)", d.Spec.AgentRef.Name, resolution.Action),
		text:    text,
		time:    resolution.Time.Time,
	}}
}

func retryEvents(d *v1alpha1.Delegation) []event {
	latest := record.Read(d).Retry // an unreadable journal is reported as a stall
	if latest.Request <= 0 {
		return nil
	}

	// If an automatic retry followed the requested one, the journal only has the later start time.
	preposition := "at"
	if !latest.Requested {
		preposition = "before"
	}

	return []event{{
		key:     fmt.Sprintf("retry-request-%d", latest.Request),
		trigger: onDecision,
		title:   "a user has retried the work for agent " + d.Spec.AgentRef.Name,
		text:    attribution(latest.Author, preposition, latest.Started),
		time:    latest.Started,
	}}
}

// attribution states who made a decision, and when. Like every untrusted value in a decision, the author is quoted so
// that it can't forge another line.
func attribution(author, preposition string, at time.Time) string {
	who := "an unnamed user"
	if author != "" {
		who = fmt.Sprintf("%q", author)
	}
	return fmt.Sprintf("by %s %s %s", who, preposition, at.UTC().Format(time.RFC3339))
}
