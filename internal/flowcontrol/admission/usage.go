// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/resourceversion"
)

// Usage describes the places that one version of a job uses. Each duration is how much longer the job uses the place
// if it doesn't change. It isn't positive if the job doesn't use the place.
type Usage struct {
	ResourceVersion string
	// Task is how long the job may have a running task.
	Task time.Duration
	// Send is how long the job may have an open send.
	Send time.Duration
}

// usage is the latest Usage of a job, as of now. It doesn't count while the job is queued, so a job that needs another
// attempt never waits for itself.
type usage struct {
	resourceVersion string
	task            bool
	send            bool
	// expiries set task and send to false.
	expiries []*time.Timer
}

// Observe records the usage of a job, unless a later version is already known. A worker reports its own attempt before
// the watch does, so that the job still counts when its admission is released.
func (p *Pool) Observe(job Job, observed Usage) {
	p.mu.Lock()
	defer p.mu.Unlock()

	usesNothing := observed.Task <= 0 && observed.Send <= 0
	if usesNothing && p.jobs[job.Name] == nil {
		return
	}

	e := p.ensureEntry(job)
	order, err := resourceversion.CompareResourceVersion(observed.ResourceVersion, e.usage.resourceVersion)
	if err == nil && order < 0 {
		return
	}

	p.change(e, func() {
		e.usage.clear()
		e.usage.resourceVersion = observed.ResourceVersion
		p.useFor(e, &e.usage.task, observed.Task)
		p.useFor(e, &e.usage.send, observed.Send)
	})
	p.dispatch(nil)
}

// useFor sets one of a job's places for a duration.
func (p *Pool) useFor(e *entry, place *bool, duration time.Duration) {
	if duration <= 0 {
		return
	}
	*place = true

	var expiry *time.Timer
	expiry = time.AfterFunc(duration, func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		// A later version may have replaced the usage while this function waited for the lock.
		if slices.Contains(e.usage.expiries, expiry) {
			p.change(e, func() { *place = false })
			p.dispatch(nil)
		}
	})
	e.usage.expiries = append(e.usage.expiries, expiry)
}

func (u *usage) clear() {
	for _, expiry := range u.expiries {
		expiry.Stop()
	}
	*u = usage{}
}
