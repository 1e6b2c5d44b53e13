// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
)

// These are the pollInterval and maxPollInterval of the simulated RemoteAgent.
const (
	simPollInterval    = 2 * time.Second
	simMaxPollInterval = time.Minute
)

// simPoll is when a replica polls a task.
type simPoll struct {
	taskID     string
	next       time.Time
	interval   time.Duration
	lastSeen   simPolledStatus
	lastChange time.Time
	// hintedAt is when a reply last suggested that the task has changed.
	hintedAt time.Time
	// dormant is true if the task isn't polled until it changes. Otherwise a schedule would end with nothing but polls.
	dormant bool
}

// simPolledStatus is what has to differ for a poll to show a change.
type simPolledStatus struct {
	state   v1alpha1.TaskState
	message string
}

func (p *simPoll) scheduleAt(next time.Time) {
	p.next = next
	p.dormant = false
}

// wouldChange reports whether another poll changes the status, even if the task doesn't change.
func (p *simPoll) wouldChange(status *v1alpha1.DelegationStatus) bool {
	expected := classifyState(status.State)
	hasOtherReason := status.Delivery.Cancellation == "" && status.Reason() != expected.Reason
	recorded := simPolledStatus{state: status.State, message: status.StateMessage + status.Question}

	return hasOtherReason || status.Phase != expected.Phase || p.lastSeen != recorded
}

// nextPoll returns when the task of a Delegation is polled next.
func (r *simReplica) nextPoll(scope *simScope) time.Time {
	s := r.sim
	poll := &r.memory(scope.id).poll
	status := &scope.delegation.Status

	if poll.taskID != status.TaskID {
		*poll = simPoll{taskID: status.TaskID, lastChange: poll.lastChange}
	}
	if poll.next.IsZero() || (poll.dormant && poll.wouldChange(status)) {
		poll.interval = max(poll.interval, simPollInterval)
		poll.scheduleAt(s.now().Add(s.jitter(poll.interval)))
	}
	return poll.next
}

// planPoll schedules the poll after one that has returned. The interval grows while the task doesn't change.
func (r *simReplica) planPoll(scope *simScope, result *CallResult) {
	s := r.sim
	poll := &r.memory(scope.id).poll

	poll.interval = min(poll.interval*3/2, simMaxPollInterval)
	if result.Task != nil {
		seen := simPolledStatus{state: result.Task.State, message: result.Task.Message}
		if seen != poll.lastSeen {
			poll.interval = simPollInterval
		}
		poll.dormant = seen == poll.lastSeen && s.isSettled(scope.endpoint, result)
		poll.lastSeen = seen
	}
	delay := s.jitter(max(poll.interval, simPollInterval))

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
func (s *sim) isSettled(endpoint int, poll *CallResult) bool {
	if s.elapsed <= s.faultsEnd || endpoint != s.remoteAgent().endpoint {
		return false
	}

	task := s.agents[endpoint].task(poll.Task.ID)
	if task == nil || task.gone {
		return false
	}

	visibleAt := simStart.Add(task.current().at + s.plan.agent.lag)
	return visibleAt.Before(poll.Started)
}

// pollSoon brings the next poll of a job's task forward.
func (r *simReplica) pollSoon(id int) {
	s := r.sim
	poll := &r.memory(id).poll
	soon := s.now().Add(s.between(time.Millisecond, polls.HintInterval))

	poll.hintedAt = s.now()
	poll.scheduleAt(earliest(poll.next, soon))
	r.enqueueAt(id, poll.next.Sub(simStart))
}

// wakeDormantPolls has the replicas poll again, since a task or the RemoteAgent has changed.
func (s *sim) wakeDormantPolls() {
	for _, replica := range s.replicas {
		for id, memory := range replica.memories {
			if memory.poll.dormant {
				memory.poll.scheduleAt(s.now().Add(s.jitter(simPollInterval)))
				replica.enqueueAt(id, memory.poll.next.Sub(simStart))
			}
		}
	}
}
