// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file performs the steps that write a Delegation.

// beginRetry writes a retry into the journal. The patch conflicts if the Delegation has changed since the decision.
func (r *Reconciler) beginRetry(ctx context.Context, rc *reconciliation, step outbox.BeginRetry) error {
	r.logRetryRequest(rc, step.Journal.Retry)
	d := rc.delegation.DeepCopy()
	delete(d.Annotations, v1alpha1.HintAnnotation) // it is about the earlier task
	if err := record.WriteJournal(d, step.Journal); err != nil {
		return err
	}
	if err := optimistic.Patch(ctx, r.Client, d, rc.delegation); err != nil {
		return err
	}
	rc.delegation = d
	rc.memory.forgetEarlierRetry(d)
	return nil
}

// updateDelegation performs an Update step.
func (r *Reconciler) updateDelegation(ctx context.Context, rc *reconciliation, u outbox.Update) error {
	if err := r.logUpdate(ctx, rc, u); err != nil {
		return err
	}
	old := rc.delegation
	if u.DeletesExpired {
		if err := r.resultStore().DeleteExpired(ctx, old); err != nil {
			return err
		}
	}
	d, err := r.applyUpdate(ctx, rc, old, u)
	if d == nil {
		return err
	}
	rc.delegation = d
	if old.Status.TaskID == "" && d.Status.TaskID != "" { // a task that a lookup has found counts too
		r.observeActivity(d)
	}
	if u.WritesOutcome {
		delete(rc.memory.calls, outbox.CallKey{Operation: wire.SendMessage})
		rc.memory.isSending.Store(false)
	}
	if d.Status.State != old.Status.State || d.Status.StateMessage != old.Status.StateMessage {
		rc.memory.lastTaskUpdate = r.Clock.Now()
	}
	// Poll the job of a reply now. The job may have postponed recording changes of its task during the reply's attempt,
	// or the reply may have found that the task asks another question.
	job := rc.related.Job
	if job != nil && job.TaskID != "" && !job.HasTaskEnded() && (u.WritesOutcome || d.Status.Phase.Finished()) {
		r.Agents.Polls.Hint(job.UID)
	}
	return r.reloadAfterUpdate(ctx, rc, old)
}

// reloadAfterUpdate loads again whatever the status update has made outdated.
func (r *Reconciler) reloadAfterUpdate(
	ctx context.Context, rc *reconciliation, old *v1alpha1.Delegation,
) error {
	switch d := rc.delegation; {
	case d.Status.Delivery.Retry != old.Status.Delivery.Retry:
		rc.message = nil // a retry reads its inputs again
		return r.refreshState(ctx, rc)
	case record.IsDone(old) || old.Status.TaskID != d.Status.TaskID:
		// A task was found: the first one, or a duplicate.
		return r.loadRelations(ctx, rc)
	case record.IsFinished(d) && hasTimeToLive(d): // it may have dependents
		return r.loadRelations(ctx, rc)
	}
	return nil
}

// updateJob writes a reply's claim, or the agent's response to the reply, into the status of its job.
func (r *Reconciler) updateJob(ctx context.Context, rc *reconciliation, step outbox.UpdateJob) error {
	job, err := r.applyUpdate(ctx, rc, step.Job, step.Update)
	if job != nil {
		rc.related.Job, rc.related.Replier = record.Summarize(job), record.Summarize(rc.delegation)
	}
	return err
}

// applyUpdate writes an outbox.Update to a Delegation. It stores the results, writes the metadata and the status, and
// then emits Events and metrics. It returns the updated Delegation. If the results can't be stored, it returns nil and
// no error, and sets StoreError in the response. outbox.Next then decides what to write instead.
func (r *Reconciler) applyUpdate(
	ctx context.Context, rc *reconciliation, old *v1alpha1.Delegation, u outbox.Update,
) (_ *v1alpha1.Delegation, err error) {
	r.releaseSlot(rc) // a write needs no slot at the agent
	d := old.DeepCopy()
	d.Status = u.Status
	var stored []string
	if u.Returned != nil {
		switch stored, err = r.storeResults(ctx, rc, d, u.Returned); {
		case apierrors.IsConflict(err), err != nil && u.Returned.StoreError != "":
			return nil, err
		case err != nil:
			u.Returned.StoreError = textutil.CleanLine(err.Error())
			return nil, nil
		}
	}
	var unused []client.Object
	if u.Returned != nil || d.Status.Delivery.Retry != old.Status.Delivery.Retry {
		unused = r.resultStore().ListUnused(ctx, d, &old.Status, stored)
	}
	if err := r.Agents.AwaitWrite(ctx, rc.name, choosePriority(rc.delegation, "")); err != nil {
		return nil, err
	}
	if err = r.writeMetadata(ctx, d, u); err == nil {
		err = r.writeStatus(ctx, d, u.Returned != nil)
	}
	if r.Agents.EndWrite(rc.name); err != nil {
		return nil, err
	}
	r.resultStore().Prune(ctx, unused)
	r.reportStatusChange(ctx, rc, old, d, u.Event)
	configurePush(ctx, rc, old, d)
	return d, nil
}

// writeMetadata writes the finalizer and the journal of an update, if it has any. It leaves d's status as it is.
func (r *Reconciler) writeMetadata(ctx context.Context, d *v1alpha1.Delegation, u outbox.Update) error {
	if !u.AddsFinalizer && u.Journal == nil {
		return nil
	}
	read := d.DeepCopy()
	if u.AddsFinalizer {
		controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
	}
	if u.Journal != nil {
		if err := record.WriteJournal(d, *u.Journal); err != nil {
			return err
		}
	}
	err := optimistic.Patch(ctx, r.Client, d, read)
	d.Status = read.Status // the response has the stored status
	return err
}

// configurePush asks for push notifications of a task that was found by a lookup, and cancels those of a task that
// has ended.
func configurePush(ctx context.Context, rc *reconciliation, old, d *v1alpha1.Delegation) {
	was, is := &old.Status, &d.Status
	switch {
	case was.Phase.Finished(), was.State.Terminal():
	case is.Phase.Finished(), is.State.Terminal():
		rc.agent.DeletePushConfig(ctx, d)
	case was.TaskID == "" && is.RecoveredBy == v1alpha1.RecoveredByLookup:
		rc.agent.CreatePushConfig(ctx, d)
	}
}

// writeStatus updates the status. If the API server refuses a status with new results as invalid or too large, it
// writes the status without the results, because the ids, the phase and the reason matter most.
func (r *Reconciler) writeStatus(ctx context.Context, d *v1alpha1.Delegation, hasNewResults bool) error {
	d.Status.StoredBytes = d.Status.CountStoredBytes()
	outbox.NoteMissingResults(d)
	err := r.Client.Status().Update(ctx, d)
	if !hasNewResults || (!apierrors.IsInvalid(err) && !apierrors.IsRequestEntityTooLargeError(err)) {
		return err
	}
	loggerFor(ctx, d).Error(err, "the API server refuses the status; it is written without results")
	why := "the API server refused the status: " + textutil.Truncate(err.Error(), maxLogged)
	d.Status.Results = v1alpha1.Results{OmittedArtifacts: &v1alpha1.OmittedArtifacts{Message: why}}
	d.Status.TaskMetadata, d.Status.Result, d.Status.StoredBytes = nil, v1alpha1.Result{}, 0
	for i := range d.Status.Questions {
		d.Status.Questions[i].Results = d.Status.Results
	}
	outbox.NoteMissingResults(d)
	return r.Client.Status().Update(ctx, d)
}

// storeResults stores what the agent returned and describes it in d.Status. It returns the ConfigMaps in use.
func (r *Reconciler) storeResults(
	ctx context.Context, rc *reconciliation, d *v1alpha1.Delegation, from *outbox.CallResult,
) ([]string, error) {
	returned := results.Returned{
		Result: &from.Result, IsContentLost: from.IsContentLost, IsConfidential: rc.isConfidential(),
	}
	return r.resultStore().Save(ctx, d, returned)
}

// isConfidential reports whether the results have to go to the bucket. The response to a reply has those of its job.
func (rc *reconciliation) isConfidential() bool {
	job := rc.related.Job
	return rc.delegation.Spec.Output.Store == v1alpha1.OutputBucket || (job != nil && job.Store == v1alpha1.OutputBucket)
}

func (r *Reconciler) resultStore() *results.Store {
	return &results.Store{Client: r.Client, APIReader: r.APIReader, Breaker: &r.storeBreaker, Bucket: r.Bucket}
}

// removeFinalizer performs a Release step, after which the API server deletes the Delegation.
func (r *Reconciler) removeFinalizer(ctx context.Context, rc *reconciliation, step outbox.RemoveFinalizer) error {
	d := rc.delegation.DeepCopy()
	if !controllerutil.RemoveFinalizer(d, v1alpha1.DeliveryFinalizer) {
		return nil
	}
	if err := optimistic.Patch(ctx, r.Client, d, rc.delegation); err != nil {
		return err
	}
	if needsPolls(d) {
		rc.agent.DeletePushConfig(ctx, d)
	}
	r.emitEvent(d, step.Event)
	loggerFor(ctx, d).Info("deleted", "attempt", d.Status.Attempts, "isOrphaned", step.Event != nil)
	return nil
}
