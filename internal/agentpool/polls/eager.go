// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"time"
)

// This file spends spare capacity on polls, so that a result shows promptly at an agent that doesn't announce it.

const (
	// firstEagerInterval applies to a task that has just begun. Many tasks end within a second.
	firstEagerInterval = 200 * time.Millisecond
	// steadyEagerInterval applies after two seconds, for about a minute. With jitter it stays below 500 ms.
	steadyEagerInterval = 450 * time.Millisecond
	// agePerInterval lets the interval of a long task grow, to promptInterval after ten minutes.
	agePerInterval = 120

	// These are polls per second.
	maxEagerPollsPerAgent = 60
	maxEagerPolls         = 150

	// pausePerPollOfAgent protects a slow agent: any of its tasks is being polled at most half of the time.
	pausePerPollOfAgent = 2
)

// shortenIfEager returns the given interval, or a shorter one if the task qualifies and there is spare capacity.
func (p *Planner) shortenIfEager(task *openTask, interval time.Duration) time.Duration {
	now := p.Clock.Now()
	if !task.wantsEagerPolls() || p.load.isBackingOff(task.AgentID, now) {
		return interval
	}

	eager := max(p.load.eagerInterval(task), task.eagerIntervalAt(now))
	if eager >= min(interval, promptInterval) || !task.Limiter.TryOptional(eager) {
		return interval
	}

	return eager
}

// wantsEagerPolls reports whether the task is running, and only a poll can show its end.
func (t *openTask) wantsEagerPolls() bool {
	hasOtherSignal := t.HasStream || t.ReplySending
	return t.MayPollEagerly && isRunning(t.observed.state) && !hasOtherSignal
}

// eagerIntervalAt returns the interval that suits the task's age and the cost of its polls.
func (t *openTask) eagerIntervalAt(now time.Time) time.Duration {
	age := now.Sub(t.runningSince)
	young := min(max(age/4, firstEagerInterval), steadyEagerInterval)

	return max(young, age/agePerInterval, t.pause())
}

// eagerInterval returns the shortest interval that the budgets of a task's agent and of the manager allow.
func (l *agentLoad) eagerInterval(task *openTask) time.Duration {
	return max(
		l.intervalAtRate(&task.Task, maxEagerPollsPerAgent),
		time.Duration(l.running[task.AgentID])*task.lastPollTook*pausePerPollOfAgent,
		time.Duration(l.total)*time.Second/maxEagerPolls,
	)
}
