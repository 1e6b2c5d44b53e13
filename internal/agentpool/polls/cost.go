// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file keeps the routine polls of a large or slow task cheap.

const (
	// maxSmallTaskBytes is the size up to which each poll reads the whole task.
	maxSmallTaskBytes = 32 << 10
	// pausePerPollOfTask lets a task be polled at most a fifth of the time.
	pausePerPollOfTask = 4
	// pausePerByte holds the polls of a large task to 10 KB a second. Even without its history, such a task has its
	// artifacts and its latest message, which may be a tool's result.
	pausePerByte = 100 * time.Microsecond
	// maxPause is how late the end of a task may show, if its stream doesn't announce it.
	maxPause = 10 * time.Minute
)

// cost is what polls and events have shown about the price of reading a task.
type cost struct {
	// lastPollTook is how long the last poll took.
	lastPollTook time.Duration
	// large is true once a poll or the stream has had more than maxSmallTaskBytes.
	large bool
	// streamedBytes is the size of all events so far.
	streamedBytes int
	// shortenedBytes estimates the size of the next poll without the history.
	shortenedBytes int
	// question is the question that the last poll has shown, if any.
	question wire.QuestionMark
}

func (c *cost) recordPoll(took time.Duration, result wire.Result) {
	c.lastPollTook = took
	c.large = c.large || result.Bytes > maxSmallTaskBytes

	task := result.Task
	if task == nil {
		return
	}

	c.shortenedBytes = result.Bytes
	if task.Shortened {
		return
	}

	c.question = task.QuestionMark()
	if !task.Truncated {
		c.shortenedBytes = 0
		for _, part := range result.Parts() {
			c.shortenedBytes += len(part.Content)
		}
	}
}

func (c *cost) recordEvent(event wire.Event) {
	c.streamedBytes += event.Bytes
	c.large = c.large || c.streamedBytes > maxSmallTaskBytes

	if event.IsArtifact || event.IsOversized {
		c.shortenedBytes += event.Bytes
	}
}

// pause returns the time between two routine polls that their cost calls for.
func (c *cost) pause() time.Duration {
	pause := c.lastPollTook * pausePerPollOfTask
	if c.large {
		pause = max(pause, time.Duration(c.shortenedBytes)*pausePerByte)
	}
	return pause
}

// MayShorten reports whether the next poll of a Delegation's task should leave its history out, because the task is
// large and the poll is routine. It also returns the question that a poll has read whole.
func (p *Planner) MayShorten(uid types.UID) (known wire.QuestionMark, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	task, ok := p.tasks[uid]
	if !ok {
		return wire.QuestionMark{}, false
	}
	return task.question, task.large && task.urgency != needsWholeTask
}

// pace returns the minimum time between a poll and the next routine one. If only polls can show the task's end, that
// shows within half of the time for which the task has run.
func (t *openTask) pace(now time.Time) time.Duration {
	if !t.large || t.observed.state.Terminal() {
		return 0
	}

	pace := min(t.pause(), maxPause)
	if t.streaming() {
		return pace
	}
	return min(pace, max(promptInterval, now.Sub(t.runningSince)/2))
}

// hintInterval returns the minimum time between a poll and the next one that a hint of some urgency triggers.
func (t *openTask) hintInterval(hint urgency, now time.Time) time.Duration {
	switch {
	case hint == routine:
		return max(HintInterval, t.pace(now))
	case hint == mayHaveChanged && isRunning(t.observed.state):
		return max(HintInterval, min(t.pace(now), promptInterval))
	default:
		return HintInterval
	}
}
