// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

// This file runs a schedule's failed run again with the schedule's current template. A message is immutable, so that
// takes a new Delegation. The failed run is canceled first, so that nobody can retry it too.

func (r *retryCommand) runWithCurrentTemplate(ctx context.Context, names []string) error {
	if len(names) != 1 {
		return errors.New("--current-template needs the name of one failed run")
	}

	failed, err := r.getDelegation(ctx, names[0])
	if err != nil {
		return r.explainNotFound(ctx, names[0], err)
	}
	rerun, err := r.buildRerun(ctx, failed)
	if err != nil {
		return fmt.Errorf("--current-template: %w", err)
	}

	existing, err := compose.Find(ctx, r.client, rerun.Namespace, rerun.Name)
	if err != nil {
		return err
	}
	if existing != nil {
		return r.followRerun(ctx, failed, existing, rerun)
	}

	if err := r.checkRerun(failed); err != nil {
		return err
	}
	r.warnOfRepeatedWork([]*v1alpha1.Delegation{failed})
	r.note("This cancels %s, so that it can't be retried too.", failed.Name)

	if err := r.replaceRun(ctx, failed, rerun); err != nil {
		return err
	}
	return r.finishRerun(ctx, rerun, "created")
}

func (r *retryCommand) buildRerun(ctx context.Context, failed *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	name := schedule.OwnerName(failed)
	if name == "" || failed.Spec.Continues != nil {
		return nil, fmt.Errorf("%s isn't a run of a schedule", failed.Name)
	}

	source, err := r.getRunnableSchedule(ctx, name)
	if err != nil {
		return nil, err
	}
	rerun, err := schedule.NewRerun(source, failed)
	if err != nil {
		return nil, err
	}

	r.warnOfOverlap(source, rerun.Name)
	return rerun, nil
}

// checkRerun applies the guards of a retry. It accepts a failed run that is already canceled, because an earlier
// command may have been interrupted. The status of such a run no longer shows whether its retry needed force.
func (r *retryCommand) checkRerun(failed *v1alpha1.Delegation) error {
	hasFailed := record.IsFinished(failed) && failed.Status.Phase.Retryable()
	if !hasFailed || failed.DeletionTimestamp != nil || record.Read(failed).HasPendingDone() {
		return fmt.Errorf("%s isn't a failed run; see %s", failed.Name, r.prompt.Command("describe", failed))
	}

	work := record.WorkOf(failed)
	needsForce := work == record.WorkDone || (failed.Spec.Cancel && work != record.WorkNone)
	if needsForce && !r.force {
		return fmt.Errorf("%s %w (%s). Check it with %s, and add --force if the work is still needed",
			failed.Name, compose.ErrNeedsForce, failed.Status.Reason(), r.prompt.Command("describe", failed))
	}
	return nil
}

// replaceRun cancels the failed run, unless it has changed since it was checked, and then creates its rerun.
func (r *retryCommand) replaceRun(ctx context.Context, failed, rerun *v1alpha1.Delegation) error {
	if r.dryRun == "client" {
		return nil
	}

	// A cancellation is final, so the rerun has to be acceptable first.
	if err := compose.Create(ctx, client.NewDryRunClient(r.client), rerun.DeepCopy()); err != nil {
		return err
	}
	author, err := r.currentAuthor(ctx)
	if err != nil {
		return err
	}

	patch := client.MergeFromWithOptions(failed.DeepCopy(), client.MergeFromWithOptimisticLock{})
	compose.Cancel(failed, author)
	err = r.writer.Patch(ctx, failed, patch)
	if apierrors.IsConflict(err) {
		return fmt.Errorf("%s has changed meanwhile, so nothing was started; run the command again", failed.Name)
	}
	if err != nil {
		return err
	}

	return compose.Create(ctx, r.writer, rerun)
}

// followRerun makes the command repeatable.
func (r *retryCommand) followRerun(ctx context.Context, failed, existing, wanted *v1alpha1.Delegation) error {
	if existing.Spec.MessageID != wanted.Spec.MessageID {
		return fmt.Errorf("another job has the name %s; delete that first", existing.Name)
	}

	r.note("%s was already run again as %s. If that has failed too, name it instead.", failed.Name, existing.Name)
	return r.finishRerun(ctx, existing, "unchanged")
}

func (r *retryCommand) finishRerun(ctx context.Context, rerun *v1alpha1.Delegation, operation string) error {
	if err := r.printWritten(rerun, operation); err != nil || !r.wait || r.isDryRun() {
		return err
	}
	return r.awaitResult(ctx, rerun)
}

// warnOfChangedTemplates warns of the runs whose retry would send another message than their schedule does now.
func (r *retryCommand) warnOfChangedTemplates(ctx context.Context, list []*v1alpha1.Delegation) {
	schedules := map[string]*v1alpha1.DelegationSchedule{}

	for _, run := range filter(list, record.CanRetry) {
		key := client.ObjectKey{Namespace: run.Namespace, Name: schedule.OwnerName(run)}
		if key.Name == "" {
			continue
		}

		source, isKnown := schedules[key.String()]
		if !isKnown {
			source = &v1alpha1.DelegationSchedule{}
			if err := r.client.Get(ctx, key, source); err != nil {
				source = nil // the user may not be allowed to read it
			}
			schedules[key.String()] = source
		}

		if source != nil && hasOtherTemplate(source, run) {
			r.note("warning: the template of schedule %s has changed, but a retry of %s sends its original message. "+
				"To use the current one: %s --current-template", key.Name, run.Name, r.prompt.Command("retry", run))
		}
	}
}

func hasOtherTemplate(source *v1alpha1.DelegationSchedule, run *v1alpha1.Delegation) bool {
	rerun, err := schedule.NewRerun(source, run)
	if err != nil {
		return false
	}

	content := func(d *v1alpha1.Delegation) []any {
		return []any{d.AgentKey(), d.Spec.Message, d.Spec.RequestMetadata, d.Spec.Expect}
	}
	return !isSameJSON(content(run), content(rerun))
}
