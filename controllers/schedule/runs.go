// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/controllers/internal/recorder"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// runsPerPage is the page size for listing runs from the API server.
const runsPerPage = 50

// adoptAndListRuns returns the input for schedule.Decide. It lists the cached runs and adopts the orphaned ones.
func (r *Reconciler) adoptAndListRuns(ctx context.Context, sched *v1alpha1.DelegationSchedule) (schedule.Input, error) {
	input := schedule.Input{Now: r.Clock.Now(), Schedule: sched, Needed: map[types.UID]bool{}}

	if err := r.waitForLatestRun(ctx, sched); err != nil {
		return input, err
	}
	candidates, err := cache.ListDelegations(ctx, r.Client, sched.Namespace, cache.BySchedule, sched.Name)
	if err != nil {
		return input, err
	}

	for i := range candidates {
		run := candidates[i].DeepCopy()
		if schedule.CanAdopt(sched, run, input.Now) {
			if err := r.adoptRun(ctx, sched, run); err != nil {
				return input, err
			}
		}
		if !schedule.IsRunOf(sched, run) {
			continue
		}

		needed, err := cache.HasDependents(ctx, r.Client, run)
		if err != nil {
			return input, err
		}
		input.Runs = append(input.Runs, record.Summarize(run))
		input.Needed[run.UID] = needed
	}

	return input, nil
}

// waitForLatestRun waits until the cache has the run that this process created last. If the run is already cached, it
// doesn't wait for this process's other writes.
func (r *Reconciler) waitForLatestRun(ctx context.Context, sched *v1alpha1.DelegationSchedule) error {
	last := sched.Status.LastScheduleTime
	if last == nil {
		return nil
	}

	name := client.ObjectKey{Namespace: sched.Namespace, Name: schedule.RunName(sched, last.Time)}
	err := r.Client.Get(ctx, name, &v1alpha1.Delegation{}, client.DisableReadYourWritesConsistency)
	if apierrors.IsNotFound(err) {
		err = r.Client.Get(ctx, name, &v1alpha1.Delegation{})
	}
	return client.IgnoreNotFound(err)
}

// adoptRun makes the schedule the owner of a run that was restored from a backup without its owner reference.
func (r *Reconciler) adoptRun(ctx context.Context, sched *v1alpha1.DelegationSchedule, run *v1alpha1.Delegation) error {
	// Bypass the cache: if the schedule has been deleted, the garbage collector would delete the adopted run.
	current := &v1alpha1.DelegationSchedule{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(sched), current); err != nil {
		return err
	}
	if current.UID != sched.UID || current.DeletionTimestamp != nil {
		return nil
	}

	original := run.DeepCopy()
	if err := controllerutil.SetControllerReference(sched, run, r.Client.Scheme()); err != nil {
		return err
	}
	return client.IgnoreNotFound(optimistic.Patch(ctx, r.Client, run, original))
}

func (r *Reconciler) cancelRun(ctx context.Context, run *v1alpha1.Delegation) error {
	canceled := run.DeepCopy()
	canceled.Spec.Cancel = true
	return optimistic.Patch(ctx, r.Client, canceled, run)
}

// markStoppingRun annotates the run that has stopped its schedule. A failure must not keep that out of the status.
func (r *Reconciler) markStoppingRun(ctx context.Context, namespace, name string, now time.Time) {
	run := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	patch := client.MergeFrom(run.DeepCopy())
	run.Annotations = map[string]string{v1alpha1.StoppedScheduleAnnotation: now.UTC().Format(time.RFC3339)}

	if err := r.Client.Patch(ctx, run, patch); client.IgnoreNotFound(err) != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't mark the run that has stopped the schedule", "run", name)
	}
}

// createRun creates a run and adds the outcome to the input for the next plan.
func (r *Reconciler) createRun(ctx context.Context, input *schedule.Input, run *v1alpha1.Delegation) error {
	if schedule.IsSerial(input.Schedule) {
		uncached, err := r.listUncachedRuns(ctx, input.Schedule, input.Runs)
		if err != nil {
			return err
		}
		if len(uncached) > 0 {
			// The new run might overlap with these, so plan again.
			input.Runs = append(input.Runs, uncached...)
			return nil
		}
	}

	input.Submitted = true
	if err := r.Client.Create(ctx, run); err != nil {
		return r.handleCreateError(ctx, input, run, err)
	}

	recorder.Emit(r.Recorder, input.Schedule, run, eventAction, record.Event{
		Reason:  schedule.EventRunCreated,
		Message: "created Delegation " + run.Name,
	})
	input.Runs = append(input.Runs, record.Summarize(run))
	return nil
}

// handleCreateError adds a failed creation to the input, so that the next plan reports it in the status.
func (r *Reconciler) handleCreateError(
	ctx context.Context, input *schedule.Input, run *v1alpha1.Delegation, err error,
) error {
	switch {
	case apierrors.IsAlreadyExists(err):
		return r.addExistingRun(ctx, input, run)
	case apierrors.IsConflict(err):
		return err
	default:
		input.Refused = newRefusal(err)
		return nil
	}
}

// dryRun returns why the API server would refuse a run, or nil if it would accept it.
func (r *Reconciler) dryRun(ctx context.Context, run *v1alpha1.Delegation) *schedule.Refusal {
	// The cache never shows a dry run, so no later read may wait for it.
	err := r.Client.Create(ctx, run, client.DryRunAll, client.DisableReadYourWritesConsistency)
	if client.IgnoreAlreadyExists(err) == nil {
		return nil
	}
	return newRefusal(err)
}

func newRefusal(err error) *schedule.Refusal {
	return &schedule.Refusal{Message: textutil.CleanLine(err.Error()), Invalid: apierrors.IsInvalid(err)}
}

// addExistingRun adds the Delegation that already has the run's name to the input.
func (r *Reconciler) addExistingRun(ctx context.Context, input *schedule.Input, run *v1alpha1.Delegation) error {
	existing := &v1alpha1.Delegation{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(run), existing); err != nil {
		// If it was deleted in the meantime, the next plan tries again.
		return client.IgnoreNotFound(err)
	}

	if schedule.IsRunOf(input.Schedule, existing) {
		input.Runs = append(input.Runs, record.Summarize(existing))
	}
	input.Taken = existing
	return nil
}

// listUncachedRuns returns the runs that another replica has created and that aren't in the cache yet. It lists only
// metadata, in pages, because a tenant can put the schedule label on many large Delegations.
func (r *Reconciler) listUncachedRuns(
	ctx context.Context, sched *v1alpha1.DelegationSchedule, cached []*record.Summary,
) ([]*record.Summary, error) {
	var uncached []*record.Summary
	var continueToken string
	for {
		page := &metav1.PartialObjectMetadataList{}
		page.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationList"))
		err := r.APIReader.List(ctx, page,
			client.InNamespace(sched.Namespace),
			client.MatchingLabels{v1alpha1.ScheduleLabel: sched.Name},
			client.Limit(runsPerPage),
			client.Continue(continueToken),
		)
		if err != nil {
			return nil, err
		}

		for _, item := range page.Items {
			known := slices.ContainsFunc(cached, func(run *record.Summary) bool { return run.UID == item.UID })
			if known || !metav1.IsControlledBy(&item, sched) {
				continue
			}

			run, err := cache.GetSummary(ctx, r.APIReader, sched.Namespace, item.Name)
			if err != nil {
				return nil, err
			}
			if run != nil {
				uncached = append(uncached, run)
			}
		}

		continueToken = page.Continue
		if continueToken == "" {
			return uncached, nil
		}
	}
}
