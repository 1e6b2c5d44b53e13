// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file looks after a Delegation while its reconcile is blocked in SendMessage, which can take minutes. No other
// reconcile of that Delegation can start in the meantime, so a goroutine, the supervisor, performs the steps of
// outbox.NextWhileSending.

// supervisorWriteTimeout limits a write by the supervisor. A response that arrives meanwhile has to wait for it.
const supervisorWriteTimeout = 30 * time.Second

// supervisorInterval is the time between two steps. It grows while they fail. Most steps only read the cache.
var supervisorInterval = backoff.Policy{Min: time.Second, Max: 30 * time.Second}

var (
	errSendAborted = errors.New("the response is no longer needed")
	// errSendTimedOut aborts the send, and makes the client report a timeout.
	errSendTimedOut = fmt.Errorf("%w: %w", errSendAborted, context.DeadlineExceeded)
)

// superviseSend starts the supervisor, and returns the context for the send. The caller must call end before it
// acts on the response. Aborting only cancels that context, so a response that has already arrived still counts. wait
// may be nil.
func (r *Reconciler) superviseSend(
	ctx context.Context, rc *reconciliation, wait *agentclient.ResponseWait,
) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)

	// During a drain the supervisor begins no lookup, because only the successor could cancel the task.
	managerCtx, stopCalls := context.WithCancel(rc.managerCtx)

	// The supervisor has its own state and permits, so that it shares nothing mutable with the send.
	supervisor := &reconciliation{
		snapshot:   rc.snapshot,
		name:       rc.name,
		managerCtx: managerCtx,
		permits:    permits{budgets: r.Budgets, holder: rc.name, hasCalled: true},
		message:    rc.message,
	}
	supervisor.state = &delegationState{}

	var running sync.WaitGroup
	running.Go(func() { cancel(r.supervise(ctx, supervisor, wait)) })

	return ctx, func() {
		cancel(nil)
		stopCalls()
		running.Wait()

		rc.outdated = supervisor.delegation.ResourceVersion != rc.delegation.ResourceVersion
		rc.state.DeletionSeen = supervisor.state.DeletionSeen

		// A reply polls its task again, because it passes the content on to its job, and the supervisor has dropped that.
		if errors.Is(context.Cause(ctx), errSendAborted) && rc.delegation.Spec.Continues == nil {
			rc.state.TakeCalls(&supervisor.state.Memory)
		}
	}
}

// supervise performs steps until ctx is canceled. It returns errSendAborted to end the send.
func (r *Reconciler) supervise(ctx context.Context, rc *reconciliation, wait *agentclient.ResponseWait) error {
	failures := 0

	for {
		select {
		case <-time.After(supervisorInterval.AfterFailures(failures + 1)):
		case <-ctx.Done():
			return nil
		}

		err := r.stepWhileSending(ctx, rc, wait)
		switch {
		case err == nil, errors.Is(err, errShutdown):
			failures = 0
		case errors.Is(err, errSendAborted):
			return err
		default:
			failures++
			loggerFor(ctx, rc.delegation).V(1).Info("a step during the send failed; retrying", "error", err)
		}
	}
}

func (r *Reconciler) stepWhileSending(ctx context.Context, rc *reconciliation, wait *agentclient.ResponseWait) error {
	if err := r.loadWhileSending(ctx, rc); err != nil {
		return err
	}
	if record.IsDone(rc.delegation) {
		return nil // another process has finished it, and the cache keeps too little to decide on
	}
	if record.HasNewerJournal(rc.delegation) {
		return nil // a newer manager has taken over
	}

	state := r.decisionInput(rc)
	state.ResponseDeadline = wait.Until()

	switch step := outbox.NextWhileSending(state).(type) {
	case outbox.Update:
		return r.reportWait(ctx, rc, step)
	case outbox.Call:
		return r.lookUpWhileSending(ctx, rc, step)
	case outbox.ExtendDeadline:
		return r.extendDeadline(ctx, rc, step)
	case outbox.AbortSend:
		if step.TimedOut {
			return errSendTimedOut
		}
		return errSendAborted
	default:
		return nil
	}
}

// loadWhileSending refreshes the supervisor's snapshot. It returns errSendAborted if the Delegation is gone.
func (r *Reconciler) loadWhileSending(ctx context.Context, rc *reconciliation) error {
	d, err := cache.GetDelegation(ctx, r.Client, rc.name.Namespace, rc.name.Name)
	if err != nil {
		return err
	}
	if d == nil || d.UID != rc.delegation.UID {
		return errSendAborted
	}

	rc.delegation = d
	if d.DeletionTimestamp == nil {
		return nil
	}

	rc.state.ObserveDeletion(d, r.Clock.Now())
	return r.loadRelated(ctx, rc) // the deletion may be part of a rename
}

// reportWait performs an Update step without giving up the send's slot.
func (r *Reconciler) reportWait(ctx context.Context, rc *reconciliation, update outbox.Update) error {
	d := rc.delegation.DeepCopy()
	d.Status = update.Status

	write := func(ctx context.Context) error { return r.writeStatus(ctx, d, update) }
	if err := rc.writeWhileSending(ctx, write); err != nil {
		return err
	}

	r.reportStatusChange(ctx, rc, rc.delegation, d, update.Event)
	rc.delegation = d

	return nil
}

// extendDeadline performs an ExtendDeadline step. The write conflicts if another process has acted on the old deadline.
func (r *Reconciler) extendDeadline(ctx context.Context, rc *reconciliation, step outbox.ExtendDeadline) error {
	d := rc.delegation.DeepCopy()
	if err := record.SetJournal(d, step.Journal); err != nil {
		return err
	}

	write := func(ctx context.Context) error { return optimistic.Patch(ctx, r.Client, d, rc.delegation) }
	if err := rc.writeWhileSending(ctx, write); err != nil {
		return err
	}
	rc.delegation = d

	return nil
}

// writeWhileSending runs write with a write permit. The response doesn't cut the write short, because it would be
// unclear whether the write has happened.
func (rc *reconciliation) writeWhileSending(ctx context.Context, write func(context.Context) error) error {
	return rc.withWritePermit(ctx, func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), supervisorWriteTimeout)
		defer cancel()

		return write(ctx)
	})
}

// lookUpWhileSending performs a Call step in the send's slot.
func (r *Reconciler) lookUpWhileSending(ctx context.Context, rc *reconciliation, call outbox.Call) error {
	// The credentials, or the permission to use the agent, may have changed since the send began.
	agent, err := r.Agents.Connect(ctx, rc.delegation)
	if err != nil {
		return err
	}
	if agent.Problem != nil {
		return errors.New(agent.Problem.Message)
	}
	rc.agent = agent

	err = r.performCall(ctx, rc, call)

	// The response to the send may need this memory.
	rc.state.Calls.DropListedContent()
	rc.permits.releaseResponseMemory()

	return err
}
