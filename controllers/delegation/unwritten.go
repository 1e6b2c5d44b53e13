// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file handles a rare case: the agent has responded to a message, but the response can't be written to the status.
// It may be the only record of the task's id or result, so it must survive the failure.

// maxWriteTries is how often one reconcile tries to write a response, before it frees its worker.
const maxWriteTries = 5

// isResponseAtRisk reports whether runSteps, which returned err, has left a response that still has to be written.
func (rc *reconciliation) isResponseAtRisk(err error) bool {
	if rc.state == nil {
		return false // the Delegation wasn't loaded, or is gone
	}

	response := rc.state.UnwrittenResponse()
	if response == nil || errors.Is(err, errTooManySteps) {
		return false
	}

	// A draining manager makes no further call, so it has written all that it can.
	needsCall := rc.permits.waitsFor >= slotPermit || errors.Is(err, errShutdown)
	if needsCall && rc.isDraining() {
		return response.StoreError != ""
	}

	return err != nil || response.StoreError != "" || needsCall
}

// saveResponse runs the steps again until the response is written. If that takes too long, it keeps the response for a
// later reconcile, unless there won't be one. err is the error of the first run.
func (r *Reconciler) saveResponse(ctx context.Context, rc *reconciliation, err error) (ctrl.Result, error) {
	for tries := 1; ; tries++ {
		cause := rc.explainUnwritten(err)
		worthRetrying := err != nil && tries < maxWriteTries && rc.state.UnwrittenSince.IsZero()
		if !worthRetrying && !rc.isDraining() {
			return r.keepResponse(ctx, rc, cause), nil
		}

		rc.state.Calls.DropSnapshots()
		r.Agents.Polls.PollAt(rc.delegation.UID, r.Clock.Now())

		select {
		case <-time.After(backoff.Writes.AfterFailures(min(tries, maxWriteTries))):
		case <-ctx.Done():
			return ctrl.Result{}, fmt.Errorf("the next manager has to recover the outcome of an attempt: %s", cause)
		}

		var result ctrl.Result
		result, err = r.runSteps(ctx, rc)
		if !rc.isResponseAtRisk(err) {
			return r.conclude(rc, result, err)
		}
	}
}

// explainUnwritten returns why runSteps, which returned err, hasn't written the response.
func (rc *reconciliation) explainUnwritten(err error) string {
	if err != nil {
		return err.Error()
	}

	return cmp.Or(rc.state.UnwrittenResponse().StoreError, "another call is queued")
}

// keepResponse keeps the response in memory, and requeues the Delegation with a growing delay.
func (r *Reconciler) keepResponse(ctx context.Context, rc *reconciliation, cause string) ctrl.Result {
	now := r.Clock.Now()
	r.limitResponseMemory(rc)

	if rc.state.UnwrittenSince.IsZero() {
		loggerFor(ctx, rc.delegation).Info("the outcome of an attempt can't be written; retrying", "error", cause)
	}
	r.Agents.Polls.PollAt(rc.delegation.UID, now)

	return r.requeueAt(rc.state.KeepResponse(now))
}

// limitResponseMemory reserves memory for the response, or else reduces the response to its ids.
func (r *Reconciler) limitResponseMemory(rc *reconciliation) {
	response := rc.state.UnwrittenResponse()
	isReply := rc.delegation.Spec.Continues != nil

	if rc.delegation.DeletionTimestamp != nil && !isReply {
		response.DropContent(isReply) // a job's results must not hold up its deletion
		return
	}

	refetchable := response.Task != nil && !isReply
	reserved := r.Budgets.ReserveUnwritten(rc.name, response.Size(), refetchable)
	if !reserved {
		response.DropContent(isReply)
	}
}
