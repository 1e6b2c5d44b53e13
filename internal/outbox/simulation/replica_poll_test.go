// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// These are the pollInterval and maxPollInterval of the simulated RemoteAgent.
const (
	pollInterval    = 2 * time.Second
	maxPollInterval = time.Minute
)

// pollTimer is when a replica polls a task.
type pollTimer struct {
	taskID   string
	next     time.Time
	interval time.Duration
	lastSeen polledStatus
	// hintedAt is when a reply last suggested that the task has changed.
	hintedAt time.Time
	// dormant is true if the task isn't polled until it changes. Otherwise a schedule would end with nothing but polls.
	dormant bool
}

// polledStatus is what has to differ for a poll to show a change.
type polledStatus struct {
	state   v1alpha1.TaskState
	message string
}

func (p *pollTimer) scheduleAt(next time.Time) {
	p.next = next
	p.dormant = false
}

// wouldChange reports whether another poll changes the status, even if the task doesn't change.
func (p *pollTimer) wouldChange(status *v1alpha1.DelegationStatus) bool {
	phase, reason := usualStatus(status.State)
	hasOtherReason := status.Delivery.Cancellation == "" && status.Reason() != reason
	recorded := polledStatus{state: status.State, message: status.StateMessage + status.Question}
	if status.State.Interrupted() {
		recorded.message = status.Question // the words before it are no part of the task's message
	}

	return hasOtherReason || status.Phase != phase || p.lastSeen != recorded
}

// nextPoll returns when the task of a Delegation is polled next.
func (r *fakeReplica) nextPoll(scope *reconcileScope) time.Time {
	s := r.sim
	poll := &r.memory(scope.id).poll
	status := &scope.delegation.Status

	if poll.taskID != status.TaskID {
		*poll = pollTimer{taskID: status.TaskID}
	}
	if poll.next.IsZero() || (poll.dormant && poll.wouldChange(status)) {
		poll.interval = max(poll.interval, pollInterval)
		poll.scheduleAt(s.now().Add(s.jitter(poll.interval)))
	}
	return poll.next
}

// planPoll schedules the poll after one that has returned. The interval grows while the task doesn't change.
func (r *fakeReplica) planPoll(scope *reconcileScope, result *outbox.CallResult) {
	s := r.sim
	poll := &r.memory(scope.id).poll

	poll.interval = min(poll.interval*3/2, maxPollInterval)
	if result.Task != nil {
		seen := polledStatus{state: result.Task.State, message: result.Task.Message}
		if seen != poll.lastSeen {
			poll.interval = pollInterval
		}

		// The grace period of an overdue task ends at a poll.
		isOverdue := scope.delegation.Status.Delivery.Cancellation != "" && !scope.delegation.Spec.Cancel
		poll.dormant = seen == poll.lastSeen && !isOverdue && s.isSettled(scope.endpoint, result)
		poll.lastSeen = seen
	}
	delay := s.jitter(max(poll.interval, pollInterval))

	switch {
	case !poll.hintedAt.Before(result.Started): // the response may be from before the change
		poll.scheduleAt(s.now().Add(max(polls.HintInterval, result.RetryAfter)))
	case poll.dormant:
		poll.next = s.now().AddDate(1, 0, 0)
	default:
		poll.next = s.now().Add(max(delay, result.RetryAfter))
	}
}

// isSettled reports whether the faults are over, and a poll has certainly seen the latest state of its task.
func (s *sim) isSettled(endpoint int, poll *outbox.CallResult) bool {
	if s.elapsed <= s.faultsEnd || endpoint != s.remoteAgent().endpoint {
		return false
	}

	task := s.agents[endpoint].task(poll.Task.ID)
	if task == nil || task.gone {
		return false
	}

	visibleAt := startOfTime.Add(task.current().at + s.plan.agent.lag)
	return visibleAt.Before(poll.Started)
}

// pollSoon brings the next poll of a job's task forward.
func (r *fakeReplica) pollSoon(id int) {
	s := r.sim
	poll := &r.memory(id).poll
	soon := s.now().Add(s.between(time.Millisecond, polls.HintInterval))

	poll.hintedAt = s.now()
	poll.scheduleAt(earliest(poll.next, soon))
	r.enqueueAt(id, poll.next.Sub(startOfTime))
}

// wakeDormantPolls has the replicas poll again, since a task or the RemoteAgent has changed.
func (s *sim) wakeDormantPolls() {
	for _, replica := range s.replicas {
		for id, memory := range replica.memories {
			if memory.poll.dormant {
				memory.poll.scheduleAt(s.now().Add(s.jitter(pollInterval)))
				replica.enqueueAt(id, memory.poll.next.Sub(startOfTime))
			}
		}
	}
}
