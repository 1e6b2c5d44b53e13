// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file performs the Call step. send.go has the part that is specific to SendMessage.

// performCall calls the agent, and keeps the result for the next decision.
func (r *Reconciler) performCall(ctx context.Context, rc *reconciliation, call outbox.Call) error {
	if err := r.acquireForCall(rc, call); err != nil {
		return err
	}

	secrets, err := r.loadSecrets(ctx, rc)
	if err != nil {
		return err
	}

	if err := r.confirmDecision(ctx, rc, call); err != nil {
		return err
	}
	if err := r.reserveContext(ctx, rc, call); err != nil {
		return err
	}

	result, err := r.callAgent(ctx, rc, call, secrets)
	if err != nil {
		return err
	}

	hasFailedBefore := rc.state.Failures.Count > 0
	rc.state.AddResult(call, result, r.Clock.Now())
	if !rc.state.Calls.HasPayload() {
		rc.permits.releaseResponseMemory() // nothing of the response is left to store
	}
	r.informQueue(rc, result, hasFailedBefore)
	rc.agent.RecordHealth(call.Operation, result.Result) // after informQueue, which records an outage that a ping shows
	rc.admission = outbox.AdmissionUnknown               // a breaker may have opened during the call
	logCall(ctx, rc.delegation, result)

	if rc.outdated {
		return r.load(ctx, rc)
	}
	return r.refreshClaimingReply(ctx, rc)
}

func (r *Reconciler) callAgent(
	ctx context.Context, rc *reconciliation, call outbox.Call, secrets []string,
) (*outbox.CallResult, error) {
	rc.permits.hasCalled = true

	options := agentclient.CallOptions{
		Reservation:  rc.permits.responseMemory(&r.responseMemory, rc.delegation),
		RateLimit:    rc.rateLimit(),
		Confidential: rc.hasConfidentialErrors(call.Operation),
		Secrets:      secrets,
	}
	if rc.agent.HasSessions {
		options.Session = record.Read(rc.delegation).Session(rc.related.Targets)
	}

	if call.Operation == wire.SendMessage {
		return r.sendMessage(ctx, rc, call, options)
	}

	ctx, stop := rc.yieldToSuccessor(ctx)
	defer stop()
	ctx, cancel := options.RateLimit.WithTimeout(ctx, agentpool.TaskCallTimeout)
	defer cancel()

	result := r.newCallResult(rc)
	ctx, endSpan := r.Tracer.Call(ctx, rc.delegation, call.Operation, 0)
	result.Result = r.callIdempotent(ctx, rc, call, options)
	endSpan(result.Result)

	if errors.Is(context.Cause(ctx), errShutdown) {
		return nil, errShutdown // the result says nothing about the agent
	}

	return result, nil
}

// hasConfidentialErrors reports whether the agent's error may quote something that its readers aren't allowed to see.
func (rc *reconciliation) hasConfidentialErrors(operation wire.Operation) bool {
	// An error may quote the agent's credentials, which tenants must not see. At a shared agent that includes the errors
	// of the owner's calls, because all namespaces share the results of pings.
	// A job from another namespace is still polled after its agent has stopped being shared.
	if rc.agent.Shared || rc.delegation.UsesCrossNamespaceAgent() {
		return true
	}

	return operation != wire.Ping && mayQuoteValueFrom(rc.delegation, rc.related.Job)
}

// mayQuoteValueFrom reports whether an error about d's task may quote a message with valueFrom. job is the job that d
// replies to, if any. Every earlier reply and every refined job counts, because the cache drops its message, and it may
// have been deleted.
func mayQuoteValueFrom(d *v1alpha1.Delegation, job *record.Summary) bool {
	owner := d
	if d.Spec.Continues != nil {
		if job == nil || job.Record == nil {
			return true // the job's message is no longer known
		}
		owner = job.Record.Delegation
	}

	if len(owner.Spec.Refines) > 0 {
		return true
	}

	hasEarlierReply := slices.ContainsFunc(owner.Status.Questions, func(question v1alpha1.Question) bool {
		return question.Reply != nil && question.Reply.UID != d.UID
	})
	return hasValueFrom(d) || hasValueFrom(owner) || hasEarlierReply
}

// hasValueFrom reports whether the message has content from another object, which the Delegation's readers may not be
// allowed to see.
func hasValueFrom(d *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(d.Spec.Message.Parts, func(part v1alpha1.Part) bool { return part.ValueFrom != nil })
}

func (r *Reconciler) newCallResult(rc *reconciliation) *outbox.CallResult {
	return &outbox.CallResult{Started: r.Clock.Now(), Endpoint: rc.agent.Endpoint, Credentials: rc.agent.Credentials}
}

// callIdempotent makes one of the calls that are safe to repeat, and so need no journal.
func (r *Reconciler) callIdempotent(
	ctx context.Context, rc *reconciliation, call outbox.Call, options agentclient.CallOptions,
) wire.Result {
	agent := rc.agent.Client.With(options)

	switch call.Operation {
	case wire.Ping:
		options.Secrets = nil // other Delegations share the result
		return rc.agent.Ping(ctx, options)
	case wire.CheckCard:
		return rc.agent.CheckCard(ctx, options)
	case wire.ListTasks:
		return confirmCompletion(ctx, agent, agent.FindTask(ctx, call.Query))
	case wire.ListContext:
		return agent.FindOpenTask(ctx, call.Query)
	case wire.SearchTask:
		return confirmCompletion(ctx, agent, agent.FindInTask(ctx, call.TaskID, call.Query.MessageID))
	case wire.CancelTask:
		return cancelTask(ctx, agent, rc.taskIdentity(), call.TaskID)
	default: // wire.GetTask
		began := r.Clock.Now()
		result := r.poll(ctx, rc, agent, call.TaskID)
		r.Agents.Polls.Polled(rc.delegation.UID, began, result)
		return result
	}
}

// poll reads a task, and leaves out the history of a large one unless it is needed.
func (r *Reconciler) poll(ctx context.Context, rc *reconciliation, agent *agentclient.Client, id string) wire.Result {
	known, isRoutine := r.Agents.Polls.MayShorten(rc.delegation.UID)
	if !isRoutine || !caller.MayShortenPoll(rc.delegation, rc.related) {
		return pollTask(ctx, agent, rc.taskIdentity(), id)
	}

	if rc.delegation.Status.OpenQuestion() == nil {
		known = wire.QuestionMark{} // the status has yet to record it
	}
	return pollProgress(ctx, agent, rc.taskIdentity(), id, known)
}

func (rc *reconciliation) taskIdentity() outbox.TaskIdentity {
	return outbox.NewTaskIdentity(rc.delegation, rc.related)
}

// cancelTask polls a task, and then cancels it. The poll gets half of the time, so that it can't prevent the request.
func cancelTask(ctx context.Context, agent *agentclient.Client, task outbox.TaskIdentity, id string) wire.Result {
	pollCtx, cancel := agent.WithTimeout(ctx, agentpool.TaskCallTimeout/2)
	defer cancel()

	polled := pollTask(pollCtx, agent, task, id)
	if result, skip := caller.SkipCancel(polled); skip {
		return result
	}

	return task.Check(agent.CancelTask(ctx, id))
}

// confirmDecision returns errDecideAgain if the decision to make a call may be outdated after the wait for its permits.
func (r *Reconciler) confirmDecision(ctx context.Context, rc *reconciliation, call outbox.Call) error {
	now := r.Clock.Now()
	if caller.HasExpired(call, now) {
		return errDecideAgain
	}
	if call.Operation != wire.SendMessage {
		return nil
	}

	if now.Sub(rc.loadedAt) > outbox.MaxStateAge {
		if err := r.load(ctx, rc); err != nil {
			return err
		}
		return errDecideAgain
	}

	return r.confirmJob(ctx, rc)
}

// confirmJob reads the job of a reply from the API server, because the cache may not show yet that it was canceled. It
// returns errDecideAgain if the job has changed.
func (r *Reconciler) confirmJob(ctx context.Context, rc *reconciliation) error {
	cached := rc.related.Job
	if cached == nil {
		return nil
	}

	job, err := cache.GetSummary(ctx, r.APIReader, cached.Namespace, cached.Name)
	if err != nil {
		return err
	}
	if job != nil && job.ResourceVersion == cached.ResourceVersion {
		return nil
	}

	rc.related.Job = job
	rc.related.ClaimingReply, err = getClaimingReply(ctx, r.APIReader, job)
	if err != nil {
		return err
	}

	return errDecideAgain
}

// refreshClaimingReply rereads, from the API server, the reply that has claimed a job's question. The call that the job
// has just made may have seen the effect of that reply, although the cache doesn't show the reply's attempt yet.
func (r *Reconciler) refreshClaimingReply(ctx context.Context, rc *reconciliation) error {
	if rc.related.ClaimingReply == nil || rc.delegation.Spec.Continues != nil {
		return nil
	}

	replier, err := getClaimingReply(ctx, r.APIReader, record.Summarize(rc.delegation))
	if err != nil {
		return err
	}
	rc.related.ClaimingReply = replier

	return nil
}
