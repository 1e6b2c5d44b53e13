// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// promptInterval is where the interval of a running task stops growing, so that its result shows within seconds.
	promptInterval = 5 * time.Second
	// maxPollsPerSecond is the poll rate at one agent above which promptInterval is stretched.
	maxPollsPerSecond = 10
	// requestsPerPoll reserves most of a declared rate limit for other calls: one request in this many may be a poll.
	requestsPerPoll = 4
	// errorBackoff is how long promptInterval doesn't apply after an error response, which may come from a rate limit
	// that isn't declared.
	errorBackoff = 10 * time.Minute
)

// agentLoad tracks how much polling each agent can take. Its maps are keyed by RemoteAgent UID.
type agentLoad struct {
	// running counts the tasks that are running according to their status.
	running map[types.UID]int
	// total is the sum of running.
	total int
	// backoffUntil is when the errorBackoff ends. It outlives the agent's tasks.
	backoffUntil map[types.UID]time.Time
}

func newAgentLoad() agentLoad {
	return agentLoad{running: map[types.UID]int{}, backoffUntil: map[types.UID]time.Time{}}
}

func (l *agentLoad) add(task *Task) {
	if isRunning(task.State) {
		l.running[task.AgentID]++
		l.total++
	}
}

func (l *agentLoad) remove(task *Task) {
	if !isRunning(task.State) {
		return
	}

	l.total--
	l.running[task.AgentID]--
	if l.running[task.AgentID] == 0 {
		delete(l.running, task.AgentID)
	}
}

// runningInterval returns promptInterval, or a longer one if the running tasks of a task's agent need that to stay
// within its poll rate.
func (l *agentLoad) runningInterval(task *Task) time.Duration {
	return max(promptInterval, l.intervalAtRate(task, maxPollsPerSecond))
}

// intervalAtRate returns the interval that keeps the running tasks of a task's agent within a poll rate, and within
// their share of its declared rate limit.
func (l *agentLoad) intervalAtRate(task *Task, pollsPerSecond time.Duration) time.Duration {
	timePerPoll := time.Second / pollsPerSecond
	if task.RequestsPerMinute > 0 {
		timePerPoll = max(timePerPoll, requestsPerPoll*time.Minute/time.Duration(task.RequestsPerMinute))
	}

	return time.Duration(l.running[task.AgentID]) * timePerPoll
}

// recordError starts or extends an agent's errorBackoff. A start also drops the backoffs that have ended.
func (l *agentLoad) recordError(agent types.UID, now time.Time) {
	if !l.isBackingOff(agent, now) {
		maps.DeleteFunc(l.backoffUntil, func(_ types.UID, until time.Time) bool { return !now.Before(until) })
	}

	l.backoffUntil[agent] = now.Add(errorBackoff)
}

func (l *agentLoad) isBackingOff(agent types.UID, now time.Time) bool {
	return now.Before(l.backoffUntil[agent])
}
