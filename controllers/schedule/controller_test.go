// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"cmp"
	"context"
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
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// scheduling has an hourly schedule whose first run is due, and a clock that the test sets.
type scheduling struct {
	*controllertest.Cluster
	r     *Reconciler
	clock *clocktesting.FakePassiveClock
	s     *v1alpha1.DelegationSchedule
	// due is when the first run is due.
	due time.Time
}

func newScheduling(c *controllertest.Cluster, change func(*v1alpha1.DelegationScheduleSpec)) *scheduling {
	c.Helper()
	s := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "s"}}
	s.Spec.Schedule, s.Spec.Template.Spec = "@hourly", fixtures.Delegation("", "").Spec.JobSpec
	if change != nil {
		change(&s.Spec)
	}
	s.Spec.Template.Spec.AgentRef.Name = c.NewAgent(s.Namespace, "http://127.0.0.1:1", nil).Name
	c.Create(s)
	due := s.CreationTimestamp.Add(time.Hour).Truncate(time.Hour)
	now := clocktesting.NewFakePassiveClock(due.Add(time.Second))
	created := &sync.Map{}
	return &scheduling{Cluster: c, clock: now, s: s, due: due, r: &Reconciler{
		Client: &datingClient{c.Cached, now, created}, APIReader: &datingClient{c.Admin, now, created},
		Recorder: events.NewFakeRecorder(100), Clock: now, Agents: c.Pool,
	}}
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
	return cmp.Or(c.Client.Create(ctx, o, opts...), c.setCreationTime(o))
}

// Get implements client.Reader.
func (c *datingClient) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	return cmp.Or(c.Client.Get(ctx, key, o, opts...), c.setCreationTime(o))
}

// List implements client.Reader.
func (c *datingClient) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return cmp.Or(c.Client.List(ctx, list, opts...), meta.EachListItem(list, c.setCreationTime))
}

// reconcile runs a reconcile of the schedule as the API server has it, and reads it again.
func (w *scheduling) reconcile() error {
	w.Helper()
	controllertest.Eventually(w.T, func() bool {
		cached := &v1alpha1.DelegationSchedule{}
		return w.r.Client.Get(w.Context(), client.ObjectKeyFromObject(w.s), cached) == nil && cached.ResourceVersion == w.s.ResourceVersion
	})
	_, err := w.r.Reconcile(w.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(w.s)})
	w.Must(w.Admin.Get(w.Context(), client.ObjectKeyFromObject(w.s), w.s))
	return err
}

// reconcileUntil reconciles until something is so: a list of runs may be older than the last write.
func (w *scheduling) reconcileUntil(isSo func() bool) {
	w.Helper()
	controllertest.Eventually(w.T, func() bool {
		_ = w.reconcile() // a refused run is an error, for the backoff
		return isSo()
	})
}

func (w *scheduling) reason() v1alpha1.Reason { return v1alpha1.ReadyReason(w.s.Status.Conditions) }

// hasRun reports whether the latest run is that of a time.
func (w *scheduling) hasRun(at time.Time) func() bool {
	return func() bool { return w.s.Status.LastScheduleTime != nil && w.s.Status.LastScheduleTime.Time.Equal(at) }
}

func (w *scheduling) runs() []v1alpha1.Delegation {
	w.Helper()
	list := &v1alpha1.DelegationList{}
	w.Must(w.Admin.List(w.Context(), list, client.InNamespace(w.s.Namespace)))
	return list.Items
}

// setPhase writes the phase of a run.
func (w *scheduling) setPhase(d *v1alpha1.Delegation, phase v1alpha1.Phase) {
	w.Helper()
	d.Status.Phase = phase
	if phase.Finished() {
		d.Status.CompletionTime = &metav1.Time{Time: w.clock.Now()}
	}
	w.UpdateStatus(d)
}

func TestSchedules(t *testing.T) {
	c := controllertest.StartCluster(t)
	t.Run("a decision on an old status creates no run", func(t *testing.T) {
		w := newScheduling(c, nil)
		in, err := w.r.adoptAndListRuns(t.Context(), w.s.DeepCopy())
		c.Must(err)
		in.Schedule.Status = schedule.Decide(in).Status
		c.UpdateStatus(in.Schedule)
		plan := schedule.Decide(in) // it changes nothing in the status
		c.Must(c.Admin.Get(t.Context(), client.ObjectKeyFromObject(w.s), w.s))
		w.reconcileUntil(w.hasRun(w.due)) // another manager
		run := w.runs()[0]
		c.Must(c.Admin.Delete(t.Context(), &run))
		if err := w.r.applyPlan(t.Context(), &in, plan); plan.Create == nil || !apierrors.IsConflict(err) || len(w.runs()) != 0 {
			t.Errorf("planned %v, error %v and %d runs; want a run, a conflict and none", plan.Create, err, len(w.runs()))
		}
	})
	for _, s := range []struct {
		name   string
		change func(*scheduling, *v1alpha1.Delegation)
		isRun  bool
	}{
		{"a run of the schedule that was deleted before is taken over", func(w *scheduling, d *v1alpha1.Delegation) {
			d.Labels = map[string]string{v1alpha1.ScheduleLabel: w.s.Name}
		}, true},
		{"another Delegation with the name of a run is left alone", func(_ *scheduling, d *v1alpha1.Delegation) {
			d.Spec.MessageID = "m-1"
		}, false},
		{"the name and the messageId don't make a run", func(*scheduling, *v1alpha1.Delegation) {}, false},
		{"the schedule's UID in an owner of another kind doesn't make a run", func(w *scheduling, d *v1alpha1.Delegation) {
			d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(w.s, v1alpha1.GroupVersion.WithKind("Other"))}
		}, false},
		{"an owner of another API group doesn't make a run", func(w *scheduling, d *v1alpha1.Delegation) {
			other := schema.GroupVersionKind{Group: "example.com", Version: "v1", Kind: "DelegationSchedule"}
			d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(w.s, other)}
		}, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			w := newScheduling(c, nil)
			d := fixtures.Delegation(w.s.Namespace, "")
			d.Name, d.Spec.MessageID = schedule.RunName(w.s, w.due), schedule.MessageID(w.s, w.due)
			s.change(w, d)
			c.Create(d)
			w.reconcileUntil(func() bool { return w.hasRun(w.due)() || w.s.Status.LastMissedTime != nil })
			if w.hasRun(w.due)() != s.isRun || len(w.runs()) != 1 {
				t.Errorf("%d runs, %+v", len(w.runs()), w.s.Status)
			}
			next := w.due.Add(time.Hour)
			w.clock.SetTime(next)
			w.reconcileUntil(w.hasRun(next))
		})
	}
	t.Run("a plan from before an edit creates no run, and the next run has the edited template", func(t *testing.T) {
		w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.Template.Spec.Author = "bob" })
		in, err := w.r.adoptAndListRuns(t.Context(), w.s.DeepCopy())
		c.Must(err)
		plan := schedule.Decide(in)
		w.s.Spec.Schedule, w.s.Spec.Template.Spec.Author = "0 * * * *", "mallory"
		c.Update(w.s)
		if err := w.r.applyPlan(t.Context(), &in, plan); plan.Create == nil || !apierrors.IsConflict(err) {
			t.Errorf("planned %v, error %v; want a run and a conflict", plan.Create, err)
		}
		w.reconcileUntil(w.hasRun(w.due))
		if runs := w.runs(); len(runs) != 1 || runs[0].Spec.Author != "mallory" {
			t.Errorf("got the runs %+v; want one by mallory", runs)
		}
	})
	t.Run("Replace cancels the earlier run, and waits for its end", func(t *testing.T) {
		w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.ConcurrencyPolicy = v1alpha1.ConcurrencyReplace })
		w.reconcileUntil(w.hasRun(w.due))
		first := w.runs()[0]
		w.setPhase(&first, v1alpha1.PhaseWorking)
		next := w.due.Add(time.Hour)
		w.clock.SetTime(next.Add(time.Second))
		w.reconcileUntil(func() bool {
			first = w.runs()[0]
			return first.Spec.Cancel &&
				strings.Contains(meta.FindStatusCondition(w.s.Status.Conditions, v1alpha1.ConditionReady).Message, "is waiting for")
		})
		if n := len(w.runs()); n != 1 {
			t.Fatalf("%d runs while the first is in progress", n)
		}
		w.setPhase(&first, v1alpha1.PhaseCanceled)
		w.reconcileUntil(w.hasRun(next))
	})
	t.Run("a run has the template's author, and its question shows until it is closed", func(t *testing.T) {
		w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.Template.Spec.Author = "anna" })
		w.reconcileUntil(w.hasRun(w.due))
		run, asked := w.runs()[0], w.due.Add(time.Minute).UTC()
		run.Status.Questions = []v1alpha1.Question{{Number: 1, Time: metav1.NewTime(asked)}}
		w.setPhase(&run, v1alpha1.PhaseInputRequired)
		w.reconcileUntil(func() bool { return w.reason() == v1alpha1.ReasonRunAsks })
		if text := w.s.Status.Conditions[0].Message; run.Spec.Author != "anna" || !strings.Contains(text, asked.Format(time.RFC3339)) {
			t.Errorf("the author is %q, and the schedule says: %s", run.Spec.Author, text)
		}
		w.setPhase(&run, v1alpha1.PhaseWorking)
		w.reconcileUntil(func() bool { return w.reason() == v1alpha1.ReasonScheduled })
	})
	t.Run("Forbid asks the API server for runs that the cache doesn't have yet", func(t *testing.T) {
		w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid })
		w.reconcileUntil(w.hasRun(w.due))
		w.clock.SetTime(w.due.Add(time.Hour + time.Second))
		in := schedule.Input{Now: w.clock.Now(), Schedule: w.s.DeepCopy()}
		plan := schedule.Decide(in)
		if plan.Create == nil {
			t.Fatal("no run is due")
		}
		c.Must(w.r.applyPlan(t.Context(), &in, plan))
		if again := schedule.Decide(in); again.Create != nil || len(w.runs()) != 1 {
			t.Errorf("%d runs, and another is planned: %t", len(w.runs()), again.Create != nil)
		}
	})
	t.Run("without a history only the latest finished run is kept", func(t *testing.T) {
		w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.SuccessfulRunsHistoryLimit = new(int32) })
		for i := range 3 {
			at := w.due.Add(time.Duration(i) * time.Hour)
			w.clock.SetTime(at.Add(time.Second))
			w.reconcileUntil(w.hasRun(at))
			for _, d := range w.runs() {
				if !d.Status.Phase.Finished() {
					w.setPhase(&d, v1alpha1.PhaseCompleted)
				}
			}
		}
		w.reconcileUntil(func() bool { return len(w.runs()) == 1 })
		if got, want := w.runs()[0].Name, schedule.RunName(w.s, w.due.Add(2*time.Hour)); got != want {
			t.Errorf("%s is left, want %s", got, want)
		}
	})
}

// refusingClient is that of an API server that accepts no Delegation, each time for another reason.
type refusingClient struct {
	client.Client
	attempts atomic.Int64
}

// Create implements client.Writer.
func (r *refusingClient) Create(context.Context, client.Object, ...client.CreateOption) error {
	return apierrors.NewForbidden(schema.GroupResource{Resource: "delegations"}, "s", quotaError(r.attempts.Add(1)))
}

type quotaError int64

func (e quotaError) Error() string { return strings.Repeat("quota ", int(e)) }

// A write would be an event, and an event would start the next attempt without the backoff.
func TestRefusedRuns(t *testing.T) {
	c := controllertest.StartCluster(t)
	long := map[string]string{strings.Repeat("x ", 158): strings.Repeat("y ", 31)}
	for name, labels := range map[string]map[string]string{
		"a run that is refused again writes nothing": {"team": "not a label"}, "a long refusal writes nothing either": long,
	} {
		t.Run(name, func(t *testing.T) {
			w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) {
				spec.Template.Metadata.Labels = labels
			})
			w.reconcileUntil(func() bool { return w.reason() == v1alpha1.ReasonInvalidSpec })
			before := w.s.ResourceVersion
			for range 3 {
				_ = w.reconcile()
			}
			if w.s.ResourceVersion != before || !meta.IsStatusConditionTrue(w.s.Status.Conditions, v1alpha1.ConditionStalled) {
				t.Errorf("resourceVersion %s, then %s: %+v", before, w.s.ResourceVersion, w.s.Status.Conditions)
			}
			w.s.Spec.Template.Metadata.Labels = nil
			c.Update(w.s)
			w.reconcileUntil(w.hasRun(w.due)) // the user has corrected the template
		})
	}
	t.Run("another refusal is written, and isn't an event", func(t *testing.T) {
		w := newScheduling(c, nil)
		w.r.Client = &refusingClient{Client: w.r.Client}
		w.reconcileUntil(func() bool { return w.reason() == v1alpha1.ReasonWriteRefused })
		was := w.s.DeepCopy()
		if err := w.reconcile(); err == nil || w.s.ResourceVersion == was.ResourceVersion {
			t.Errorf("error %v, and the status was written: %t; want both", err, w.s.ResourceVersion != was.ResourceVersion)
		}
		if hasChangedBeyondConditions(event.UpdateEvent{ObjectOld: was, ObjectNew: w.s}) {
			t.Errorf("%+v after %+v is an event", w.s.Status, was.Status)
		}
		edited := w.s.DeepCopy()
		edited.ResourceVersion, edited.Status.NextScheduleTime = "other", nil
		if !hasChangedBeyondConditions(event.UpdateEvent{ObjectOld: w.s, ObjectNew: edited}) {
			t.Error("a status that somebody removed isn't an event")
		}
	})
	t.Run("the next attempt waits for the backoff of the queue", func(t *testing.T) {
		w := newScheduling(c, nil)
		mgr, api := controllertest.NewManager(t, w.s.Namespace), &refusingClient{Client: w.r.Client}
		w.r.Client = api
		c.Must(w.r.SetupWithManager(mgr))
		began := time.Now()
		controllertest.Start(t, mgr)
		// The first refusal is an event. From then on 5 ms double each time, so ten attempts take at least 1.2 s.
		controllertest.Eventually(t, func() bool { return api.attempts.Load() >= 10 })
		if took := time.Since(began); took < time.Second {
			t.Errorf("%d attempts in %s", api.attempts.Load(), took)
		}
	})
}

// Each row has three consecutive runs: the time in the name, and the local time in the text and in NEXT.
func TestSchedulesAcrossClockChanges(t *testing.T) {
	c := controllertest.StartCluster(t)
	for _, row := range []struct{ zone, change, cron, names, times string }{
		{
			"Europe/Berlin", "forward", "30 2",
			"0328-0130 0329-0100 0330-0030",
			"03-28T02:30:00+01:00 03-29T03:00:00+02:00 03-30T02:30:00+02:00",
		},
		{
			"Europe/Berlin", "back", "30 2",
			"1025-0030 1025-0130 1026-0130",
			"10-25T02:30:00+02:00 10-25T02:30:00+01:00 10-26T02:30:00+01:00",
		},
		{
			"Africa/Cairo", "forward", "0 0",
			"0422-2200 0423-2200 0424-2100",
			"04-23T00:00:00+02:00 04-24T01:00:00+03:00 04-25T00:00:00+03:00",
		},
		{
			"Africa/Cairo", "back", "30 23",
			"1029-2030 1029-2130 1030-2130",
			"10-29T23:30:00+03:00 10-29T23:30:00+02:00 10-30T23:30:00+02:00",
		},
		{
			"America/Havana", "forward", "0 0",
			"0307-0500 0308-0500 0309-0400",
			"03-07T00:00:00-05:00 03-08T01:00:00-04:00 03-09T00:00:00-04:00",
		},
		{
			"America/Havana", "back", "0 0",
			"1101-0400 1101-0500 1102-0500",
			"11-01T00:00:00-04:00 11-01T00:00:00-05:00 11-02T00:00:00-05:00",
		},
		{
			"Australia/Lord_Howe", "forward", "10 2",
			"1002-1540 1003-1530 1004-1510",
			"10-03T02:10:00+10:30 10-04T02:30:00+11:00 10-05T02:10:00+11:00",
		},
		{
			"Australia/Lord_Howe", "back", "45 1",
			"0404-1445 0404-1515 0405-1515",
			"04-05T01:45:00+11:00 04-05T01:45:00+10:30 04-06T01:45:00+10:30",
		},
	} {
		t.Run(row.zone+" "+row.change, func(t *testing.T) {
			w := newScheduling(c, func(spec *v1alpha1.DelegationScheduleSpec) {
				text := "{{ .ScheduledTime }}"
				spec.Schedule, spec.TimeZone = row.cron+" * * *", &row.zone
				spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}}
			})
			const year = "2054" // no run is due before the schedule's creation; this year has the calendar of 2026
			names, times := strings.Fields(row.names), strings.Fields(row.times)
			next, err := time.Parse(time.RFC3339, year+"-"+times[0])
			c.Must(err)
			for i, name := range names {
				local := year + "-" + times[i]
				if i > 0 && w.s.Status.NextLocalTime != local {
					t.Errorf("NEXT is %s; want %s", w.s.Status.NextLocalTime, local)
				}
				w.clock.SetTime(next)
				w.reconcileUntil(w.hasRun(next))
				runs := w.runs()
				if text := *runs[i].Spec.Message.Parts[0].Text; len(runs) != i+1 || runs[i].Name != "s-"+year+name+"z" || text != local {
					t.Errorf("run %d of %d is %s with %q; want %s with %q", i+1, len(runs), runs[i].Name, text, name, local)
				}
				next = w.s.Status.NextScheduleTime.Time
			}
		})
	}
}

// restoreRun creates the run of a time as a restore does: with its label, and without an owner.
func (w *scheduling) restoreRun(at time.Time) *v1alpha1.Delegation {
	w.Helper()
	d := fixtures.Delegation(w.s.Namespace, "")
	d.Name, d.Labels = schedule.RunName(w.s, at), map[string]string{v1alpha1.ScheduleLabel: w.s.Name}
	w.Create(d)
	controllertest.Eventually(w.T, func() bool {
		runs, err := cache.ListDelegations(w.Context(), w.Cached, d.Namespace, cache.BySchedule, w.s.Name)
		return err == nil && slices.ContainsFunc(runs, func(run v1alpha1.Delegation) bool { return run.UID == d.UID })
	})
	return d
}

func TestRestoredRunCountsForItsSchedule(t *testing.T) {
	w := newScheduling(controllertest.StartCluster(t), func(spec *v1alpha1.DelegationScheduleSpec) {
		spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	})
	run := w.restoreRun(w.due.Add(-2 * time.Hour))
	w.reconcileUntil(func() bool { return len(w.s.Status.Active) > 0 })
	if run = w.Read(run); !metav1.IsControlledBy(run, w.s) || len(w.runs()) != 1 {
		t.Fatalf("the run has the owners %+v, and there are %d runs; want the schedule and 1", run.OwnerReferences, len(w.runs()))
	}
	w.setPhase(run, v1alpha1.PhaseCompleted)
	w.reconcileUntil(w.hasRun(w.due))
}

// The garbage collector would delete a run that got a deleted schedule as its owner.
func TestDeletedScheduleInTheCacheAdoptsNoRun(t *testing.T) {
	w := newScheduling(controllertest.StartCluster(t), nil)
	run := w.restoreRun(w.due.Add(-2 * time.Hour))
	w.Must(w.Admin.Delete(t.Context(), w.s.DeepCopy()))
	w.Must(w.Admin.Create(t.Context(), &v1alpha1.DelegationSchedule{
		ObjectMeta: metav1.ObjectMeta{Namespace: w.s.Namespace, Name: w.s.Name}, Spec: w.s.Spec,
	}))
	_, err := w.r.adoptAndListRuns(t.Context(), w.s)
	if owners := w.Read(run).OwnerReferences; err != nil || owners != nil {
		t.Errorf("the run has the owners %+v, error %v; want none", owners, err)
	}
}

func TestRunIsNeededWhileADelegationRefinesIt(t *testing.T) {
	w := newScheduling(controllertest.StartCluster(t), nil)
	run, dependent := w.restoreRun(w.due.Add(-2*time.Hour)), fixtures.Delegation(w.s.Namespace, "")
	isNeeded := func(want bool) func() bool {
		return func() bool {
			in, err := w.r.adoptAndListRuns(t.Context(), w.s)
			return err == nil && len(in.Runs) == 1 && in.Needed[run.UID] == want
		}
	}
	dependent.Spec.Refines = []v1alpha1.DelegationReference{{Name: run.Name}}
	w.Create(dependent)
	controllertest.Eventually(t, isNeeded(true))
	w.setPhase(dependent, v1alpha1.PhaseCompleted)
	controllertest.Eventually(t, isNeeded(false))
}
