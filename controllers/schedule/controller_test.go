// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestStalePlansCreateNoRun(t *testing.T) {
	c := controllertest.StartCluster(t)

	t.Run("a plan based on an old status conflicts", func(t *testing.T) {
		f := newFixture(t, c, nil)
		input, err := f.reconciler.adoptAndListRuns(t.Context(), f.schedule.DeepCopy())
		f.Must(err)
		input.Schedule.Status = schedule.Decide(input).Status
		f.UpdateStatus(input.Schedule)

		plan := schedule.Decide(input) // It changes nothing in the status.
		if plan.Create == nil {
			t.Fatal("no run is planned")
		}

		// Another manager creates the run, and a user deletes it.
		f.Must(f.Admin.Get(t.Context(), client.ObjectKeyFromObject(f.schedule), f.schedule))
		f.reconcileUntilRunAt(f.due)
		f.Must(f.Admin.Delete(t.Context(), &f.requireRuns(1)[0]))

		err = f.reconciler.applyPlan(t.Context(), &input, plan)

		if !apierrors.IsConflict(err) {
			t.Errorf("got the error %v, want a conflict", err)
		}
		f.requireRuns(0)
	})

	t.Run("a plan from before an edit conflicts, and the run has the edited template", func(t *testing.T) {
		f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.Template.Spec.Author = "bob" })
		input, err := f.reconciler.adoptAndListRuns(t.Context(), f.schedule.DeepCopy())
		f.Must(err)

		plan := schedule.Decide(input)
		if plan.Create == nil {
			t.Fatal("no run is planned")
		}

		f.schedule.Spec.Schedule = "0 * * * *"
		f.schedule.Spec.Template.Spec.Author = "mallory"
		f.Update(f.schedule)

		err = f.reconciler.applyPlan(t.Context(), &input, plan)
		if !apierrors.IsConflict(err) {
			t.Errorf("got the error %v, want a conflict", err)
		}

		f.reconcileUntilRunAt(f.due)
		if author := f.requireRuns(1)[0].Spec.Author; author != "mallory" {
			t.Errorf("the author of the run is %q, want mallory", author)
		}
	})
}

func TestSchedules(t *testing.T) {
	c := controllertest.StartCluster(t)

	t.Run("Replace cancels the earlier run, and waits for its end", func(t *testing.T) {
		f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.ConcurrencyPolicy = v1alpha1.ConcurrencyReplace })
		f.reconcileUntilRunAt(f.due)
		f.setPhase(&f.requireRuns(1)[0], v1alpha1.PhaseWorking)

		next := f.due.Add(time.Hour)
		f.clock.SetTime(next.Add(time.Second))
		f.reconcileUntil(func() bool { return f.runs()[0].Spec.Cancel && strings.Contains(f.readyMessage(), "is waiting for") })
		first := f.requireRuns(1)[0]

		f.setPhase(&first, v1alpha1.PhaseCanceled)
		f.reconcileUntilRunAt(next)
	})

	t.Run("Forbid asks the API server for runs that the cache doesn't have yet", func(t *testing.T) {
		f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid })
		f.reconcileUntilRunAt(f.due)
		f.clock.SetTime(f.due.Add(time.Hour + time.Second))

		withoutRuns := schedule.Input{Now: f.clock.Now(), Schedule: f.schedule.DeepCopy()}
		plan := schedule.Decide(withoutRuns)
		if plan.Create == nil {
			t.Fatal("no run is planned")
		}

		f.Must(f.reconciler.applyPlan(t.Context(), &withoutRuns, plan))

		f.requireRuns(1)
		if schedule.Decide(withoutRuns).Create != nil {
			t.Error("the next decision plans the run again")
		}
	})

	t.Run("a run has the template's author, and its question shows until it is closed", func(t *testing.T) {
		f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.Template.Spec.Author = "anna" })
		f.reconcileUntilRunAt(f.due)
		run := f.requireRuns(1)[0]
		if run.Spec.Author != "anna" {
			t.Errorf("the author is %q, want anna", run.Spec.Author)
		}

		asked := f.due.Add(time.Minute).UTC()
		run.Status.Questions = []v1alpha1.Question{{Number: 1, Time: metav1.NewTime(asked)}}
		f.setPhase(&run, v1alpha1.PhaseInputRequired)
		f.reconcileUntilReason(v1alpha1.ReasonRunAsks)
		if want := asked.Format(time.RFC3339); !strings.Contains(f.readyMessage(), want) {
			t.Errorf("the message is %q, want it to contain %s", f.readyMessage(), want)
		}

		f.setPhase(&run, v1alpha1.PhaseWorking)
		f.reconcileUntilReason(v1alpha1.ReasonScheduled)
	})

	t.Run("without a history only the latest finished run is kept", func(t *testing.T) {
		f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.SuccessfulRunsHistoryLimit = new(int32(0)) })
		for hour := range 3 {
			at := f.due.Add(time.Duration(hour) * time.Hour)
			f.clock.SetTime(at.Add(time.Second))
			f.reconcileUntilRunAt(at)

			for _, run := range f.runs() {
				if !run.Status.Phase.Finished() {
					f.setPhase(&run, v1alpha1.PhaseCompleted)
				}
			}
		}

		f.reconcileUntil(func() bool { return len(f.runs()) == 1 })

		want := schedule.RunName(f.schedule, f.due.Add(2*time.Hour))
		if got := f.runs()[0].Name; got != want {
			t.Errorf("%s is left, want %s", got, want)
		}
	})
}

// A write would be an event, and an event would start the next attempt without the backoff.
func TestRefusedRuns(t *testing.T) {
	c := controllertest.StartCluster(t)

	for name, invalidLabels := range map[string]map[string]string{
		"a repeated refusal writes nothing":      {"team": "not a label"},
		"a repeated long refusal writes nothing": {strings.Repeat("x ", 158): strings.Repeat("y ", 31)},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) { spec.Template.Metadata.Labels = invalidLabels })
			f.reconcileUntilReason(v1alpha1.ReasonInvalidSpec)
			before := f.schedule.DeepCopy()

			for range 3 {
				_ = f.reconcile()
			}

			if f.schedule.ResourceVersion != before.ResourceVersion {
				t.Errorf("the schedule was written (-before +after):\n%s", cmp.Diff(before, f.schedule))
			}
			if !meta.IsStatusConditionTrue(f.schedule.Status.Conditions, v1alpha1.ConditionStalled) {
				t.Errorf("the conditions are %+v, want Stalled", f.schedule.Status.Conditions)
			}

			// The run starts once the user has corrected the template.
			f.schedule.Spec.Template.Metadata.Labels = nil
			f.Update(f.schedule)
			f.reconcileUntilRunAt(f.due)
		})
	}

	t.Run("a different refusal is written, and isn't an event", func(t *testing.T) {
		f := newFixture(t, c, nil)
		f.reconciler.Client = &refusingClient{Client: f.reconciler.Client}
		f.reconcileUntilReason(v1alpha1.ReasonWriteRefused)
		before := f.schedule.DeepCopy()

		err := f.reconcile()

		if err == nil {
			t.Error("the reconcile succeeded, want the refusal")
		}
		if f.schedule.ResourceVersion == before.ResourceVersion {
			t.Error("the refusal wasn't written")
		}
		if hasChangedBeyondConditions(event.UpdateEvent{ObjectOld: before, ObjectNew: f.schedule}) {
			t.Errorf("the write is an event (-before +after):\n%s", cmp.Diff(before, f.schedule))
		}

		edited := f.schedule.DeepCopy()
		edited.ResourceVersion = "other"
		edited.Status.NextScheduleTime = nil
		if !hasChangedBeyondConditions(event.UpdateEvent{ObjectOld: f.schedule, ObjectNew: edited}) {
			t.Error("the removal of a status field isn't an event")
		}
	})

	t.Run("the next attempt waits for the backoff of the queue", func(t *testing.T) {
		f := newFixture(t, c, nil)
		refusing := &refusingClient{Client: f.reconciler.Client}
		f.reconciler.Client = refusing
		mgr := controllertest.NewManager(t, f.schedule.Namespace)
		f.Must(f.reconciler.SetupWithManager(mgr))

		start := time.Now()
		controllertest.Start(t, mgr)
		controllertest.Eventually(t, func() bool { return refusing.attempts.Load() >= 10 })

		// The first refusal is an event. From then on 5 ms double each time, so ten attempts take at least 1.2 s.
		if took := time.Since(start); took < time.Second {
			t.Errorf("%d attempts took %s, want at least 1s", refusing.attempts.Load(), took)
		}
	})
}

// No run is due before the schedule's creation, so the dates are in 2054, which has the calendar of 2026.
func TestSchedulesAcrossClockChanges(t *testing.T) {
	c := controllertest.StartCluster(t)

	cases := map[string]struct {
		zone string
		cron string
		// wantNames and wantTimes describe three consecutive runs. The names are in UTC.
		wantNames []string
		wantTimes []string
	}{
		"a skipped time runs at the end of the gap": {
			zone:      "Europe/Berlin",
			cron:      "30 2 * * *",
			wantNames: []string{"s-20540328-0130z", "s-20540329-0100z", "s-20540330-0030z"},
			wantTimes: []string{"2054-03-28T02:30:00+01:00", "2054-03-29T03:00:00+02:00", "2054-03-30T02:30:00+02:00"},
		},
		"a repeated time runs twice": {
			zone:      "Europe/Berlin",
			cron:      "30 2 * * *",
			wantNames: []string{"s-20541025-0030z", "s-20541025-0130z", "s-20541026-0130z"},
			wantTimes: []string{"2054-10-25T02:30:00+02:00", "2054-10-25T02:30:00+01:00", "2054-10-26T02:30:00+01:00"},
		},
		"a skipped midnight east of UTC runs at the end of the gap": {
			zone:      "Africa/Cairo",
			cron:      "0 0 * * *",
			wantNames: []string{"s-20540422-2200z", "s-20540423-2200z", "s-20540424-2100z"},
			wantTimes: []string{"2054-04-23T00:00:00+02:00", "2054-04-24T01:00:00+03:00", "2054-04-25T00:00:00+03:00"},
		},
		"a repeated time before midnight runs twice": {
			zone:      "Africa/Cairo",
			cron:      "30 23 * * *",
			wantNames: []string{"s-20541029-2030z", "s-20541029-2130z", "s-20541030-2130z"},
			wantTimes: []string{"2054-10-29T23:30:00+03:00", "2054-10-29T23:30:00+02:00", "2054-10-30T23:30:00+02:00"},
		},
		"a skipped midnight west of UTC runs at the end of the gap": {
			zone:      "America/Havana",
			cron:      "0 0 * * *",
			wantNames: []string{"s-20540307-0500z", "s-20540308-0500z", "s-20540309-0400z"},
			wantTimes: []string{"2054-03-07T00:00:00-05:00", "2054-03-08T01:00:00-04:00", "2054-03-09T00:00:00-04:00"},
		},
		"a repeated midnight runs twice": {
			zone:      "America/Havana",
			cron:      "0 0 * * *",
			wantNames: []string{"s-20541101-0400z", "s-20541101-0500z", "s-20541102-0500z"},
			wantTimes: []string{"2054-11-01T00:00:00-04:00", "2054-11-01T00:00:00-05:00", "2054-11-02T00:00:00-05:00"},
		},
		"a time in a skipped half hour runs at the end of the gap": {
			zone:      "Australia/Lord_Howe",
			cron:      "10 2 * * *",
			wantNames: []string{"s-20541002-1540z", "s-20541003-1530z", "s-20541004-1510z"},
			wantTimes: []string{"2054-10-03T02:10:00+10:30", "2054-10-04T02:30:00+11:00", "2054-10-05T02:10:00+11:00"},
		},
		"a time in a repeated half hour runs twice": {
			zone:      "Australia/Lord_Howe",
			cron:      "45 1 * * *",
			wantNames: []string{"s-20540404-1445z", "s-20540404-1515z", "s-20540405-1515z"},
			wantTimes: []string{"2054-04-05T01:45:00+11:00", "2054-04-05T01:45:00+10:30", "2054-04-06T01:45:00+10:30"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c, func(spec *v1alpha1.DelegationScheduleSpec) {
				spec.Schedule = tc.cron
				spec.TimeZone = &tc.zone
				spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Text: new("{{ .ScheduledTime }}")}}
			})
			next, err := time.Parse(time.RFC3339, tc.wantTimes[0])
			f.Must(err)

			for i, wantTime := range tc.wantTimes {
				if got := f.schedule.Status.NextLocalTime; i > 0 && got != wantTime {
					t.Errorf("nextLocalTime is %s, want %s", got, wantTime)
				}

				f.clock.SetTime(next)
				f.reconcileUntilRunAt(next)

				run := f.requireRuns(i + 1)[i]
				if run.Name != tc.wantNames[i] {
					t.Errorf("the run is named %s, want %s", run.Name, tc.wantNames[i])
				}
				if got := *run.Spec.Message.Parts[0].Text; got != wantTime {
					t.Errorf("the text of %s is %q, want %q", run.Name, got, wantTime)
				}
				next = f.schedule.Status.NextScheduleTime.Time
			}
		})
	}
}
