// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// groundTruth is what really happened to a Delegation, whatever its status says. A restore removes the attempts and retries that came
// after the backup, and a forced retry discards the earlier attempts. Only the agents' ledger still has them.
type groundTruth struct {
	// doneBeforeRetry is the resolution that a user has written while the job's retry was unsent.
	doneBeforeRetry *v1alpha1.Resolution
	// manifest is the spec as a user wrote it.
	manifest v1alpha1.DelegationSpec
	// inputVersion is the version of its ConfigMap; 0 while there is none.
	inputVersion int
	// alwaysRefused is true if the agent never accepts this message.
	alwaysRefused bool
	// sharesMessageID is true if another Delegation has the same messageId.
	sharesMessageID bool
	// deleted is true if a user has deleted the Delegation.
	deleted bool

	// restored is true if it was restored, or is the successor of a deleted job.
	restored bool
	// backedUp is the version of the last restore, with its status; nil if there was none, or if it came from Git.
	backedUp *v1alpha1.Delegation

	attempts []*sendAttempt
	accepted []*acceptedMessage
	// everAttempted has the attempts that it has sent itself. Nothing removes one.
	everAttempted []*sendAttempt
	// canceledTasks are those that the agent was asked to cancel for it.
	canceledTasks []string

	// retries are those that the journal has had, the first one at index 0.
	retries []begunRetry
	// highestRetryLimit is the highest that spec.retry.limit has been.
	highestRetryLimit int32
	// retryRequests counts the retries that users asked for.
	retryRequests int
	// grantedRequests are the numbers of the requests that began a retry.
	grantedRequests []int32

	// replacedIDs are the messageIds that a retry has replaced after the agent had lost their outcome.
	replacedIDs []string

	// readQuestion is set for a reply.
	readQuestion questionAsRead
	// rejects is true if the reply is a rejection.
	rejects bool
	// createdSuspended is true if a user has created the reply suspended, and resumes it when another reply is created.
	createdSuspended bool
}

// begunRetry is a retry as the API server saw it begin.
type begunRetry struct {
	started   time.Time
	requested bool
}

// questionAsRead is the question that the author of a reply has read.
type questionAsRead struct {
	*v1alpha1.Question
	taskID string
	// realNumber differs from Number only if the job can't know the number.
	realNumber int
}

// mayArrive reports whether an attempt to send a message may still arrive.
func (f *groundTruth) mayArrive(messageID string) bool {
	return slices.ContainsFunc(f.attempts, func(attempt *sendAttempt) bool {
		return attempt.message.id == messageID && attempt.mayArrive()
	})
}

// mayHaveDelivered reports whether an agent has accepted one of the attempts, or still may.
func (f *groundTruth) mayHaveDelivered(attempt *sendAttempt) bool {
	wasAccepted := slices.ContainsFunc(f.accepted, func(acceptance *acceptedMessage) bool { return acceptance.message.sentBy == attempt })
	return wasAccepted || attempt.mayArrive()
}

// acceptance returns the first acceptance of a message, or nil if there is none.
func (f *groundTruth) acceptance(messageID string) *acceptedMessage {
	return firstWithID(f.accepted, messageID)
}

func (s *sim) factsOf(d *v1alpha1.Delegation) *groundTruth {
	return s.facts[s.server.idOf(d.UID)]
}

// retryOf returns a retry of a job by its number. Number 0 is the job's first run.
func (s *sim) retryOf(id int, number int32) begunRetry {
	if number == 0 {
		return begunRetry{started: s.server.objects[id].lastKnown().CreationTimestamp.Time}
	}
	return s.facts[id].retries[number-1]
}

// ledger returns all messages that the agents have accepted. No restore changes it.
func (s *sim) ledger() []*acceptedMessage {
	var accepted []*acceptedMessage
	for _, agent := range s.agents {
		accepted = append(accepted, agent.accepted...)
	}
	return accepted
}

// acceptancesOf returns the part of the ledger that some attempts have caused.
func (s *sim) acceptancesOf(attempts []*sendAttempt) []*acceptedMessage {
	return slices.DeleteFunc(s.ledger(), func(acceptance *acceptedMessage) bool {
		return !slices.Contains(attempts, acceptance.message.sentBy)
	})
}

// firstAcceptance returns the first message with an id that an agent has accepted, or nil if there is none.
func (s *sim) firstAcceptance(messageID string) *acceptedMessage {
	return firstWithID(s.ledger(), messageID)
}

func firstWithID(accepted []*acceptedMessage, messageID string) *acceptedMessage {
	for _, acceptance := range accepted {
		if acceptance.message.id == messageID {
			return acceptance
		}
	}
	return nil
}

// retryAfter returns the message of the retry that followed a task, or nil if no agent has it.
func (s *sim) retryAfter(task *fakeTask) *acceptedMessage {
	baseID, earlierTasks := record.SplitMessageID(task.firstMessage.id)
	return s.firstAcceptance(fmt.Sprintf("%s-retry-%d", baseID, earlierTasks+1))
}

// wasUnresolved reports whether an agent has ever lost the outcome of a messageId.
func (s *sim) wasUnresolved(messageID string) bool {
	return slices.ContainsFunc(s.agents, func(agent *fakeAgent) bool { return slices.Contains(agent.everUnresolved, messageID) })
}

// task returns the task with an id at any endpoint, or nil if there is none.
func (s *sim) task(id string) *fakeTask {
	for _, agent := range s.agents {
		if task := agent.task(id); task != nil {
			return task
		}
	}
	return nil
}

// taskOf returns the task that a Delegation is bound to, or nil if there is none.
func (s *sim) taskOf(d *v1alpha1.Delegation) *fakeTask {
	return s.task(d.Status.TaskID)
}
