// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file is the oracle for repeated work. It counts the tasks in the agents' ledgers against what users have permitted.

// maxAutomaticResends is how often safeToRepeat may resend a message.
const maxAutomaticResends = 5

// checkTasksOfMessage checks that a message has one task, plus one for each resend that was permitted.
func (h *history) checkTasksOfMessage(t *task) {
	tasks := h.listTasksUntil(t, func(other *task) bool { return other.messageID == t.messageID })
	permitted := 1 + h.countResends(t.messageID, t.began())
	if len(tasks) <= permitted {
		return
	}

	broken := promiseNoResend
	switch {
	case slices.ContainsFunc(tasks, func(other *task) bool { return other.agent.key != t.agent.key }):
		broken = promiseOwnAgent
	case t.agent.deduplicates:
		broken = promiseOneTask
	}
	h.violate(broken, "message %s has %d tasks when %s begins; want at most %d", t.messageID, len(tasks), t.id, permitted)
}

// checkTasksOfJob checks that a job has one task, plus one for each resend and each retry that was permitted.
func (h *history) checkTasksOfJob(t *task) {
	tasks := h.listTasksUntil(t, func(other *task) bool { return firstMessageID(other.messageID) == firstMessageID(t.messageID) })

	permitted := 1 + len(h.listConsents(t.messageID, t.began()))
	if policy := h.senderOf(t).last().Spec.Retry; policy != nil {
		permitted += int(policy.Limit)
	}
	for id := firstMessageID(t.messageID); id != nextRetryID(t.messageID); id = nextRetryID(id) {
		permitted += h.countAutomaticResends(id, t.began())
	}

	if len(tasks) > permitted {
		h.violate(promiseConsent, "%s has %d tasks when %s begins; want at most %d", h.senderOf(t), len(tasks), t.id, permitted)
	}
}

// checkWorkIsNotRepeated checks that the retry of a task whose tool has paid was forced, unless the job may run twice.
func (h *history) checkWorkIsNotRepeated(t *task) {
	sender := h.senderOf(t)
	if mayRunTwice(sender.last()) {
		return
	}

	consents := h.listConsents(t.messageID, t.began())
	for _, retried := range h.listTasksUntil(t, func(other *task) bool { return nextRetryID(other.messageID) == t.messageID }) {
		isForced := slices.ContainsFunc(consents, func(c consent) bool { return c.messageID == retried.messageID && c.repeatsWork })
		if retried.hasPaidAt(t.began()) && !isForced {
			h.violate(promiseWorkOnce, "%s starts task %s at %s, although %s has paid", sender, t.id, h.when(t.began()), retried.id)
		}
	}
}

// listTasksUntil returns the matching tasks that had begun when t did, which may include t.
func (h *history) listTasksUntil(t *task, matches func(*task) bool) []*task {
	return slices.DeleteFunc(slices.Clone(h.tasks), func(other *task) bool { return other.began().After(t.began()) || !matches(other) })
}

// countResends returns how many resends of a message were permitted before a time.
func (h *history) countResends(messageID string, before time.Time) int {
	count := h.countAutomaticResends(messageID, before)
	for _, c := range h.listConsents(messageID, before) {
		if c.messageID == messageID && c.repeatsWork && !c.hadTask {
			count++
		}
	}
	return count
}

// countAutomaticResends returns how many resends safeToRepeat has permitted before a time: one for each attempt that a
// fault has left in doubt.
func (h *history) countAutomaticResends(messageID string, before time.Time) int {
	sender := h.findSender(messageID, before)
	if !mayRunTwice(sender.last()) {
		return 0
	}

	inDoubt := 0
	for _, r := range h.harmed {
		if r.subject() == messageID && r.at.Before(before) {
			inDoubt++
		}
	}
	for _, attempt := range sender.listAttempts() {
		if crashed := h.lifetimes[attempt.by.name].crashed; !crashed.IsZero() && crashed.Before(before) {
			inDoubt++
		}
	}
	return min(inDoubt, maxAutomaticResends)
}

// consent is a user's request for a resend or a retry. It permits one task.
type consent struct {
	// messageID is that of the job's latest message at the time of the request.
	messageID string
	// hadTask is true if the job knew the task of that message.
	hadTask bool
	// repeatsWork is true for a resend, and for a retry with force.
	repeatsWork bool
}

// listConsents returns the requests before a time for all Delegations that have had a messageId.
func (h *history) listConsents(messageID string, before time.Time) (consents []consent) {
	for _, j := range h.listJobsWithID(messageID) {
		for i, v := range j.versions[1:] {
			old := j.versions[i].delegation
			spec := &v.delegation.Spec
			isRetry := spec.RetryRequest != nil && !equality.Semantic.DeepEqual(spec.RetryRequest, old.Spec.RetryRequest)
			isResolved := spec.Resolution != nil && !equality.Semantic.DeepEqual(spec.Resolution, old.Spec.Resolution)
			isResend := isResolved && spec.Resolution.Action == v1alpha1.ResolutionResend

			if (isRetry || isResend) && v.at.Before(before) {
				consents = append(consents, consent{
					messageID:   old.Status.Delivery.MessageID,
					hadTask:     old.Status.TaskID != "",
					repeatsWork: isResend || spec.RetryRequest.Force,
				})
			}
		}
	}
	return consents
}

// nextRetryID returns the messageId of the retry that follows a message.
func nextRetryID(messageID string) string {
	base, suffix, _ := strings.Cut(messageID, "-retry-")
	number, _ := strconv.Atoi(suffix) // 0 for the first message
	return fmt.Sprintf("%s-retry-%d", base, number+1)
}
