// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package delegation implements the Delegation controller. It loads a Delegation's state, asks [outbox.Next] for the
// next step, performs that step, and repeats until the step is to wait. All decisions are made in package outbox, and
// all I/O happens here. What a step needs besides I/O is in package caller.
//
// Start with [Reconciler.Reconcile].
package delegation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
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
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

// maxSteps ends a reconcile that is stuck in a loop. An ordinary reconcile takes a handful of steps, but a reply may
// need a lookup in each task that its job has had.
const maxSteps = 150

var (
	// errDecideAgain means that a step wasn't performed, because the state on which it was decided has changed.
	errDecideAgain  = errors.New("the decision is outdated")
	errShutdown     = errors.New("the manager is shutting down")
	errTooManySteps = fmt.Errorf("stopped after %d steps without a Wait: please report this as a bug", maxSteps)
)

// Reconciler delivers the messages of Delegations and follows their tasks.
type Reconciler struct {
	// Client reads from the cache, and waits until the cache shows this process's own writes.
	Client client.Client
	// APIReader bypasses the cache.
	APIReader client.Reader
	Recorder  events.EventRecorder
	Clock     clock.PassiveClock
	// Self identifies this process in the journal. It is different after each restart.
	Self string
	// Started is when this process started, according to Clock.
	Started time.Time
	Agents  *agentpool.Pool
	Budgets *flowcontrol.Budgets
	// AuditLog records the decisions of users. It must not be the manager's logger, whose level could hide them.
	AuditLog *slog.Logger
	// Tracer is nil if tracing is disabled.
	Tracer *telemetry.Tracer
	// Bucket is nil if no bucket is configured.
	Bucket *results.Bucket

	responseMemory agentclient.ResponseMemory
	storeBreaker   results.Breaker
	// keptResponses has the names of the Delegations that keep an unwritten response and aren't being reconciled.
	keptResponses sync.Map
	// reservedContexts maps a contextKey to the *delegationState of the Delegation that has reserved that A2A context.
	reservedContexts sync.Map
	// lastStops maps a stopKey to the time at which an unfinished job was last canceled or deleted.
	lastStops *utilcache.Expiring

	mu     sync.Mutex
	states map[types.NamespacedName]*delegationState
}

// reconciliation is the state of one call of Reconcile.
type reconciliation struct {
	snapshot
	name types.NamespacedName
	// managerCtx is canceled when the shutdown begins. The steps get the longer-lived context of drainContext.
	managerCtx context.Context
	// attemptTimeout is nil until this reconcile begins an attempt.
	attemptTimeout atomic.Pointer[time.Duration]

	permits permits
	// message is nil until the first BuildMessage step.
	message *builtMessage
	// attempted is true if this reconcile may have written an attempt to the journal.
	attempted bool
	// ping is the result of this reconcile's ping, if it has made one.
	ping wire.Result
}

// Reconcile advances a Delegation until it has to wait.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	// During a shutdown, only a kept response is worth a new reconcile.
	_, keepsResponse := r.keptResponses.LoadAndDelete(req.NamespacedName)
	if ctx.Err() != nil && !keepsResponse {
		return ctrl.Result{}, nil
	}

	rc := &reconciliation{
		name:       req.NamespacedName,
		managerCtx: ctx,
		permits:    permits{budgets: r.Budgets, holder: req.NamespacedName},
	}
	defer r.release(rc)

	ctx, cancel := rc.drainContext()
	defer cancel()

	result, err := r.runSteps(ctx, rc)
	if rc.isResponseAtRisk(err) {
		return r.saveResponse(ctx, rc, err)
	}

	return r.conclude(rc, result, err)
}

// runSteps loads the Delegation, and then performs one step after another until a step ends the reconcile.
func (r *Reconciler) runSteps(ctx context.Context, rc *reconciliation) (ctrl.Result, error) {
	if err := r.load(ctx, rc); err != nil {
		return ctrl.Result{}, err
	}

	for range maxSteps {
		next := r.decide(ctx, rc)
		if rc.mustLoadReceipt(next) {
			if err := r.loadPostponedReceipt(ctx, rc); err != nil {
				return ctrl.Result{}, err
			}
			continue
		}

		var err error

		switch step := next.(type) {
		case outbox.BuildMessage:
			err = r.buildMessage(ctx, rc, step)
		case outbox.RequestAdmission:
			r.requestAdmission(rc)
		case outbox.Call:
			err = r.performCall(ctx, rc, step)
		case outbox.Update:
			err = r.updateDelegation(ctx, rc, step)
		case outbox.UpdateJob:
			err = r.updateJob(ctx, rc, step)
		case outbox.BeginRetry:
			err = r.beginRetry(ctx, rc, step)
		case outbox.ResumeFromReceipt:
			err = r.recordEarlierAttempt(ctx, rc, step.Journal)
		case outbox.PresumeAttempt:
			err = r.recordEarlierAttempt(ctx, rc, step.Journal)
		case outbox.RecordOutcome:
			err = r.recordOutcome(ctx, rc, step)
		case outbox.ReadObject:
			err = r.loadFull(ctx, rc)

		case outbox.Wait:
			return r.requeueForWait(rc, step), nil
		case outbox.RemoveFinalizer:
			return ctrl.Result{}, r.removeFinalizer(ctx, rc, step)
		case outbox.Delete:
			return ctrl.Result{}, optimistic.Delete(ctx, r.Client, record.Summarize(rc.delegation))
		default:
			return ctrl.Result{}, fmt.Errorf("the step %T is unknown", step)
		}

		if err == nil || errors.Is(err, errDecideAgain) {
			continue
		}
		if failure, ok := errors.AsType[*storeError](err); ok {
			failure.passToDecision()
			continue
		}
		if queued, ok := errors.AsType[*queuedError](err); ok {
			return r.requeueForCall(rc, queued.limit, queued.until), nil
		}

		return ctrl.Result{}, err
	}

	return ctrl.Result{}, errTooManySteps
}

// decide returns the next step.
func (r *Reconciler) decide(ctx context.Context, rc *reconciliation) outbox.Step {
	if rc.stripped {
		return r.decideFromSummary(rc)
	}

	// Tracking comes before the decision reads the clock, because it may make a poll due now.
	var jobsQueued bool
	var nextPoll time.Time
	if d := rc.delegation; caller.NeedsPolls(d) {
		jobsQueued = r.Budgets.Admission.AwaitsTasks(d.AgentKey())
		nextPoll = rc.agent.TrackTask(d, jobsQueued, r.isReplySending(rc))
	}

	rc.state.GatherEvidence(rc.delegation, rc.related.Targets)

	input := r.decisionInput(rc)
	input.JobsQueued = jobsQueued
	input.NextPoll = nextPoll

	step, gate := outbox.NextWithGate(input)
	logStep(ctx, rc.delegation, step, gate)

	return step
}

// decideFromSummary returns the next step for a finished Delegation, of which the cache keeps only a summary.
func (r *Reconciler) decideFromSummary(rc *reconciliation) outbox.Step {
	if rc.state.Calls.HasPayload() {
		return outbox.ReadObject{} // the response may reveal a duplicate task
	}

	return outbox.NextFromSummary(record.Summarize(rc.delegation), r.Clock.Now(), rc.related.HasDependents)
}

func (r *Reconciler) decisionInput(rc *reconciliation) outbox.State {
	related := rc.related
	related.ReplySending = r.isReplySending(rc)

	return rc.state.Recall(outbox.State{
		Now:        r.Clock.Now(),
		Self:       r.Self,
		Started:    r.Started,
		Delegation: rc.delegation,
		Restored:   cache.IsRestored(rc.delegation),
		Agent: outbox.Agent{
			Profile:           rc.agent.Profile,
			Problem:           rc.agent.Problem,
			MayHaveOtherStore: rc.agent.MayHaveOtherStore(),
		},
		Related:   related,
		Body:      rc.body(),
		Admission: rc.admission,
		Outage:    rc.agent.HasOutage(),
		Queue:     rc.queueWait(),
		WasQueued: rc.state.wasQueued,
		LastStop:  r.lastStop(rc.delegation),
	})
}

func (r *Reconciler) isReplySending(rc *reconciliation) bool {
	return rc.related.ClaimingReply != nil && r.isSending(rc.related.ClaimingReply)
}

// requeueForWait performs a Wait step. It updates the poll schedule, drops the state of a finished Delegation, and
// returns when to reconcile again if no event comes first.
func (r *Reconciler) requeueForWait(rc *reconciliation, wait outbox.Wait) ctrl.Result {
	d := rc.delegation
	if wait.KeepsPlace {
		rc.permits.waitsFor = admissionPermit
	}

	rc.state.queue.ForCall = false
	if !wait.KeepsPlace || rc.admission != outbox.QueuedForSend {
		rc.state.queue = queueWait{}
	}

	agentUnusable := rc.agent.Problem != nil && !rc.agent.Problem.Transient
	taskEnded := d.Status.State.Terminal() && !caller.NeedsPolls(d)
	if agentUnusable || taskEnded || record.IsFinished(d) {
		r.Agents.Polls.Forget(d.UID)
	}
	if canSkipReconcile(d) {
		r.forget(rc.name)
	}
	if wait.Poll {
		r.Agents.Polls.PollAt(d.UID, wait.Until)
	}

	result := r.requeueAt(wait.Until)

	// Some problems end without a watch event.
	problem := rc.body().Problem
	recheck := cmp.Or(bucketRecheckInterval(problem), rc.agent.Recheck, r.Agents.RecheckAfter(problem))
	if recheck > 0 && (result.RequeueAfter == 0 || recheck < result.RequeueAfter) {
		result.RequeueAfter = recheck
	}

	return result
}

// requeueForCall returns the result of a reconcile that has ended with a queuedError. The Delegation is woken when its
// turn comes. If it is new or Pending, it is also requeued in time to report a long wait.
func (r *Reconciler) requeueForCall(rc *reconciliation, limit record.Limit, until time.Time) ctrl.Result {
	// A job that first waits while others are being stopped was free to start, so those stops must not hold it back.
	if r.lastStop(rc.delegation).IsZero() {
		rc.state.wasQueued = true
	}
	if rc.delegation.DeletionTimestamp != nil {
		rc.state.deletionQueued = r.Clock.Now()
	}

	if phase := rc.delegation.Status.Phase; phase != "" && phase != v1alpha1.PhasePending {
		return r.requeueAt(until)
	}

	now := r.Clock.Now()
	rc.state.queue.observe(limit, now)
	rc.state.queue.ForCall = true

	reportAt := rc.state.queue.ReportTime()
	reportsFirst := until.IsZero() || reportAt.Before(until)
	if reportsFirst && reportAt.After(now) {
		return r.requeueAt(reportAt)
	}

	return r.requeueAt(until)
}

// conclude converts the outcome of runSteps into the result of Reconcile.
func (r *Reconciler) conclude(rc *reconciliation, result ctrl.Result, err error) (ctrl.Result, error) {
	if err == nil {
		rc.state.UnwrittenSince = time.Time{}
		return result, nil
	}
	if rc.delegation == nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}

	// A failed write loses the result of the last poll.
	r.Agents.Polls.PollAt(rc.delegation.UID, r.Clock.Now())

	switch {
	case errors.Is(err, errShutdown):
		return ctrl.Result{}, nil
	case errors.Is(err, errContextBusy):
		return r.requeueAt(r.Clock.Now().Add(backoff.AfterConflict)), nil
	default:
		return optimistic.RequeueIfStale(err)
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
