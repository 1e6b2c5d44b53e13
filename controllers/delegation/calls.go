// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file performs the steps that call an agent.

// duplicateSearchTimeout bounds the search for a duplicate task, during which the agent's response isn't written yet.
const duplicateSearchTimeout = 5 * time.Second

// choosePriority returns the priority with which a Delegation's call or write is queued. Delivering a message and
// recording its task are more urgent than polling a task, and a task that waits for a person comes last.
func choosePriority(d *v1alpha1.Delegation, operation wire.Operation) fair.Priority {
	switch {
	case operation == wire.CancelTask:
		return fair.ForCancel
	case d.Status.OpenQuestion() != nil:
		return fair.ForBackground
	case d.Status.TaskID != "":
		return fair.ForPoll
	}
	return fair.ForMessage
}

// callWhenAllowed waits for the rate limits, checks that the call is still wanted, and then makes it. If the state is
// outdated after the wait, it returns nil without a call, so that runSteps decides again.
func (r *Reconciler) callWhenAllowed(ctx context.Context, rc *reconciliation, c outbox.Call) error {
	if err := r.waitForRateLimits(rc, c); err != nil {
		return err
	}
	switch now := r.Clock.Now(); {
	case !c.Until.IsZero() && !now.Before(c.Until):
		return nil
	case c.Operation == wire.SendMessage && now.Sub(rc.loadedAt) > maxStateAge: // the messageId may be taken by now
		return r.refreshState(ctx, rc)
	}
	if hasChanged, err := r.refreshJob(ctx, rc, c); hasChanged || err != nil {
		return err
	}
	if err := r.reserveContext(ctx, rc, c); err != nil {
		return err
	}
	return r.callAgent(rc, c)
}

// callAgent makes a call, and keeps its result for the next decision.
func (r *Reconciler) callAgent(rc *reconciliation, c outbox.Call) error {
	rc.hasRateToken = c.Operation == wire.Ping // no wait for the rate limit may come between the ping and the message
	ctx, cancel := extendContext(rc.managerCtx, CallShutdownTimeout)
	defer cancel()
	canLookUp := rc.agent.Lookup != v1alpha1.LookupNone && rc.delegation.Spec.Continues == nil
	r.setRunningCall(rc.memory, runningCall{cancel: cancel, canLookUp: canLookUp})
	defer r.setRunningCall(rc.memory, runningCall{})
	if rc.responses == nil {
		rc.responses = r.Agents.ReserveResponses(rc.delegation)
	}
	options := agentclient.CallOptions{Reservation: rc.responses}
	if rc.agent.HasSessions {
		options.Session = record.Read(rc.delegation).Session(rc.related.Targets)
	}
	result := &outbox.CallResult{Started: r.Clock.Now(), Endpoint: rc.agent.Endpoint, Credentials: rc.agent.Credentials}
	if c.Operation != wire.SendMessage {
		result.Result = r.callAboutTask(ctx, rc, c, options)
	} else if err := r.sendMessage(ctx, rc, c, options, result); err != nil {
		return err
	}
	rc.memory.calls.Add(c.Key(), result, r.Clock.Now())
	if !rc.memory.calls.HasPayload() { // the response was only searched, so nothing of it is left to store
		rc.responses.Release()
	}
	rc.agent.RecordHealth(c.Operation, result.Result)
	logCall(ctx, rc.delegation, result)
	return r.refreshReplier(ctx, rc)
}

// waitForRateLimits waits for the agent's rate limiter. Before a message it also waits until the namespace may make
// another write, for the journal. The reconcile keeps both permissions if it has to decide again, so that no wait comes
// between the last decision and the journal write.
func (r *Reconciler) waitForRateLimits(rc *reconciliation, c outbox.Call) error {
	priority := choosePriority(rc.delegation, c.Operation)
	if rc.managerCtx.Err() != nil || !rc.hasRateToken && rc.agent.AwaitRate(rc.managerCtx, priority) != nil {
		return errShutdown
	}
	rc.hasRateToken = true
	if c.Operation != wire.SendMessage {
		r.Agents.EndWrite(rc.name)
		return nil
	}
	err := r.Agents.AwaitWrite(rc.managerCtx, rc.name, priority)
	if rc.managerCtx.Err() != nil {
		return errShutdown
	}
	return err
}

// refreshJob reads the job from the API server before a reply is sent, and reports whether it has changed. The cache
// may not show yet that the job was canceled.
func (r *Reconciler) refreshJob(
	ctx context.Context, rc *reconciliation, c outbox.Call,
) (hasChanged bool, _ error) {
	read := rc.related.Job
	if c.Operation != wire.SendMessage || read == nil {
		return false, nil
	}
	job, err := cache.GetSummary(ctx, r.APIReader, read.Namespace, read.Name)
	if err != nil || (job != nil && job.ResourceVersion == read.ResourceVersion) {
		return false, err
	}
	rc.related.Job = job
	rc.related.Replier, err = findReplier(ctx, r.APIReader, job)
	return true, err
}

// refreshReplier reads the reply that has claimed the job's question again, from the API server. The call that the job
// has just made may have seen the effect of that reply, although the cache doesn't show the reply's attempt yet.
func (r *Reconciler) refreshReplier(ctx context.Context, rc *reconciliation) (err error) {
	if rc.related.Replier != nil && rc.delegation.Spec.Continues == nil {
		rc.related.Replier, err = findReplier(ctx, r.APIReader, record.Summarize(rc.delegation))
	}
	return err
}

// callAboutTask pings the agent, or looks up, polls or cancels a task. These calls are safe to repeat.
func (r *Reconciler) callAboutTask(
	ctx context.Context, rc *reconciliation, c outbox.Call, options agentclient.CallOptions,
) (ex wire.Result) {
	ctx, cancel := context.WithTimeout(ctx, agentpool.TaskCallTimeout)
	defer cancel()
	ctx, end := r.Tracer.Call(ctx, rc.delegation, c.Operation, 0)
	defer func() { end(ex) }()
	agent := rc.agent.Client.With(options)
	switch c.Operation {
	case wire.Ping:
		return rc.agent.Ping(ctx, options)
	case wire.ListTasks:
		return agent.FindTask(ctx, c.Query)
	case wire.ListContext:
		return agent.FindOpenTask(ctx, c.Query)
	case wire.SearchTask:
		return agent.FindInTask(ctx, c.TaskID, c.Query.MessageID)
	}
	task, began := outbox.ReadTaskRecord(rc.delegation, rc.related), r.Clock.Now()
	if c.Operation == wire.CancelTask {
		return cancelTask(ctx, agent, task, c.TaskID)
	}
	ex = task.Check(agent.GetTask(ctx, c.TaskID))
	r.Agents.Polls.Polled(rc.delegation.UID, began, ex)
	return ex
}

// cancelTask polls a task, and then cancels it. The poll gets half of the time, so that it can't prevent the request.
func cancelTask(ctx context.Context, c *agentclient.Client, task outbox.TaskRecord, id string) wire.Result {
	forPoll, cancel := context.WithTimeout(ctx, agentpool.TaskCallTimeout/2)
	defer cancel()
	ex := task.Check(c.GetTask(forPoll, id))
	switch {
	case ex.Outcome == wire.Absent: // the agent may have given the id to another task
	case ex.Task != nil && ex.Task.State.Terminal(): // some agents would cancel even this task, and drop its results
		ex.Outcome, ex.Code = wire.Refused, wire.CodeTaskNotCancelable
	default:
		ex = task.Check(c.CancelTask(ctx, id))
	}
	return ex
}

// sendMessage writes an attempt into the journal and then sends the message. If the write fails, it sends nothing.
func (r *Reconciler) sendMessage(
	ctx context.Context, rc *reconciliation, c outbox.Call, options agentclient.CallOptions, result *outbox.CallResult,
) error {
	rc.hasAttempted, result.Attempt = true, c.Attempt
	result.Attempt.Started = r.Clock.Now().UTC()
	result.Attempt.Deadline = result.Attempt.Started.Add(c.Timeout)
	rc.memory.isSending.Store(true)
	rc.memory.sentBody, rc.memory.unwrittenSince = new(rc.message.body), time.Time{}
	journal := record.Journal{Attempt: &result.Attempt, Retry: c.Retry, Resolution: c.Resolution}
	d, token, err := r.writeJournal(ctx, rc.delegation, journal)
	r.Agents.EndWrite(rc.name)
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		return err
	case err != nil: // the API server may have written it, but this process sends nothing
		r.presumeActivity(rc.delegation, c.Timeout)
		detail := textutil.CleanLine(err.Error())
		result.Result = wire.Result{Outcome: wire.NotSent, Code: wire.CodeJournalWriteFailed, Detail: detail}
		cause, isTooLong := apierrors.StatusCause(err, metav1.CauseTypeTooLong)
		result.AreAnnotationsFull = isTooLong && cause.Field == "metadata.annotations"
		return nil
	}
	rc.delegation = d
	r.observeActivity(d)
	if d.Spec.Continues != nil {
		r.logReply(rc, rc.findUnfinishedJob(), "Sent")
	}
	traced, end := r.Tracer.Call(ctx, d, wire.SendMessage, c.Attempt.Number)
	request := rc.message.request
	var sendOptions agentclient.SendOptions
	if rc.message.bytes > agentpool.FreeMessageBytes { // an agent that hangs must not hold memory that others need
		sendOptions.OnWritten = func() { r.Agents.ShrinkSlot(rc.name, 0) }
		rc.message.request = nil
	}
	stopReport := r.reportSlowResponse(ctx, rc)
	result.Result = rc.agent.SendMessage(traced, d, token, request, options, sendOptions)
	stopReport()
	end(result.Result)
	r.verifyResponse(ctx, rc, c, options, result)
	telemetry.CountAttempt(d.AgentKey(), result.Outcome)
	return nil
}

// reportSlowResponse starts a timer that updates the status if the agent takes long to respond. Some agents respond
// only when the work is done. The timer's goroutine uses rc, so the caller must not use rc until stop has returned. If
// the update fails, only this report is lost.
func (r *Reconciler) reportSlowResponse(ctx context.Context, rc *reconciliation) (stop func()) {
	reported := make(chan struct{})
	timer := time.AfterFunc(outbox.ReportWaitAfter, func() {
		defer close(reported)
		ctx, cancel := context.WithTimeout(ctx, agentpool.TaskCallTimeout)
		defer cancel()
		r.writeSlowResponseStatus(ctx, rc)
	})
	return func() {
		if !timer.Stop() {
			<-reported
		}
	}
}

// writeSlowResponseStatus reports in the status that the agent hasn't responded yet. It reads the Delegation again,
// because a person may have edited it during the call.
func (r *Reconciler) writeSlowResponseStatus(ctx context.Context, rc *reconciliation) {
	old, err := cache.GetDelegation(ctx, r.APIReader, rc.name.Namespace, rc.name.Name)
	const journal = v1alpha1.AttemptAnnotation
	if err != nil || old == nil || old.Annotations[journal] != rc.delegation.Annotations[journal] {
		return
	}
	state, d := r.readState(rc, time.Time{}), old.DeepCopy()
	state.Delegation = old
	u, hasChanged := outbox.DescribeSlowResponse(state)
	if d.Status = u.Status; !hasChanged || r.writeStatus(ctx, d, false) != nil {
		return
	}
	r.reportStatusChange(ctx, rc, old, d, u.Event)
	if old.ResourceVersion == rc.delegation.ResourceVersion { // otherwise the next write must conflict
		rc.delegation = d
	}
}

// writeJournal writes the attempt and the messageId. The patch conflicts if the Delegation has changed since the
// decision to send. It returns the updated Delegation, and the token that the client requires to send the attempt.
func (r *Reconciler) writeJournal(
	ctx context.Context, read *v1alpha1.Delegation, journal record.Journal,
) (*v1alpha1.Delegation, record.Token, error) {
	d := read.DeepCopy()
	d.Spec.MessageID, d.Spec.Attempted = record.SpecMessageID(d), true
	controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
	if err := record.WriteJournal(d, journal); err != nil {
		return nil, record.Token{}, err
	}
	root := r.Tracer.StartTrace(ctx, d)
	if err := optimistic.Patch(ctx, r.Client, d, read); err != nil {
		return nil, record.Token{}, err
	}
	root.End()
	token, err := record.ConfirmWrite(d, read.ResourceVersion, *journal.Attempt)
	return d, token, err
}

// verifyResponse makes further calls if the response to a message isn't enough to decide on, and adds their results. It
// reads the history of a task that may belong to an earlier Delegation, and the state of a task that has refused a
// reply. It also looks once for a duplicate task, which a gateway causes if it repeats the request. An agent that
// deduplicates can only have made one of a copy. A crash during these calls is like a lost response.
func (r *Reconciler) verifyResponse(
	ctx context.Context, rc *reconciliation, c outbox.Call, options agentclient.CallOptions, result *outbox.CallResult,
) {
	ctx, cancel := context.WithTimeout(ctx, agentpool.TaskCallTimeout)
	defer cancel()
	agent := rc.agent.Client.With(options)
	to := c.Envelope
	isCopy := c.Attempt.Number > c.Retry.EarlierAttempts+1
	if t := result.Task; c.NeedsHistory && t != nil && len(t.UserMessages) == 0 {
		if polled := agent.GetTask(ctx, t.ID).Task; polled != nil && polled.State == t.State {
			t.UserMessages = polled.UserMessages
		}
	}
	mayHaveDuplicate := result.Outcome == wire.Accepted && result.Task != nil && (isCopy || !rc.agent.Deduplicates)
	switch {
	case result.Outcome == wire.Refused && to.TaskID != "":
		result.Task = outbox.ReadTaskRecord(rc.delegation, rc.related).Check(agent.GetTask(ctx, to.TaskID)).Task
	case mayHaveDuplicate && to.TaskID == "" && to.ContextID != "" && rc.agent.Lookup != v1alpha1.LookupNone:
		ctx, cancel := context.WithTimeout(ctx, duplicateSearchTimeout)
		defer cancel()
		result.Others = agent.ListTasksOf(ctx, wire.Query{MessageID: to.MessageID, ContextID: to.ContextID})
	}
}
