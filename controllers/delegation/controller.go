// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

const (
	// maxStateAge is how old the loaded state may be when a message is sent. The state can get older during a call or a
	// wait for the rate limit, and is then loaded again.
	maxStateAge = time.Second
	// maxSteps ends a reconcile that is stuck in a loop. An ordinary reconcile has about four steps, but a reply may
	// need a lookup in each task that its job has had.
	maxSteps = 150
	// workerCount is high because a worker blocks while it calls an agent or waits for an admission webhook.
	workerCount = 1000
	// maxWriteTries is how often Reconcile tries to write the outcome of an attempt. Then it returns to free the worker,
	// and a later reconcile writes the outcome.
	maxWriteTries = 5
	// CallShutdownTimeout is how long a call to an agent may continue after the manager's shutdown has begun.
	CallShutdownTimeout = 20 * time.Second
	// WriteShutdownTimeout is how long after the shutdown has begun the outcome of such a call may still be written.
	WriteShutdownTimeout = 28 * time.Second
	// callGracePeriod is how long a call may continue after its Delegation was deleted or canceled.
	callGracePeriod = time.Minute
)

// writeBackoff paces the attempts to write. Its limit is short, so that no Delegation waits long after an outage.
var writeBackoff = backoff.Policy{Min: 200 * time.Millisecond, Max: 30 * time.Second}

var (
	errTooManySteps = fmt.Errorf("stopped after %d steps without a Wait: please report this as a bug", maxSteps)
	errShutdown     = errors.New("the manager stops, and the next one makes the call")
)

// Reconciler delivers the messages of Delegations and follows their tasks.
type Reconciler struct {
	// Client reads from the cache, and waits until the cache shows this process's own writes.
	Client client.Client
	// APIReader reads from the API server: Secrets and ConfigMaps aren't cached.
	APIReader client.Reader
	Recorder  events.EventRecorder
	Clock     clock.PassiveClock
	// Self identifies this process in the journal. It is different after each restart.
	Self string
	// Started is when this process started, by Clock.
	Started time.Time
	Agents  *agentpool.Pool
	// AuditLog gets the decisions of people. It must not be the manager's logger, whose level could hide them.
	AuditLog *slog.Logger
	// Tracer is nil without tracing.
	Tracer *telemetry.Tracer
	// Bucket is nil if none is configured.
	Bucket *results.Bucket

	storeBreaker results.Breaker
	// reservedContexts maps a contextKey to the *delegationState of the Delegation that has reserved that A2A context.
	// See reserveContext.
	reservedContexts sync.Map
	// lastStops has, for a stopKey, the time at which an unfinished job was last canceled or deleted.
	lastStops *utilcache.Expiring

	mu       sync.Mutex
	memories map[types.NamespacedName]*delegationState
}

// reconciliation is the state of one call of Reconcile.
type reconciliation struct {
	loadedState
	name types.NamespacedName
	// managerCtx is canceled when the shutdown begins. The context that the steps get lasts longer, so that they can
	// still write the outcome of an attempt.
	managerCtx context.Context
	// hasRateToken is true if the agent's rate limiter has allowed a call that hasn't been made yet.
	hasRateToken bool
	// hasAttempted is true if this reconcile may have written an attempt into the journal.
	hasAttempted bool
	// awaitsSlot is true if the reconcile ends because the agent has no free slot for another concurrent call.
	awaitsSlot bool
	// place says whether one of the agent's maxActiveTasks is reserved for the job. awaitsPlace is true if the reconcile
	// ends because the agent is at that limit.
	place       outbox.Admission
	awaitsPlace bool
	// message is nil until outbox.Next returns BuildMessage.
	message *builtMessage
	// responses reserves memory for large responses. It is nil before the first call.
	responses *agentclient.Reservation
}

// Reconcile advances a Delegation until it has to wait. If the agent has responded to a message and writing the
// response fails, Reconcile tries again itself, because the response may exist nowhere else.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	rc := &reconciliation{name: req.NamespacedName, managerCtx: ctx}
	defer r.endReconcile(rc)
	ctx, cancel := extendContext(ctx, WriteShutdownTimeout)
	defer cancel()

	for tries := 1; ; tries++ {
		result, err := r.runSteps(ctx, rc)
		response, isStopping := rc.memory.findUnwrittenResponse(), rc.managerCtx.Err() != nil
		switch {
		case err == nil && (response == nil || (response.StoreError == "" && !rc.awaitsSlot)):
			rc.memory.unwrittenSince = time.Time{}
			return result, nil
		case err == nil:
			return r.requeueWithResponse(ctx, rc, cmp.Or(response.StoreError, "another call waits for its slot")), nil
		case response == nil || errors.Is(err, errTooManySteps):
			return r.requeueAfterError(rc, err)
		case (tries >= maxWriteTries || !rc.memory.unwrittenSince.IsZero()) && !isStopping:
			return r.requeueWithResponse(ctx, rc, err.Error()), nil
		}
		rc.memory.calls.DropSnapshots()
		r.Agents.Polls.PollAt(rc.delegation.UID, r.Clock.Now())
		select {
		case <-time.After(writeBackoff.AfterFailures(min(tries, maxWriteTries))):
		case <-ctx.Done():
			return ctrl.Result{}, fmt.Errorf("the outcome of an attempt is recovered after the next start: %w", err)
		}
	}
}

// runSteps loads the Delegation. Then it asks outbox.Next for the next step and performs that step, until a step ends
// the reconcile.
func (r *Reconciler) runSteps(ctx context.Context, rc *reconciliation) (ctrl.Result, error) {
	err := r.refreshState(ctx, rc)
	for steps := 0; err == nil; steps++ {
		if steps == maxSteps {
			return ctrl.Result{}, errTooManySteps
		}
		switch step := r.decide(rc).(type) {
		case outbox.ReadObject:
			err = r.readWholeDelegation(ctx, rc)
		case outbox.BuildMessage:
			if !rc.acquireSlot(fair.ForMessage, r.estimateMessageBytes(rc.delegation)) {
				return r.requeueForSlot(rc, step.Until), nil
			}
			err = r.buildMessage(ctx, rc)
		case outbox.RequestAdmission:
			r.reservePlace(rc)
		case outbox.Call:
			if !rc.acquireSlot(choosePriority(rc.delegation, step.Operation), 0) {
				return r.requeueForSlot(rc, step.Until), nil
			}
			err = r.callWhenAllowed(ctx, rc, step)
		case outbox.Update:
			err = r.updateDelegation(ctx, rc, step)
		case outbox.UpdateJob:
			err = r.updateJob(ctx, rc, step)
		case outbox.BeginRetry:
			err = r.beginRetry(ctx, rc, step)
		case outbox.RemoveFinalizer:
			return ctrl.Result{}, r.removeFinalizer(ctx, rc, step)
		case outbox.Delete:
			return ctrl.Result{}, optimistic.Delete(ctx, r.Client, record.Summarize(rc.delegation))
		case outbox.Wait:
			rc.awaitsPlace = step.IsQueued
			return r.finishWithWait(rc, step), nil
		}
	}
	return ctrl.Result{}, err
}

// decide returns the next step.
func (r *Reconciler) decide(rc *reconciliation) outbox.Step {
	switch {
	case rc.isStripped && rc.memory.calls.HasPayload(): // a response may show a duplicate task
		return outbox.ReadObject{}
	case rc.isStripped:
		return outbox.NextFromSummary(record.Summarize(rc.delegation), r.Clock.Now(), rc.related.HasDependents)
	}
	var nextPoll time.Time
	if needsPolls(rc.delegation) {
		nextPoll = rc.agent.TrackTask(rc.delegation)
	}
	return rc.buildBeforeSending(outbox.Next(r.readState(rc, nextPoll)))
}

// readState returns the input of outbox.Next.
func (r *Reconciler) readState(rc *reconciliation, nextPoll time.Time) outbox.State {
	related := rc.related
	related.IsReplySending = related.Replier != nil && r.isSending(related.Replier)
	return outbox.State{
		Now: r.Clock.Now(), Self: r.Self, Delegation: rc.delegation, Related: related,
		Agent: outbox.Agent{Profile: rc.agent.Profile, Problem: rc.agent.Problem},
		Body:  rc.describeBody(), Calls: rc.memory.calls, Admission: rc.place,
		NextPoll: nextPoll, LastTaskUpdate: rc.memory.lastTaskUpdate,
		Started: r.Started, DeletionSeen: rc.memory.deletionSeen, QueuedSince: rc.memory.queuedSince,
		LastStop: r.findLastStop(rc.delegation),
	}
}

// needsPolls reports whether d has a task that is open, or whose results aren't stored yet.
func needsPolls(d *v1alpha1.Delegation) bool {
	return d.Status.TaskID != "" && !d.Status.Phase.Finished() && (!d.Status.State.Terminal() || record.IsStoring(d))
}

// finishWithWait performs a Wait step. It updates the poll schedule, frees the memory of a finished Delegation, and
// returns when to requeue the Delegation if no event comes first.
func (r *Reconciler) finishWithWait(rc *reconciliation, w outbox.Wait) ctrl.Result {
	d := rc.delegation
	isUnusable := rc.agent.Problem != nil && !rc.agent.Problem.IsTransient
	if isUnusable || record.IsFinished(d) || (d.Status.State.Terminal() && !needsPolls(d)) {
		r.Agents.Polls.Forget(d.UID)
	}
	if canSkipReconcile(d) {
		r.forgetDelegation(rc.name)
	}
	if w.Poll {
		r.Agents.Polls.PollAt(d.UID, w.Until)
	}
	result := r.requeueAt(w.Until)
	problem := rc.describeBody().Problem
	recheck := cmp.Or(bucketRecheckInterval(problem), rc.agent.Recheck, r.Agents.RecheckAfter(problem))
	if recheck > 0 && (result.RequeueAfter == 0 || result.RequeueAfter > recheck) {
		result.RequeueAfter = recheck
	}
	return result
}

// acquireSlot reports whether the Delegation has a slot at the agent now. A wait that is over isn't reported any more,
// because the status write would give up the slot.
func (rc *reconciliation) acquireSlot(priority fair.Priority, bytes int) bool {
	rc.awaitsSlot = !rc.agent.AcquireSlot(priority, bytes)
	if !rc.awaitsSlot {
		rc.memory.queuedSince = time.Time{}
	}
	return !rc.awaitsSlot
}

// requeueForSlot returns the result of a reconcile that waits for a slot at the agent. The slot pool enqueues the
// Delegation when a slot is free. A Delegation without a status is also requeued in time to report a long wait.
func (r *Reconciler) requeueForSlot(rc *reconciliation, until time.Time) ctrl.Result {
	if rc.memory.queuedSince.IsZero() && rc.delegation.Status.Phase == "" {
		rc.memory.queuedSince = r.Clock.Now()
		if report := rc.memory.queuedSince.Add(outbox.ReportWaitAfter); until.IsZero() || report.Before(until) {
			until = report
		}
	}
	return r.requeueAt(until)
}

// requeueAfterError returns the result of a failed reconcile. A failed write loses the result of the last poll, so it
// schedules another poll.
func (r *Reconciler) requeueAfterError(rc *reconciliation, err error) (ctrl.Result, error) {
	if rc.delegation == nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	r.Agents.Polls.PollAt(rc.delegation.UID, r.Clock.Now())
	if errors.Is(err, errShutdown) {
		return ctrl.Result{}, nil
	}
	return optimistic.RequeueIfStale(err)
}

// requeueWithResponse returns the result of a reconcile that couldn't write the agent's response. The response stays in
// memory, without its content if the budget is used up. Later reconciles try again at growing intervals.
func (r *Reconciler) requeueWithResponse(ctx context.Context, rc *reconciliation, cause string) ctrl.Result {
	d, response, now := rc.delegation, rc.memory.findUnwrittenResponse(), r.Clock.Now()
	isReply := d.Spec.Continues != nil
	isUnwanted := d.DeletionTimestamp != nil && !isReply // its results must not hold up the deletion
	if isUnwanted || !r.Agents.ReserveUnwritten(rc.name, response.Size(), response.Task != nil && !isReply) {
		response.DropContent(isReply)
	}
	if rc.memory.unwrittenSince.IsZero() {
		rc.memory.unwrittenSince = now
		loggerFor(ctx, d).Info("the outcome of an attempt can't be written; it is tried again", "error", cause)
	}
	r.Agents.Polls.PollAt(d.UID, now)
	return r.requeueAt(now.Add(max(writeBackoff.AfterWaiting(now.Sub(rc.memory.unwrittenSince)), time.Second)))
}

// endReconcile releases what the reconcile has reserved, and drops the agent's responses unless one is still unwritten.
func (r *Reconciler) endReconcile(rc *reconciliation) {
	if !rc.awaitsSlot {
		r.Agents.ReleaseSlot(rc.name)
	}
	r.Agents.EndWrite(rc.name)
	r.releasePlace(rc)
	if rc.responses != nil {
		rc.responses.Release()
	}
	if rc.memory != nil && !rc.hasAttempted {
		r.releaseContext(rc.memory)
	}
	switch m := rc.memory; {
	case m == nil:
	case !m.unwrittenSince.IsZero() && m.findUnwrittenResponse() != nil:
		m.calls.DropSnapshots()
	default:
		m.calls.DropPayload()
		m.isSending.Store(false)
		m.unwrittenSince, m.sentBody = time.Time{}, nil
		r.Agents.ReleaseUnwritten(rc.name)
	}
}

// requeueAt returns a result that requeues the Delegation at t, or never if t is zero. It sets the normal priority,
// because the work queue would otherwise keep the low priority that it gives to the objects of the initial list.
func (r *Reconciler) requeueAt(t time.Time) ctrl.Result {
	if t.IsZero() {
		return ctrl.Result{}
	}
	return ctrl.Result{RequeueAfter: max(t.Sub(r.Clock.Now()), time.Millisecond), Priority: new(0)}
}

// extendContext returns a context that is canceled the given duration after ctx is.
func extendContext(ctx context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return longer, func() { stop(); cancel() }
}
