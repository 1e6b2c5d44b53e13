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
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file performs the steps that write a Delegation.

// updateDelegation performs an Update step.
func (r *Reconciler) updateDelegation(ctx context.Context, rc *reconciliation, update outbox.Update) error {
	rc.releaseSlot() // other Delegations can call the agent during the write

	if err := r.auditUpdate(ctx, rc, update); err != nil {
		return err
	}

	old := rc.delegation
	if update.DeletesExpired {
		if err := r.resultStore().DeleteExpired(ctx, old); err != nil {
			return err
		}
	}

	d, err := r.applyUpdate(ctx, rc, old, update)
	if err != nil {
		return err
	}
	rc.delegation = d

	if old.Status.TaskID == "" && d.Status.TaskID != "" {
		r.observeUsage(d) // a task that a lookup has found counts against maxActiveTasks too
	}

	response := rc.state.UnwrittenResponse()
	rc.state.NoteUpdate(&old.Status, update, r.Clock.Now())
	if update.WritesOutcome {
		rc.state.sending.Store(false)
		rc.dropNeedlessGap(ctx, response)
	}
	if caller.MayHaveChangedTask(update) {
		r.pollJobOfReply(rc)
	}

	return r.reloadAfterUpdate(ctx, rc, old)
}

// updateJob performs an UpdateJob step, in which a reply writes its claim or its response to the status of its job.
func (r *Reconciler) updateJob(ctx context.Context, rc *reconciliation, step outbox.UpdateJob) error {
	if !step.ForSend {
		rc.releaseSlot()
	}

	job, err := r.applyUpdate(ctx, rc, step.Job, step.Update)
	if err != nil {
		return err
	}

	rc.related.Job = record.Summarize(job)
	rc.related.ClaimingReply = record.Summarize(rc.delegation)

	return nil
}

// applyUpdate stores the results, writes the metadata and the status, and then emits Events and metrics. It returns the
// updated Delegation, or a *storeError if the results can't be stored.
func (r *Reconciler) applyUpdate(
	ctx context.Context, rc *reconciliation, old *v1alpha1.Delegation, update outbox.Update,
) (*v1alpha1.Delegation, error) {
	d := old.DeepCopy()
	d.Status = update.Status

	stored, err := r.storeResults(ctx, rc, d, update.ResultToStore)
	if err != nil {
		return nil, err
	}

	var unused []client.Object
	if update.ResultToStore != nil || caller.HasBegunRetry(old, d) {
		unused = r.resultStore().ListUnused(ctx, d, &old.Status, stored)
	}

	write := func() error { return r.writeUpdate(ctx, d, update) }
	if err := rc.withWritePermit(ctx, write); err != nil {
		return nil, err
	}

	r.resultStore().Prune(ctx, unused)
	r.reportStatusChange(ctx, rc, old, d, update.Event)
	rc.syncPushConfig(ctx, old, d)

	return d, nil
}

func (r *Reconciler) writeUpdate(ctx context.Context, d *v1alpha1.Delegation, update outbox.Update) error {
	if err := r.writeMetadata(ctx, d, update); err != nil {
		return err
	}

	err := r.writeStatus(ctx, d, update)
	refused := apierrors.IsInvalid(err) || apierrors.IsRequestEntityTooLargeError(err)
	if refused && update.ResultToStore != nil {
		return r.writeStatusWithoutResults(ctx, d, update, err)
	}

	return err
}

// writeMetadata writes the finalizer and the journal of an update, if it has either. It preserves d.Status.
func (r *Reconciler) writeMetadata(ctx context.Context, d *v1alpha1.Delegation, update outbox.Update) error {
	if !caller.ChangesMetadata(update) {
		return nil
	}

	original := d.DeepCopy()
	if err := caller.ApplyMetadata(d, update); err != nil {
		return err
	}

	if err := optimistic.Patch(ctx, r.Client, d, original); err != nil {
		return err
	}
	d.Status = original.Status // the patch has replaced it with the stored status

	return nil
}

func (r *Reconciler) writeStatus(ctx context.Context, d *v1alpha1.Delegation, update outbox.Update) error {
	d.Status.StoredBytes = d.Status.ComputeStoredBytes()
	outbox.ReportStoredResults(d, update)

	return r.Client.Status().Update(ctx, d)
}

// writeStatusWithoutResults salvages a status that the API server has refused. Its ids, phase and reason matter most.
func (r *Reconciler) writeStatusWithoutResults(
	ctx context.Context, d *v1alpha1.Delegation, update outbox.Update, refusal error,
) error {
	loggerFor(ctx, d).Error(refusal, "the API server rejected the status; writing it without results")

	cause := "the API server refused the status: " + textutil.Truncate(refusal.Error(), maxLoggedBytes)
	omitted := v1alpha1.Results{OmittedArtifacts: &v1alpha1.OmittedArtifacts{Message: cause}}

	d.Status.Result = v1alpha1.Result{}
	d.Status.TaskMetadata = nil
	d.Status.Results = omitted
	for i := range d.Status.Questions {
		d.Status.Questions[i].Results = omitted
	}

	return r.writeStatus(ctx, d, update)
}

// storeError is the first failure, within a reconcile, to store the results of a response.
type storeError struct {
	response *outbox.CallResult
	cause    error
}

func (e *storeError) Error() string { return textutil.CleanLine(e.cause.Error()) }

// passToDecision adds the failure to the cached response, so that the next decision plans a status without the results.
func (e *storeError) passToDecision() {
	e.response.StoreError = e.Error()
}

// storeResults stores the results of a response, if there is one, and lists them in d.Status. It returns the names of
// the ConfigMaps in use.
func (r *Reconciler) storeResults(
	ctx context.Context, rc *reconciliation, d *v1alpha1.Delegation, response *outbox.CallResult,
) ([]string, error) {
	if response == nil {
		return nil, nil
	}

	returned := results.Returned{
		Result:       &response.Result,
		ContentLost:  response.ContentLost,
		Confidential: rc.isConfidential(),
	}
	if response.Evidence.IsFor(d) {
		returned.Tools = response.Evidence.ToolResults
	}

	stored, err := r.resultStore().Save(ctx, d, returned)
	if err == nil {
		return stored, nil
	}

	failedBefore := response.StoreError != ""
	if failedBefore || apierrors.IsConflict(err) {
		return nil, err
	}

	return nil, &storeError{response: response, cause: err}
}

// isConfidential reports whether the results must go to the bucket. The response to a reply has its job's results.
func (rc *reconciliation) isConfidential() bool {
	if job := rc.related.Job; job != nil && job.Store == v1alpha1.OutputBucket {
		return true
	}

	return rc.delegation.Spec.Output.Store == v1alpha1.OutputBucket
}

func (r *Reconciler) resultStore() *results.Store {
	return &results.Store{Client: r.Client, APIReader: r.APIReader, Breaker: &r.storeBreaker, Bucket: r.Bucket}
}

// pollJobOfReply triggers a poll of a reply's job. The job may have postponed recording changes of its task during the
// reply's attempt, or the reply may have found that the task asks another question.
func (r *Reconciler) pollJobOfReply(rc *reconciliation) {
	job := rc.related.Job
	if job != nil && job.TaskID != "" && !job.HasTaskEnded() {
		r.Agents.Polls.Hint(job.UID)
	}
}

// reloadAfterUpdate reloads whatever a status update has made outdated.
func (r *Reconciler) reloadAfterUpdate(ctx context.Context, rc *reconciliation, old *v1alpha1.Delegation) error {
	d := rc.delegation
	if caller.HasBegunRetry(old, d) {
		rc.message = nil
		return r.load(ctx, rc)
	}

	mayExpire := record.IsFinished(d) && hasTTL(d)
	if caller.HasFoundTask(old, d) || mayExpire {
		return r.loadRelations(ctx, rc)
	}

	return nil
}

// syncPushConfig asks for push notifications about a task that has just been bound, and stops them when it ends.
func (rc *reconciliation) syncPushConfig(ctx context.Context, old, d *v1alpha1.Delegation) {
	if d.Status.TaskID == "" || !rc.agent.OffersPush(d) || hasEnded(old) {
		return
	}

	wasBound := old.Status.TaskID != ""
	switch {
	case !wasBound && !hasEnded(d):
		rc.withSpareSlot(ctx, func(ctx context.Context) { rc.agent.CreatePushConfig(ctx, d, rc.rateLimit()) })
	case wasBound && hasEnded(d):
		rc.withSpareSlot(ctx, func(ctx context.Context) { rc.agent.DeletePushConfig(ctx, d, rc.rateLimit()) })
	}
}

func hasEnded(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() || d.Status.State.Terminal()
}

// beginRetry performs a BeginRetry step. The patch conflicts if the Delegation has changed since the decision.
func (r *Reconciler) beginRetry(ctx context.Context, rc *reconciliation, step outbox.BeginRetry) error {
	r.auditRetryRequest(rc, step.Journal.Retry)

	d := rc.delegation.DeepCopy()
	if err := caller.ApplyRetry(d, step); err != nil {
		return err
	}
	if err := optimistic.Patch(ctx, r.Client, d, rc.delegation); err != nil {
		return err
	}

	rc.delegation = d
	rc.state.Observe(d, r.Clock.Now())

	return nil
}

// recordEarlierAttempt performs a ResumeFromReceipt or a PresumeAttempt step. The patch conflicts if the job has
// changed since the decision.
func (r *Reconciler) recordEarlierAttempt(ctx context.Context, rc *reconciliation, journal record.Journal) error {
	rc.releaseSlot()

	d := rc.delegation.DeepCopy()
	if err := caller.ApplyEarlierAttempt(d, journal); err != nil {
		return err
	}

	patch := func() error { return optimistic.Patch(ctx, r.Client, d, rc.delegation) }
	if err := rc.withWritePermit(ctx, patch); err != nil {
		return err
	}

	rc.state.Calls = nil
	return r.load(ctx, rc)
}

// recordOutcome performs a RecordOutcome step. The patch conflicts if the job has changed since the decision.
func (r *Reconciler) recordOutcome(ctx context.Context, rc *reconciliation, step outbox.RecordOutcome) error {
	rc.releaseSlot()

	d := rc.delegation.DeepCopy()
	if err := record.SetJournal(d, step.Journal); err != nil {
		return err
	}

	patch := func() error { return optimistic.Patch(ctx, r.Client, d, rc.delegation) }
	if err := rc.withWritePermit(ctx, patch); err != nil {
		return err
	}

	rc.delegation = d
	return nil
}

// removeFinalizer performs a RemoveFinalizer step, after which the API server deletes the Delegation.
func (r *Reconciler) removeFinalizer(ctx context.Context, rc *reconciliation, step outbox.RemoveFinalizer) error {
	if !controllerutil.ContainsFinalizer(rc.delegation, v1alpha1.DeliveryFinalizer) {
		return nil
	}

	if step.Receipt != nil {
		if err := r.leaveReceipt(ctx, rc, step.Receipt); err != nil {
			return err
		}
	}
	if err := r.deleteReplies(ctx, rc.delegation); err != nil {
		return err
	}

	d := rc.delegation.DeepCopy()
	controllerutil.RemoveFinalizer(d, v1alpha1.DeliveryFinalizer)
	if err := optimistic.Patch(ctx, r.Client, d, rc.delegation); err != nil {
		return err
	}

	if caller.NeedsPolls(d) && rc.agent.OffersPush(d) {
		rc.withSpareSlot(ctx, func(ctx context.Context) { rc.agent.DeletePushConfig(ctx, d, rc.rateLimit()) })
	}

	r.emitEvent(d, step.Event)
	loggerFor(ctx, d).Info("deleted", "attempt", d.Status.Attempts, "isOrphaned", step.Event != nil)

	return nil
}
