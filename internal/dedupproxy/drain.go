// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// drainInterval is how often a drain checks whether it has finished.
	drainInterval = time.Second

	// storeTime is how long a client has to store a task's end, or else to fetch it again.
	storeTime = 10 * time.Second
	// maxClientBackoff is the longest pause that the drain expects between two fetches of a task's end.
	maxClientBackoff = time.Minute

	// maxHolds is the number of tasks that the drain tracks individually.
	maxHolds = 10_000
	// pruneInterval keeps a full map of holds from being scanned for every message.
	pruneInterval = time.Second
)

// Drain refuses new tasks from now on, and blocks until the agent can stop without losing one. It returns false if
// Config.DrainTasks elapses first. Afterwards, the proxy refuses replies too.
func (p *Proxy) Drain() bool {
	p.drain.setPhase(draining)

	deadline := time.Now().Add(p.DrainTasks)
	for time.Now().Before(deadline) {
		// Even an idle proxy waits once, or the agent's preStop hook could find it gone, which the kubelet reports.
		time.Sleep(drainInterval)
		if p.drain.tryFinish() {
			return true
		}
	}

	p.drain.setPhase(drained)
	return false
}

// drainPhase determines which messages reach the agent.
type drainPhase int

const (
	serving  drainPhase = iota // all messages
	draining                   // only replies, because no other agent process has their tasks
	drained                    // none
)

// taskDrain tracks the sends and tasks that keep the agent running. It stores only task ids and times.
type taskDrain struct {
	// limit is Config.DrainTasks.
	limit time.Duration

	mu        sync.Mutex
	phase     drainPhase
	openSends int
	// holds has the tasks for which this process has accepted a message, by id.
	holds map[string]*hold
	// overflow stands for all tasks that didn't fit into holds. No fetch shortens it.
	overflow  hold
	lastPrune time.Time
}

// hold is how long a task keeps the agent running.
type hold struct {
	expiry time.Time
	// endFetched is when a client first fetched the task's end, or zero.
	endFetched time.Time
}

func (h *hold) expired() bool { return !time.Now().Before(h.expiry) }

func (d *taskDrain) setPhase(phase drainPhase) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.phase = phase
}

// tryFinish ends the drain, unless a send or a task holds the agent.
func (d *taskDrain) tryFinish() bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.openSends > 0 || !d.overflow.expired() {
		return false
	}
	for _, h := range d.holds {
		if !h.expired() {
			return false
		}
	}

	d.phase = drained
	return true
}

// beginSend reports whether a message may be forwarded. If so, the caller must call endSend.
func (d *taskDrain) beginSend(isReply bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	allowed := d.phase == serving || (d.phase == draining && isReply)
	if allowed {
		d.openSends++
	}
	return allowed
}

func (d *taskDrain) endSend() {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.openSends--
}

// track starts a new hold for a task that has accepted a message.
func (d *taskDrain) track(taskID string) {
	if taskID == "" || d.limit == 0 {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	// An expired hold stays for as long as there is room, because a late poll renews it.
	if len(d.holds) >= maxHolds && time.Since(d.lastPrune) >= pruneInterval {
		maps.DeleteFunc(d.holds, func(_ string, h *hold) bool { return h.expired() })
		d.lastPrune = time.Now()
	}

	h := hold{expiry: time.Now().Add(d.limit)}
	if len(d.holds) >= maxHolds {
		d.overflow = h
		return
	}
	d.holds[strings.Clone(taskID)] = &h // the id may be a slice of a large response
}

func (d *taskDrain) isTracked(taskID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	return d.holds[taskID] != nil
}

// fetchedTask is a task as a client has received it.
type fetchedTask struct {
	id    string
	state v1alpha1.TaskState
}

// observe adjusts a task's hold after a fetch. A task in an unknown state counts as running.
func (d *taskDrain) observe(task fetchedTask) {
	d.mu.Lock()
	defer d.mu.Unlock()

	h := d.holds[task.id]
	if h == nil {
		return
	}

	now := time.Now()
	if task.state.Terminal() && h.endFetched.IsZero() {
		h.endFetched = now
	}

	switch {
	case !h.endFetched.IsZero():
		// A client that can't store the end fetches it again. Its backoff doubles, so the next pause is about as long
		// as all earlier ones together.
		h.expiry = now.Add(storeTime + min(now.Sub(h.endFetched), maxClientBackoff))
	case task.state.Interrupted():
		// A question may stay open for days, so its polls renew nothing.
	default:
		h.expiry = now.Add(d.limit)
	}
}
