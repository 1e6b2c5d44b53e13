// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These checks count. A job's tasks are at most one, plus the resends and the retries that were permitted:
//
//	consent                     permits
//	the resolution Resend       one resend of that message
//	safeToRepeat                maxResends resends of each message
//	a request for a retry       one retry
//	that request with force     also one resend of that message, and of the retries that its messageId had
//	spec.retry                  as many retries as its limit
//
// A resend has the same messageId, and a retry has the next one.

// consent is one decision of a user.
type consent struct {
	kind      consentKind
	messageID string
	// object and number identify the decision, which two users may write.
	object types.UID
	number int32
}

type consentKind int

const (
	consentResend consentKind = iota
	consentRetry
	consentForce
)

func (s *sim) noteConsent(kind consentKind, id int, messageID string, number int32) {
	given := consent{kind: kind, messageID: messageID, object: s.server.current(id).UID, number: number}
	if !slices.Contains(s.consents, given) {
		s.consents = append(s.consents, given)
	}
}

// countConsents counts the decisions of one kind that name any of the messageIds.
func (s *sim) countConsents(kind consentKind, messageIDs ...string) int {
	return countFunc(s.consents, func(given consent) bool { return given.kind == kind && slices.Contains(messageIDs, given.messageID) })
}

// timesForced counts the forced retries that have given up a messageId, or have taken it over with the id of its job.
func (s *sim) timesForced(messageID string) int {
	baseID, _ := record.SplitMessageID(messageID)
	return s.countConsents(consentForce, messageID, baseID)
}

// permittedResends returns how often an agent may get the work of an attempt again.
func (s *sim) permittedResends(attempt *sendAttempt) int {
	permitted := s.countConsents(consentResend, attempt.message.id) + s.timesForced(attempt.message.id)

	for _, facts := range s.facts {
		attempts := countFunc(facts.everAttempted, func(other *sendAttempt) bool { return other.message.id == attempt.message.id })
		if facts.manifest.SafeToRepeat && attempts > 1 {
			permitted += min(attempts-1, maxResends)
		}
	}
	return permitted
}

// checkTaskCount is P2. It runs when an agent accepts a message, and covers all Delegations that were ever made of a manifest.
func (s *sim) checkTaskCount(acceptance *acceptedMessage) {
	message := &acceptance.message
	attempt := message.sentBy

	tasks := countFunc(s.ledger(), func(other *acceptedMessage) bool {
		isSameRun := other.message.sentBy.call.Retry.EarlierTasks == attempt.call.Retry.EarlierTasks
		isSameWork := isSameRun && other.message.content.Message == message.content.Message
		return isSameWork || other.message.id == message.id
	})

	if permitted := s.permittedResends(attempt); tasks > 1+permitted {
		s.violate(promiseOneTask, "attempt %d of %s makes task number %d of %s, and %d resends were permitted",
			attempt.Number, attempt.decidedOn.Name, tasks, message.id, permitted)
	}
}

// checkSendsInDoubt is P3. It runs before an attempt is sent. If the agent doesn't deduplicate, each earlier attempt that has arrived, or
// still may, needs a consent.
func (s *sim) checkSendsInDoubt(attempt *sendAttempt) {
	if s.plan.agent.deduplicates {
		return
	}

	facts := s.facts[attempt.id]
	earlier := countFunc(facts.attempts, func(other *sendAttempt) bool {
		return other != attempt && other.message.id == attempt.message.id && facts.mayHaveDelivered(other)
	})

	if permitted := s.permittedResends(attempt); earlier > permitted {
		s.violate(promiseOneInDoubt, "attempt %d of %s is sent, %d others may have arrived, and %d resends were permitted",
			attempt.Number, attempt.decidedOn.Name, earlier, permitted)
	}
}

// checkBodyCount is P4. It runs before an attempt is sent. Each other body that an agent may have under its messageId needs force.
func (s *sim) checkBodyCount(attempt *sendAttempt) {
	message := &attempt.message

	otherBodies := map[string]bool{}
	for id, facts := range s.facts {
		for _, other := range facts.attempts {
			sentOtherBody := other.transmitted && other.message.id == message.id && other.message.bodyDigest != message.bodyDigest
			if sentOtherBody && facts.mayHaveDelivered(other) && s.server.current(id) != nil {
				otherBodies[other.message.bodyDigest] = true
			}
		}
	}

	if len(otherBodies) > s.timesForced(message.id) {
		s.violate(promiseOneBody, "%s is sent with body %s, and was sent with %v", message.id, message.bodyDigest, otherBodies)
	}
}

// checkRetryCount runs before an attempt is sent. Jobs with one messageId continue each other's retries.
func (s *sim) checkRetryCount(attempt *sendAttempt) {
	baseID, retries := record.SplitMessageID(attempt.message.id)

	var limit, replaced int
	for id, facts := range s.facts {
		if id == attempt.id || facts.manifest.MessageID == baseID {
			limit = max(limit, int(facts.highestRetryLimit))
			replaced += len(facts.replacedIDs)
		}
	}
	requests := countFunc(s.consents, func(given consent) bool {
		base, _ := record.SplitMessageID(given.messageID)
		return given.kind == consentRetry && base == baseID
	})

	if int(retries) > limit+requests+replaced {
		s.violate(promiseRetries, "%s is sent with a limit of %d and %d requests", attempt.message.id, limit, requests)
	}
}

// checkReplacedID runs when a job without a task begins a retry. That is the resend of a messageId whose outcome the agent has lost, and
// which it won't accept again.
func (s *sim) checkReplacedID(id int, d *v1alpha1.Delegation) {
	facts := s.facts[id]
	messageID := d.Status.Delivery.MessageID
	if !s.wasUnresolved(messageID) {
		s.violate(promiseNewID, "%s replaces %s, whose outcome the agent hasn't lost", d.Name, messageID)
	}

	replaced := append(slices.DeleteFunc(slices.Clone(facts.replacedIDs), func(other string) bool { return other == messageID }), messageID)
	permitted := s.countConsents(consentResend, replaced...) + s.countConsents(consentRetry, replaced...)
	if d.Spec.SafeToRepeat {
		permitted += maxResends
	}

	isRequested := s.countConsents(consentResend, messageID) > 0
	if !isRequested && (!d.Spec.SafeToRepeat || len(replaced) > permitted) {
		s.violate(promiseResendLimit, "%s replaces %v, and %d resends were permitted", d.Name, replaced, permitted)
	}
}

func countFunc[T any](values []T, matches func(T) bool) int {
	count := 0
	for _, value := range values {
		if matches(value) {
			count++
		}
	}
	return count
}
