// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/events"
	clocktesting "k8s.io/utils/clock/testing"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// fixture has an hourly schedule whose first run is due, its reconciler, and a clock that the test sets.
type fixture struct {
	*controllertest.Cluster
	reconciler *Reconciler
	clock      *clocktesting.FakePassiveClock
	schedule   *v1alpha1.DelegationSchedule
	// due is when the first run is due.
	due time.Time
}

// newFixture creates the schedule in a new namespace of the cluster. change, if set, edits its spec first.
func newFixture(t *testing.T, shared *controllertest.Cluster, change func(*v1alpha1.DelegationScheduleSpec)) *fixture {
	t.Helper()

	c := *shared
	c.T = t

	s := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "s"}}
	s.Spec.Schedule = "@hourly"
	s.Spec.Template.Spec = fixtures.Delegation("", "").Spec.JobSpec
	if change != nil {
		change(&s.Spec)
	}
	s.Spec.Template.Spec.AgentRef.Name = c.NewAgent(s.Namespace, "http://127.0.0.1:1", nil).Name
	c.Create(s)

	due := s.CreationTimestamp.Add(time.Hour).Truncate(time.Hour)
	fakeClock := clocktesting.NewFakePassiveClock(due.Add(time.Second))
	created := &sync.Map{}
	reconciler := &Reconciler{
		Client:    &datingClient{Client: c.Cached, clock: fakeClock, created: created},
		APIReader: &datingClient{Client: c.Admin, clock: fakeClock, created: created},
		Recorder:  events.NewFakeRecorder(100),
		Clock:     fakeClock,
		Agents:    c.Pool,
	}
	return &fixture{Cluster: &c, reconciler: reconciler, clock: fakeClock, schedule: s, due: due}
}

// reconcile runs a reconcile of the schedule as the API server has it, and reads it again.
func (f *fixture) reconcile() error {
	f.Helper()

	key := client.ObjectKeyFromObject(f.schedule)
	controllertest.Eventually(f.T, func() bool {
		cached := &v1alpha1.DelegationSchedule{}
		err := f.reconciler.Client.Get(f.Context(), key, cached)
		return err == nil && cached.ResourceVersion == f.schedule.ResourceVersion
	})

	_, err := f.reconciler.Reconcile(f.Context(), ctrl.Request{NamespacedName: key})
	f.Must(f.Admin.Get(f.Context(), key, f.schedule))
	return err
}

// reconcileUntil reconciles until the condition holds, because a list of runs may be older than the last write.
func (f *fixture) reconcileUntil(condition func() bool) {
	f.Helper()

	controllertest.Eventually(f.T, func() bool {
		_ = f.reconcile() // A refused run is an error, for the backoff.
		return condition()
	})
}

func (f *fixture) reconcileUntilRunAt(at time.Time) {
	f.Helper()
	f.reconcileUntil(func() bool { return f.lastRunIsAt(at) })
}

func (f *fixture) reconcileUntilReason(reason v1alpha1.Reason) {
	f.Helper()
	f.reconcileUntil(func() bool { return v1alpha1.ReadyReason(f.schedule.Status.Conditions) == reason })
}

func (f *fixture) lastRunIsAt(at time.Time) bool {
	last := f.schedule.Status.LastScheduleTime
	return last != nil && last.Time.Equal(at)
}

func (f *fixture) readyMessage() string {
	return meta.FindStatusCondition(f.schedule.Status.Conditions, v1alpha1.ConditionReady).Message
}

// runs returns all Delegations in the schedule's namespace.
func (f *fixture) runs() []v1alpha1.Delegation {
	f.Helper()

	list := &v1alpha1.DelegationList{}
	f.Must(f.Admin.List(f.Context(), list, client.InNamespace(f.schedule.Namespace)))
	return list.Items
}

// requireRuns returns the runs, and stops the test unless there are this many.
func (f *fixture) requireRuns(want int) []v1alpha1.Delegation {
	f.Helper()

	runs := f.runs()
	if len(runs) != want {
		f.Fatalf("there are %d runs, want %d", len(runs), want)
	}
	return runs
}

// setPhase writes the phase of a run.
func (f *fixture) setPhase(run *v1alpha1.Delegation, phase v1alpha1.Phase) {
	f.Helper()

	run.Status.Phase = phase
	if phase.Finished() {
		run.Status.CompletionTime = &metav1.Time{Time: f.clock.Now()}
	}
	f.UpdateStatus(run)
}

// restoreRun creates the run of a time as a restore does: with its label, and without an owner.
func (f *fixture) restoreRun(at time.Time) *v1alpha1.Delegation {
	f.Helper()

	d := fixtures.Delegation(f.schedule.Namespace, "")
	d.Name = schedule.RunName(f.schedule, at)
	d.Labels = map[string]string{v1alpha1.ScheduleLabel: f.schedule.Name}
	f.Create(d)

	controllertest.Eventually(f.T, func() bool {
		runs, err := cache.ListDelegations(f.Context(), f.Cached, d.Namespace, cache.BySchedule, f.schedule.Name)
		return err == nil && slices.ContainsFunc(runs, func(run v1alpha1.Delegation) bool { return run.UID == d.UID })
	})
	return d
}

// datingClient shows the creation of Delegations by the test's clock, which is hours or years ahead of the API server's.
// A run that is dated after its own creation would count as a manual one.
type datingClient struct {
	client.Client
	clock *clocktesting.FakePassiveClock
	// created has the time at which the reconciler first saw each UID.
	created *sync.Map
}

func (c *datingClient) setCreationTime(o runtime.Object) error {
	if d, ok := o.(*v1alpha1.Delegation); ok && d.UID != "" {
		at, _ := c.created.LoadOrStore(d.UID, c.clock.Now())
		d.CreationTimestamp.Time = at.(time.Time)
	}
	return nil
}

// Create implements client.Writer.
func (c *datingClient) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	if err := c.Client.Create(ctx, o, opts...); err != nil {
		return err
	}
	return c.setCreationTime(o)
}

// Get implements client.Reader.
func (c *datingClient) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if err := c.Client.Get(ctx, key, o, opts...); err != nil {
		return err
	}
	return c.setCreationTime(o)
}

// List implements client.Reader.
func (c *datingClient) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if err := c.Client.List(ctx, list, opts...); err != nil {
		return err
	}
	return meta.EachListItem(list, c.setCreationTime)
}

// refusingClient refuses to create any object, each time with another message.
type refusingClient struct {
	client.Client
	attempts atomic.Int64
}

// Create implements client.Writer.
func (r *refusingClient) Create(context.Context, client.Object, ...client.CreateOption) error {
	cause := errors.New(strings.Repeat("quota ", int(r.attempts.Add(1))))
	return apierrors.NewForbidden(schema.GroupResource{Resource: "delegations"}, "s", cause)
}
