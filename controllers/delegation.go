// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

const (
	// maxAge is how old the state may be that a message is sent on. A call or the wait for one may take long.
	maxAge = time.Second
	// maxSteps ends a pass whose steps undo each other. An ordinary one has about four, but a reply is looked up in
	// each task of its job.
	maxSteps = 150
	// conflictRetry is the pause after a write conflict. The event of the newer version normally ends it.
	conflictRetry = 2 * time.Second
	// An outcome that can't be written is tried again after minWriteRetry, then twice as long each time.
	minWriteRetry, maxWriteRetry = 200 * time.Millisecond, 5 * time.Second
	// taskCallTimeout bounds a call that sends no message, with all its pages.
	taskCallTimeout = 30 * time.Second
	// CallShutdownTimeout is how long a call may go on after the manager was told to stop.
	CallShutdownTimeout = 20 * time.Second
	// WriteShutdownTimeout is how long after that moment the call's outcome may take to be written.
	WriteShutdownTimeout = 28 * time.Second
	// deletionPatience is how long a call may go on after its Delegation was deleted.
	deletionPatience = time.Minute
)

var (
	errTooManySteps = fmt.Errorf("stopped after %d steps without a Wait: please report this as a bug", maxSteps)
	errShutdown     = errors.New("the manager stops, and the next one makes the call")
)

// DelegationReconciler delivers the messages of Delegations and follows their tasks.
type DelegationReconciler struct {
	// Client reads from the cache, and waits until the cache shows this process's own writes.
	Client client.Client
	// Live reads from the API server: Secrets and ConfigMaps aren't cached.
	Live     client.Reader
	Recorder events.EventRecorder
	Clock    clock.PassiveClock
	// Self names this process. Every start of a process has its own name.
	Self string
	// Started is when this process started, by Clock.
	Started time.Time
	Agents  *Agents
	Slots   *slots.Pool
	Polls   *polls.Planner
	// Contacts receives what each call showed of its agent.
	Contacts *ContactReconciler
	// Push is where agents push the changes of tasks; nil if nothing takes their pushes.
	Push push.Offer
	// Tracer is nil without tracing.
	Tracer *telemetry.Tracer

	mu       sync.Mutex
	memories map[types.NamespacedName]*memory
}

// pass is one Reconcile of one Delegation.
type pass struct {
	scope
	name types.NamespacedName
	// manager ends when the shutdown begins. The context of the pass outlasts it, so that outcomes are written.
	manager context.Context
	// hasTurn says that the pass has waited for the agent's rate, and has made no call since.
	hasTurn bool
	// isQueued says that the pass ends with a place in the agent's queue.
	isQueued bool
}

// Reconcile advances a Delegation until it has to wait. It doesn't end while it has a response that isn't written.
func (r *DelegationReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	p := &pass{name: req.NamespacedName, manager: ctx}
	defer r.endPass(p)
	ctx, cancel := extendContext(ctx, WriteShutdownTimeout)
	defer cancel()

	for pause := minWriteRetry; ; pause = min(2*pause, maxWriteRetry) {
		result, err := r.takeSteps(ctx, p)
		switch {
		case err == nil:
			return result, nil
		case !p.hasResponse() || errors.Is(err, errTooManySteps):
			return r.retryLater(p, err)
		case !apierrors.IsConflict(err):
			loggerOf(p.delegation).Info("the outcome of an attempt can't be written; it is tried again", "error", err.Error())
		}
		p.memory.calls.DropSnapshots()
		r.Polls.PollAt(p.delegation.UID, r.Clock.Now())
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctrl.Result{}, fmt.Errorf("the outcome of an attempt is recovered after the next start: %w", err)
		}
	}
}

// takeSteps loads the Delegation, and then does what the decision says. Calls to agents are steps too.
func (r *DelegationReconciler) takeSteps(ctx context.Context, p *pass) (ctrl.Result, error) {
	err := r.load(ctx, p)
	for steps := 0; err == nil; steps++ {
		if steps == maxSteps {
			return ctrl.Result{}, errTooManySteps
		}
		switch step := outbox.Next(r.state(p)).(type) {
		case outbox.Call:
			if p.isQueued = !r.acquireSlot(p, step); p.isQueued {
				return r.requeueAt(step.Until), nil
			}
			err = r.call(ctx, p, step)
		case outbox.Update:
			err = r.update(ctx, p, step)
		case outbox.UpdateJob:
			err = r.updateJob(ctx, p, step)
		case outbox.BeginRetry:
			err = r.beginRetry(ctx, p, step)
		case outbox.Release:
			return ctrl.Result{}, r.release(ctx, p, step)
		case outbox.Delete:
			return ctrl.Result{}, deleteUnchanged(ctx, r.Client, p.delegation)
		case outbox.Wait:
			return r.wait(p, step), nil
		}
	}
	return ctrl.Result{}, err
}

// hasResponse reports whether the response to a message, or the outcome of the attempt, isn't written yet.
func (p *pass) hasResponse() bool {
	if p.memory == nil {
		return false
	}
	r := p.memory.calls[outbox.CallKey{Operation: outbox.SendMessage}]
	return r != nil && r.Code != wire.CodeJournalWriteFailed
}

// state returns what the next decision is made on.
func (r *DelegationReconciler) state(p *pass) outbox.State {
	nextPoll := r.trackTask(p) // before Now is read, since a poll that is wanted immediately has the present time
	p.related.IsReplySending = p.related.Replier != nil && r.isSending(p.related.Replier)
	return outbox.State{
		Now: r.Clock.Now(), Self: r.Self, Delegation: p.delegation, Agent: p.agent.Agent, Related: p.related, Body: p.body,
		Calls: p.memory.calls, NextPoll: nextPoll, LastNews: p.memory.lastNews,
		Started: r.Started, DeletionSeen: p.memory.deletionSeen,
	}
}

func hasOpenTask(d *v1alpha1.Delegation) bool {
	return d.Status.TaskID != "" && !d.Status.State.Terminal() && !d.Status.Phase.Finished()
}

// trackTask has an open task polled from now on and returns when to do it next; zero if there is none.
func (r *DelegationReconciler) trackTask(p *pass) time.Time {
	status := &p.delegation.Status
	if !hasOpenTask(p.delegation) || p.agent.client == nil || p.agent.Problem != nil {
		return time.Time{}
	}
	return r.Polls.Track(polls.Task{
		Name: p.name, UID: p.delegation.UID, ID: status.TaskID, State: status.State, Message: status.StateMessage,
		AgentID: p.agent.id, Client: p.agent.client, Limits: p.agent.limits, Updates: p.agent.updates,
		HasStream: p.agent.streams, RelayedHint: p.delegation.Annotations[v1alpha1.HintAnnotation],
	})
}

// wait ends the pass until a time or an event.
func (r *DelegationReconciler) wait(p *pass, w outbox.Wait) ctrl.Result {
	d := p.delegation
	if isUnusable := p.agent.Problem != nil && !p.agent.Problem.Transient; isUnusable || outbox.IsOver(d) ||
		d.Status.State.Terminal() {
		r.Polls.Forget(d.UID)
	}
	if needsNoPass(d) {
		r.forget(p.name)
	}
	if w.Poll {
		r.Polls.PollAt(d.UID, w.Until)
	}
	result := r.requeueAt(w.Until)
	if recheck := p.agent.recheck; recheck > 0 && (result.RequeueAfter == 0 || result.RequeueAfter > recheck) {
		result.RequeueAfter = recheck
	}
	return result
}

// retryLater ends a pass after an error. A failed write loses what a poll showed, so the task is polled again.
func (r *DelegationReconciler) retryLater(p *pass, err error) (ctrl.Result, error) {
	if p.delegation == nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	r.Polls.PollAt(p.delegation.UID, r.Clock.Now())
	if errors.Is(err, errShutdown) {
		return ctrl.Result{}, nil
	}
	return requeueIfStale(err)
}

// endPass returns the slot in every case, and frees the memory of what the agent returned.
func (r *DelegationReconciler) endPass(p *pass) {
	if !p.isQueued {
		r.Slots.Release(p.name.String())
	}
	if p.memory != nil {
		p.memory.calls.DropPayload()
		p.memory.isSending.Store(false)
	}
}

// requeueAt plans the next pass; none for the zero time. The queue would otherwise keep the low priority of the first
// pass after a start.
func (r *DelegationReconciler) requeueAt(t time.Time) ctrl.Result {
	if t.IsZero() {
		return ctrl.Result{}
	}
	return ctrl.Result{RequeueAfter: max(t.Sub(r.Clock.Now()), time.Millisecond), Priority: new(0)}
}

// extendContext returns a context that ends a time after the given one.
func extendContext(ctx context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return longer, func() { stop(); cancel() }
}
