// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/controllers/internal/recorder"
	"github.com/delegation-dev/delegation-operator/controllers/internal/undecodable"
	"github.com/delegation-dev/delegation-operator/controllers/internal/watches"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// runsPerPage is how many runs one request lists from the API server.
const runsPerPage = 50

// scheduleAction is the action of Events.
const scheduleAction = "Schedule"

// Reconciler creates, cancels and deletes the runs of DelegationSchedules. A run is a Delegation that a
// schedule has created. internal/schedule decides what to do.
type Reconciler struct {
	Client client.Client
	// APIReader reads from the API server.
	APIReader client.Reader
	Recorder  events.EventRecorder
	Clock     clock.PassiveClock
}

// SetupWithManager registers the controller and its watches. It needs the index cache.BySchedule, which Reconciler
// registers.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).Named("delegationschedule").
		For(&v1alpha1.DelegationSchedule{}, builder.WithPredicates(predicate.Funcs{UpdateFunc: hasChangedBeyondConditions})).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(mapRun),
			builder.WithPredicates(watches.IgnoreInitialList, watches.IgnoreNotifier)).
		WithOptions(workers.FairOptions(workerCount, nil)).
		Complete(r)
}

// mapRun returns the schedule that a Delegation is a run of, if any.
func mapRun(_ context.Context, o client.Object) []reconcile.Request {
	name := schedule.FindScheduleName(o.(*v1alpha1.Delegation))
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: types.NamespacedName{Namespace: o.GetNamespace(), Name: name}}}
}

// hasChangedBeyondConditions filters out updates of conditions. Otherwise reporting a failed creation would start the
// next attempt without a backoff.
func hasChangedBeyondConditions(e event.UpdateEvent) bool {
	was := e.ObjectOld.DeepCopyObject().(*v1alpha1.DelegationSchedule)
	is := e.ObjectNew.DeepCopyObject().(*v1alpha1.DelegationSchedule)
	if was.ResourceVersion == is.ResourceVersion {
		return true // equal versions are a resync
	}
	for _, s := range []*v1alpha1.DelegationSchedule{was, is} {
		s.ResourceVersion, s.ManagedFields, s.Status.Conditions = "", nil, nil
	}
	return !equality.Semantic.DeepEqual(was, is)
}

// Reconcile plans and acts until the schedule has to wait. After it creates a run, the next plan records that run.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	s := &v1alpha1.DelegationSchedule{}
	if err := r.Client.Get(ctx, req.NamespacedName, s); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if cache.DroppedBytes(s) > 0 { // the cache lacks a part of the template
		s = &v1alpha1.DelegationSchedule{}
		if err := r.APIReader.Get(ctx, req.NamespacedName, s); err != nil {
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
	}
	if err := undecodable.Reject(ctx, r.Client, s, r.Clock.Now()); err != nil {
		return optimistic.RequeueIfStale(err)
	}
	in, err := r.adoptAndListRuns(ctx, s)
	for step := 0; err == nil && step < maxSteps; step++ {
		plan := schedule.Decide(in)
		if err = r.applyPlan(ctx, &in, plan); err != nil || plan.Create != nil {
			continue
		}
		switch {
		case in.Refused != nil && !in.Refused.Final:
			return ctrl.Result{}, fmt.Errorf("creating a run: %s", in.Refused.Message) // for the backoff
		case plan.Until.IsZero():
			return ctrl.Result{}, nil
		default:
			return ctrl.Result{RequeueAfter: max(plan.Until.Sub(r.Clock.Now()), time.Millisecond)}, nil
		}
	}
	switch {
	case err == nil:
		return ctrl.Result{}, fmt.Errorf("the schedule still has actions after %d plans", maxSteps)
	case apierrors.IsConflict(err): // somebody else has written the object: decide again
		return ctrl.Result{RequeueAfter: optimistic.ConflictDelay}, nil
	}
	return ctrl.Result{}, client.IgnoreNotFound(err)
}

// adoptAndListRuns returns the input of schedule.Decide. It lists the runs from the cache, and adopts those that have
// no owner. It waits until the cache shows the latest run, but not for this process's other writes.
func (r *Reconciler) adoptAndListRuns(
	ctx context.Context, s *v1alpha1.DelegationSchedule,
) (schedule.Input, error) {
	in := schedule.Input{Now: r.Clock.Now(), Schedule: s, Needed: map[types.UID]bool{}}
	if last := s.Status.LastScheduleTime; last != nil {
		latest := client.ObjectKey{Namespace: s.Namespace, Name: schedule.RunName(s, last.Time)}
		err := r.Client.Get(ctx, latest, &v1alpha1.Delegation{}, client.DisableReadYourWritesConsistency)
		if apierrors.IsNotFound(err) {
			err = r.Client.Get(ctx, latest, &v1alpha1.Delegation{})
		}
		if client.IgnoreNotFound(err) != nil {
			return in, err
		}
	}
	listed, err := cache.ListDelegations(ctx, r.Client, s.Namespace, cache.BySchedule, s.Name)
	for i := 0; err == nil && i < len(listed); i++ {
		run := listed[i].DeepCopy()
		if schedule.CanAdopt(s, run, in.Now) {
			err = r.adoptRun(ctx, s, run)
		}
		if err == nil && schedule.IsRunOf(s, run) {
			in.Runs = append(in.Runs, record.Summarize(run))
			in.Needed[run.UID], err = cache.HasDependents(ctx, r.Client, run)
		}
	}
	return in, err
}

// adoptRun makes the schedule the owner of a run that has lost its owner in a restore from a backup. It first reads the
// schedule from the API server: if the cached schedule has been deleted, the garbage collector would delete the run.
func (r *Reconciler) adoptRun(
	ctx context.Context, s *v1alpha1.DelegationSchedule, run *v1alpha1.Delegation,
) error {
	now := &v1alpha1.DelegationSchedule{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(s), now); err != nil {
		return err
	}
	if now.UID != s.UID || now.DeletionTimestamp != nil {
		return nil
	}
	read := run.DeepCopy()
	if err := controllerutil.SetControllerReference(s, run, r.Client.Scheme()); err != nil {
		return err
	}
	return client.IgnoreNotFound(optimistic.Patch(ctx, r.Client, run, read))
}

// applyPlan carries out a plan. Before any action it updates the status, even if that is unchanged, because the update
// conflicts if the plan was made from an outdated schedule.
func (r *Reconciler) applyPlan(ctx context.Context, in *schedule.Input, plan schedule.Plan) error {
	hasActions := plan.Create != nil || len(plan.Cancel)+len(plan.Delete) > 0
	if hasActions || !equality.Semantic.DeepEqual(in.Schedule.Status, plan.Status) {
		s := in.Schedule.DeepCopy()
		s.Status = plan.Status
		if err := r.Client.Status().Update(ctx, s); err != nil {
			return err
		}
		in.Schedule = s
	}
	for _, e := range plan.Events {
		recorder.Emit(r.Recorder, in.Schedule, nil, scheduleAction, e)
	}
	for _, run := range plan.Cancel {
		canceled := run.Record.DeepCopy()
		canceled.Spec.Cancel = true
		if err := optimistic.Patch(ctx, r.Client, canceled, run.Record.Delegation); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	for _, run := range plan.Delete {
		if err := optimistic.Delete(ctx, r.Client, run); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	if plan.Create == nil {
		return nil
	}
	return r.createRun(ctx, in, plan.Create)
}

// createRun creates a run and adds the outcome to the input of the next plan.
func (r *Reconciler) createRun(ctx context.Context, in *schedule.Input, run *v1alpha1.Delegation) error {
	if hasAdded, err := r.addUncachedRuns(ctx, in); hasAdded || err != nil {
		return err
	}
	err := r.Client.Create(ctx, run)
	switch {
	case err == nil:
		recorder.Emit(r.Recorder, in.Schedule, run, scheduleAction,
			record.Event{Reason: schedule.EventRunCreated, Message: "created Delegation " + run.Name})
		in.Runs = append(in.Runs, record.Summarize(run))
	case apierrors.IsAlreadyExists(err):
		return r.addExistingRun(ctx, in, run)
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		in.Refused = &schedule.Refusal{Message: "the namespace is being deleted", Final: true}
	case apierrors.IsConflict(err):
		return err
	default:
		in.Refused = &schedule.Refusal{Message: textutil.CleanLine(err.Error()), Final: apierrors.IsInvalid(err)}
	}
	return nil
}

// addUncachedRuns adds the runs to the input that another replica has created and that the cache doesn't show yet. It
// reports whether there were any.
func (r *Reconciler) addUncachedRuns(ctx context.Context, in *schedule.Input) (bool, error) {
	s := in.Schedule
	if !schedule.IsSerial(s) {
		return false, nil
	}
	cached := in.Runs
	for next := ""; ; { // in pages and without content, since a tenant can give the label to many large Delegations
		page := &metav1.PartialObjectMetadataList{}
		page.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationList"))
		if err := r.APIReader.List(ctx, page, client.InNamespace(s.Namespace), client.Limit(runsPerPage),
			client.MatchingLabels{v1alpha1.ScheduleLabel: s.Name}, client.Continue(next)); err != nil {
			return false, err
		}
		for _, listed := range page.Items {
			isCached := slices.ContainsFunc(cached, func(d *record.Summary) bool { return d.UID == listed.UID })
			if isCached || !metav1.IsControlledBy(&listed, s) {
				continue
			}
			switch run, err := cache.GetDelegation(ctx, r.APIReader, s.Namespace, listed.Name); {
			case err != nil:
				return false, err
			case run != nil:
				in.Runs = append(in.Runs, record.Summarize(run))
			}
		}
		if next = page.Continue; next == "" {
			return len(in.Runs) > len(cached), nil
		}
	}
}

// addExistingRun adds the Delegation that already has a run's name to the input.
func (r *Reconciler) addExistingRun(ctx context.Context, in *schedule.Input, run *v1alpha1.Delegation) error {
	other := &v1alpha1.Delegation{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(run), other); err != nil {
		return client.IgnoreNotFound(err) // deleted meanwhile: plan again
	}
	if schedule.IsRunOf(in.Schedule, other) {
		in.Runs = append(in.Runs, record.Summarize(other))
	}
	in.Taken = other
	return nil
}

const workerCount = 8
const maxSteps = 150
