// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/breaker"
)

// This file closes a lane after failures. That affects only one namespace, so that the bad messages or the exhausted
// quota of one tenant don't hold back another.

// RecordAcceptance closes the breaker of a job whose message the agent has accepted.
func (p *Pool) RecordAcceptance(job Job) {
	p.changeLaneOf(job, func(l *lane) { l.breaker.Reset() })
}

// RecordFailure records an attempt with an ambiguous outcome. first is true if no earlier attempt of the message had
// such an outcome.
func (p *Pool) RecordFailure(job Job, first bool) {
	p.changeLaneOf(job, func(l *lane) {
		if first {
			l.breaker.RecordFailedMessage(time.Now())
		}
		if l.trial != nil && l.trial.Name == job.Name {
			l.breaker.RecordFailedTrial(time.Now())
		}
	})
}

// RecordPing records whether a job's ping has shown that the agent is healthy.
func (p *Pool) RecordPing(job Job, passed bool) {
	p.changeLaneOf(job, func(l *lane) {
		if passed {
			l.breaker.RecordPassedPing()
		} else {
			l.breaker.RecordFailedPing(time.Now())
		}
	})
}

// RestoreOpenBreaker opens the breaker of a job that an earlier process has held back.
func (p *Pool) RestoreOpenBreaker(job Job) {
	p.changeLaneOf(job, func(l *lane) {
		if l.breaker.State(time.Now()) == breaker.Closed {
			l.breaker.RestoreOpen(time.Now())
		}
	})
}

// Pause admits no job with the same namespace and agent for a duration.
func (p *Pool) Pause(job Job, duration time.Duration) {
	p.changeLaneOf(job, func(l *lane) {
		if end := time.Now().Add(duration); end.After(l.pauseEnd) {
			l.pauseEnd = end
			p.dispatchAt(end)
		}
	})
}

// ForgetFailures closes all breakers of an agent, and ends its pauses.
func (p *Pool) ForgetFailures(agent types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	a := p.agents[agent]
	if a == nil {
		return
	}

	for _, l := range a.lanes {
		p.changeLane(l, func(l *lane) {
			l.breaker.Reset()
			l.pauseEnd = time.Time{}
		})
	}
}

func (p *Pool) changeLaneOf(job Job, apply func(*lane)) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.changeLane(p.ensureLane(job), apply)
}

// changeLane applies a change to the breaker or the pause of a lane, and passes its effects on to the queued jobs.
func (p *Pool) changeLane(l *lane, apply func(*lane)) {
	before := l.breaker
	apply(l)

	now := time.Now()
	state := l.breaker.State(now)
	if state != breaker.HalfOpen {
		l.trial = nil
	}
	if state == breaker.Open && !l.breaker.PauseEnd().Equal(before.PauseEnd()) {
		p.dispatchAt(l.breaker.PauseEnd())
	}
	p.dispatch(nil)

	// The status of a queued job says whether the breaker holds it back.
	wasClosed := before.State(now) == breaker.Closed
	if wasClosed != (state == breaker.Closed) {
		for _, e := range l.queued {
			p.Wake(e.Name)
		}
	}

	p.dropIfUnused(l)
}

func (p *Pool) dispatchAt(t time.Time) {
	time.AfterFunc(time.Until(t), func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		p.dispatch(nil)
	})
}
