// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file connects the jobs to their agents' queues. It asks for admission, and tells the queues what the jobs use
// and how their calls went.

// admissions translates the verdict of a queue for the decision.
var admissions = map[admission.Verdict]outbox.Admission{
	admission.Admitted:    outbox.Admitted,
	admission.TaskLimit:   outbox.QueuedForTask,
	admission.SendLimit:   outbox.QueuedForSend,
	admission.BreakerOpen: outbox.QueuedForBreaker,
}

// requestAdmission performs a RequestAdmission step.
func (r *Reconciler) requestAdmission(rc *reconciliation) {
	verdict := r.Budgets.Admission.Admit(admission.JobOf(rc.delegation), rc.agent.Limits)
	rc.admission = admissions[verdict]
	rc.permits.admitted = verdict == admission.Admitted

	if verdict == admission.SendLimit {
		rc.state.queue.observe(r.sendLimit(rc), r.Clock.Now())
		rc.state.wasQueued = true
	} else if !rc.state.queue.ForCall {
		rc.state.queue = queueWait{}
	}
}

// sendLimit returns what keeps a job from getting a place for its send.
func (r *Reconciler) sendLimit(rc *reconciliation) record.Limit {
	switch {
	case rc.agent.IsUnreachable():
		return record.LimitOutage
	case rc.agent.IsRestarting():
		return record.LimitRestart
	default:
		return r.Budgets.Admission.LimitOf(rc.name)
	}
}

// queueWait is a Delegation's one record of the limit that it waits for.
type queueWait struct {
	outbox.QueueWait
	// lastSeen is when the named limit last held the Delegation back.
	lastSeen time.Time
}

// observe records the limit that holds the Delegation back now. Two limits can alternate, and each change costs every
// queued job a status write. So the named limit stays until it hasn't been seen for ReportWaitAfter, unless the agent
// goes down or comes back.
func (w *queueWait) observe(limit record.Limit, now time.Time) {
	w.Since = cmp.Or(w.Since, now)

	isOutdated := now.Sub(w.lastSeen) >= record.ReportWaitAfter
	involvesDowntime := limit.IsDowntime() || w.Limit.IsDowntime()
	if limit == w.Limit || isOutdated || involvesDowntime {
		w.Limit = limit
		w.lastSeen = now
	}
}

// informQueue passes the result of a call to the agent's queue, which may hold the namespace's jobs back as a result.
func (r *Reconciler) informQueue(rc *reconciliation, result *outbox.CallResult, hasFailedBefore bool) {
	if result.Operation == wire.GetTask {
		return // the most frequent call says nothing about new jobs
	}

	queue := &r.Budgets.Admission
	job := admission.JobOf(rc.delegation)

	refusesAllJobs := result.Code == wire.CodeTooManyRequests || result.Code == wire.CodeAgentRestarting
	if result.Operation == wire.SendMessage && refusesAllJobs {
		queue.Pause(job, ratelimit.PauseLength(result.RetryAfter))
	}
	if rc.delegation.Spec.Continues != nil {
		return // replies don't affect the breaker
	}

	switch {
	case result.Operation == wire.Ping:
		rc.ping = result.Result
		if passed, conclusive := rc.agent.RecordPing(result.Result); conclusive {
			queue.RecordPing(job, passed)
		}
	case result.Operation == wire.SendMessage && result.Outcome == wire.Accepted:
		rc.agent.ToleratePing(rc.ping)
		queue.RecordAcceptance(job)
	case result.Operation == wire.SendMessage && result.IsFailedAttempt():
		queue.RecordFailure(job, !hasFailedBefore)
	case result.Operation == wire.ListTasks && result.Task != nil && hasFailedBefore:
		queue.RecordAcceptance(job) // only the response was lost
	}
}

// trackUsage returns an event handler that enqueues nothing, and only keeps the agents' queues up to date. The workers
// start after the handler has seen all Delegations, so the queues are complete before the first job is admitted.
func (r *Reconciler) trackUsage() handler.Funcs {
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, _ workQueue) {
			d := e.Object.(*v1alpha1.Delegation)

			r.observeUsage(d)
			if e.IsInInitialList {
				r.restoreQueue(d)
			}
		},

		UpdateFunc: func(_ context.Context, e event.UpdateEvent, _ workQueue) {
			d := e.ObjectNew.(*v1alpha1.Delegation)

			if isStopped(d) {
				r.observeStop(e.ObjectOld.(*v1alpha1.Delegation))
			}
			r.observeUsage(d)
			r.countPredecessorRequest(e.ObjectOld.(*v1alpha1.Delegation), d)
		},

		DeleteFunc: func(_ context.Context, e event.DeleteEvent, _ workQueue) {
			d := e.Object.(*v1alpha1.Delegation)

			r.observeStop(d)
			// Observe, unlike Forget, compares versions. A new Delegation with the same name may already have started.
			r.Budgets.Admission.Observe(admission.JobOf(d), admission.Usage{ResourceVersion: d.ResourceVersion})
		},
	}
}

// restoreQueue puts a job of the initial list back where an earlier process had it.
func (r *Reconciler) restoreQueue(d *v1alpha1.Delegation) {
	if outbox.IsHeldByBreaker(&d.Status) {
		r.Budgets.Admission.RestoreOpenBreaker(admission.JobOf(d))
	}
	r.enqueueIfReady(d)
}

// enqueueIfReady queues a job that waits only for its agent, ahead of its reconcile.
func (r *Reconciler) enqueueIfReady(d *v1alpha1.Delegation) {
	if d.Spec.Continues != nil || d.Spec.Suspend || isStopped(d) {
		return
	}

	switch d.Status.Delivery.Internal.WaitsFor {
	case v1alpha1.WaitsForAdmission:
		// After a crash, this status can be older than an attempt. In the queue, that attempt's task wouldn't count.
		mayHaveTask := outbox.UsageOf(record.Summarize(d)).TaskUntil.After(r.Clock.Now())
		if !mayHaveTask {
			r.Budgets.Admission.Enqueue(admission.JobOf(d))
		}
	case "", v1alpha1.WaitsForCallSlot, v1alpha1.WaitsForAgent, v1alpha1.WaitsForResumption, v1alpha1.WaitsForStart:
		if !d.Status.Phase.Finished() && r.isDueForFirstAttempt(record.Read(d)) {
			r.Budgets.Admission.Enqueue(admission.JobOf(d))
		}
	}
}

func (r *Reconciler) isDueForFirstAttempt(job *record.Record) bool {
	return job.Delivery == record.Fresh && job.UpcomingStart(r.Clock.Now()).IsZero()
}

// trackAgents returns an event handler that closes the breakers of a RemoteAgent that is deleted, or whose spec has
// changed, because that may have fixed the cause.
func (r *Reconciler) trackAgents() handler.Funcs {
	return handler.Funcs{
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, _ workQueue) {
			if e.ObjectOld.GetGeneration() != e.ObjectNew.GetGeneration() {
				r.Budgets.Admission.ForgetFailures(client.ObjectKeyFromObject(e.ObjectNew))
			}
		},

		DeleteFunc: func(_ context.Context, e event.DeleteEvent, _ workQueue) {
			r.Budgets.Admission.ForgetFailures(client.ObjectKeyFromObject(e.Object))
		},
	}
}

// observeUsage records what d uses of its agent's limits.
func (r *Reconciler) observeUsage(d *v1alpha1.Delegation) {
	usage := admission.Usage{ResourceVersion: d.ResourceVersion}

	state := r.sharedState(client.ObjectKeyFromObject(d), d.UID)
	excluded := state != nil && state.excluded.Load()
	if !excluded {
		now := r.Clock.Now()
		until := outbox.UsageOf(record.Summarize(d))
		usage.Task = until.TaskUntil.Sub(now)
		usage.Send = until.SendUntil.Sub(now)
	}

	r.Budgets.Admission.Observe(admission.JobOf(d), usage)
}

// observeExclusion stops counting a job whose namespace may no longer use the agent. Otherwise the agent's owner
// couldn't take its capacity back from a tenant.
func (r *Reconciler) observeExclusion(ctx context.Context, rc *reconciliation) error {
	excluded, err := r.Agents.IsExcluded(ctx, rc.delegation)
	if err != nil {
		return err
	}

	wasExcluded := rc.state.excluded.Swap(excluded)
	if excluded || wasExcluded {
		r.observeUsage(rc.delegation)
	}

	return nil
}

// stopKey identifies the jobs of one namespace at one agent.
type stopKey struct {
	namespace string
	agent     types.NamespacedName
}

func isStopped(d *v1alpha1.Delegation) bool {
	return d.Spec.Cancel || d.DeletionTimestamp != nil
}

// observeStop records that an unfinished job has just been canceled or deleted. old is its previous version.
func (r *Reconciler) observeStop(old *v1alpha1.Delegation) {
	if old.Spec.Continues != nil || isStopped(old) || record.IsFinished(old) {
		return
	}

	r.lastStops.Set(stopKey{old.Namespace, old.AgentKey()}, r.Clock.Now(), outbox.StopPause)
}

// lastStop returns the value of outbox.State.LastStop.
func (r *Reconciler) lastStop(d *v1alpha1.Delegation) time.Time {
	stopped, ok := r.lastStops.Get(stopKey{d.Namespace, d.AgentKey()})
	if !ok {
		return time.Time{}
	}

	return stopped.(time.Time)
}
