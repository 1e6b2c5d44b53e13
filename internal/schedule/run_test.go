// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestMessageIDNamesTheScheduleAndTheTimeInUTC(t *testing.T) {
	run := newRun(hourly(t).s, at(t, "2026-10-25T02:30+02:00"))

	if want := "books/month/2026-10-25T00:30Z"; run.Spec.MessageID != want {
		t.Errorf("the messageId is %q, want %q", run.Spec.MessageID, want)
	}
}

func TestRebuiltClusterCreatesTheSameRun(t *testing.T) {
	when := at(t, "2026-10-25T02:30+02:00")
	rebuilt := hourly(t).created("2030-01-01T00:00Z").s
	rebuilt.UID = "u-2"

	want := newRun(hourly(t).s, when)
	got := newRun(rebuilt, when)

	if got.Name != want.Name {
		t.Errorf("the name is %q, want %q", got.Name, want.Name)
	}
	if got.Spec.MessageID != want.Spec.MessageID {
		t.Errorf("the messageId is %q, want %q", got.Spec.MessageID, want.Spec.MessageID)
	}
}

func TestNoTwoRunsShareAMessageID(t *testing.T) {
	schedules := []*builder{
		hourly(t),
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Namespace = "tax" }),
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Name = "month-2" }),
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Spec.MessageIDQualifier = "east" }),
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) {
			s.Name = "east"
			s.Spec.MessageIDQualifier = "month"
		}),
	}

	ids := sets.New[string]()
	for _, b := range schedules {
		ids.Insert(MessageID(b.s, at(t, "2026-10-25T02:30+02:00")))
		ids.Insert(MessageID(b.s, at(t, "2026-10-25T02:30+01:00")))
	}

	if want := 2 * len(schedules); ids.Len() != want {
		t.Errorf("the messageIds are %q, want %d different ones", sets.List(ids), want)
	}
}

func TestLongestMessageIDFitsTheAPI(t *testing.T) {
	s := hourly(t).s
	s.Namespace = strings.Repeat("n", 63)
	s.Name = strings.Repeat("s", 52)
	s.Spec.MessageIDQualifier = strings.Repeat("q", 48)

	if got := len(MessageID(s, at(t, "2026-10-25T02:30+02:00"))); got > 200 {
		t.Errorf("the messageId has %d characters, want at most 200", got)
	}
}

func TestSentMessageIDHasTheNamespaceOnce(t *testing.T) {
	for name, owner := range map[string]string{
		"agentRef has no namespace": "", "agentRef names the schedule's namespace": "books", "agentRef names another namespace": "agents",
	} {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			b.s.Spec.Template.Spec.AgentRef.Namespace = owner

			run := b.decide(sevenAM).Create

			const want = "books/month/2026-03-02T07:00Z"
			if got := record.Read(run).SentMessageID(); got != want {
				t.Errorf("the run is sent as %q, want %q", got, want)
			}
			if plan := Decide(Input{Now: at(t, "2026-03-02T07:20Z"), Schedule: b.s, Taken: run}); len(plan.Events) > 0 {
				t.Errorf("a schedule that was created again doesn't recognize the run: %v", plan.Events)
			}
		})
	}
}

func TestNewRunHasTheMetadataOfTheTemplateAndTheSchedule(t *testing.T) {
	b := hourly(t).with(func(s *v1alpha1.DelegationSchedule) {
		s.Spec.Template.Metadata = v1alpha1.RunMetadata{
			Labels:      map[string]string{"team": "books"},
			Annotations: map[string]string{"why": "close"},
		}
	})

	run := newRun(b.s, at(t, sevenAM))

	if want := "month-20260302-0700z"; run.Name != want {
		t.Errorf("the name is %q, want %q", run.Name, want)
	}
	if diff := cmp.Diff(map[string]string{"team": "books", v1alpha1.ScheduleLabel: "month"}, run.Labels); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
	for key, want := range map[string]string{"why": "close", v1alpha1.ScheduledTimeAnnotation: "2026-03-02T07:00:00Z"} {
		if got := run.Annotations[key]; got != want {
			t.Errorf("the annotation %s is %q, want %q", key, got, want)
		}
	}
	if !metav1.IsControlledBy(run, b.s) {
		t.Errorf("the owners are %+v, want the schedule as the controller", run.OwnerReferences)
	}
	if _, shared := b.s.Spec.Template.Metadata.Labels[v1alpha1.ScheduleLabel]; shared {
		t.Error("the template was changed")
	}
}

func TestHistoryLimitsPruneRuns(t *testing.T) {
	const (
		done   = v1alpha1.PhaseCompleted
		failed = v1alpha1.PhaseFailed
	)
	type runs map[string]v1alpha1.Phase

	cases := map[string]struct {
		keepSuccessful int32
		keepFailed     int32
		last           string
		runs           runs
		// given changes every run.
		given       func(*v1alpha1.Delegation)
		wantDeleted []string
	}{
		"keeps runs within the limits": {
			keepSuccessful: 3,
			keepFailed:     1,
			last:           sevenAM,
			runs:           runs{fiveAM: done, sixAM: done, sevenAM: done},
		},
		"deletes the oldest run beyond the limit": {
			keepSuccessful: 2,
			keepFailed:     1,
			last:           sevenAM,
			runs:           runs{fourAM: done, fiveAM: done, sixAM: done, sevenAM: failed},
			wantDeleted:    []string{fourAM},
		},
		"counts failures against their own limit": {
			keepFailed:  1,
			last:        sevenAM,
			runs:        runs{threeAM: failed, fourAM: v1alpha1.PhaseRejected, fiveAM: v1alpha1.PhaseUndelivered, sevenAM: done},
			wantDeleted: []string{threeAM, fourAM},
		},
		"keeps the latest run even if the limits are zero": {
			last:        sevenAM,
			runs:        runs{fiveAM: done, sixAM: failed, sevenAM: done},
			wantDeleted: []string{fiveAM, sixAM},
		},
		"keeps the last recorded run and later ones": {
			last:        sixAM,
			runs:        runs{fiveAM: done, sixAM: done, sevenAM: done},
			wantDeleted: []string{fiveAM},
		},
		"deletes nothing until a run is recorded": {runs: runs{fiveAM: done, sixAM: done}},
		"keeps a run with an unknown outcome": {
			last: sevenAM,
			runs: runs{fourAM: v1alpha1.PhaseUnknown, fiveAM: v1alpha1.PhaseUnknown, sevenAM: done},
		},
		"deletes an abandoned run": {
			last: sevenAM,
			runs: runs{fourAM: v1alpha1.PhaseUnknown, sevenAM: done},
			given: func(d *v1alpha1.Delegation) {
				if d.Status.Phase == v1alpha1.PhaseUnknown {
					abandoned(d)
				}
			},
			wantDeleted: []string{fourAM},
		},
		"keeps unfinished runs": {
			last: sevenAM,
			runs: runs{fourAM: v1alpha1.PhaseWorking, fiveAM: v1alpha1.PhaseInputRequired, sixAM: v1alpha1.PhasePending, sevenAM: done},
		},
		"keeps a run that has a duplicate task to cancel": {
			last: sevenAM,
			runs: runs{fourAM: done, sevenAM: done},
			given: func(d *v1alpha1.Delegation) {
				d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-2"}}
			},
		},
		"doesn't delete a run twice": {
			last: sevenAM,
			runs: runs{fourAM: done, sevenAM: done},
			given: func(d *v1alpha1.Delegation) {
				d.DeletionTimestamp = &metav1.Time{Time: d.CreationTimestamp.Time}
			},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := hourly(t).history(tc.keepSuccessful, tc.keepFailed)
			if tc.last != "" {
				b.last(tc.last)
			}

			var all, want []*v1alpha1.Delegation
			for when, phase := range tc.runs {
				run := b.run(when, phase)
				if tc.given != nil {
					tc.given(run)
				}
				all = append(all, run)
			}
			for _, when := range tc.wantDeleted {
				want = append(want, b.run(when, done))
			}

			plan := b.decide("2026-03-02T07:30Z", all...)

			checkDeletes(t, plan, want...)
		})
	}
}

func TestRunsArePrunedInTheOrderInWhichTheyFinished(t *testing.T) {
	b := hourly(t).history(2, 0).last("2026-03-02T09:00Z")
	late := b.run("2026-03-02T07:00Z", v1alpha1.PhaseCompleted)
	late.Status.CompletionTime.Time = at(t, "2026-03-02T09:30Z")
	first := b.run("2026-03-02T08:00Z", v1alpha1.PhaseCompleted)

	plan := b.decide("2026-03-02T09:30Z", late, first, b.run("2026-03-02T09:00Z", v1alpha1.PhaseCompleted))

	checkDeletes(t, plan, first)
}

func TestManualRunDelaysButDoesNotReplaceScheduledRun(t *testing.T) {
	b := hourly(t).policy(forbid).history(0, 0)
	manualRun := func(phase v1alpha1.Phase) *v1alpha1.Delegation {
		run := b.run(sevenAM, phase)
		run.Name = "month-99999999"
		return run
	}

	t.Run("the scheduled run waits while it works", func(t *testing.T) {
		plan := b.decide("2026-03-02T07:01Z", manualRun(v1alpha1.PhaseWorking))

		checkCreatesNoRun(t, plan)
		if got := plan.Status.LastScheduleTime; got != nil {
			t.Errorf("lastScheduleTime is %s, want none", got)
		}
	})

	t.Run("the scheduled run starts after it", func(t *testing.T) {
		plan := b.decide("2026-03-02T07:02Z", manualRun(v1alpha1.PhaseCompleted))

		checkCreatesRun(t, plan)
		checkDeletes(t, plan)
	})

	t.Run("it is pruned once the next run has begun", func(t *testing.T) {
		manual := manualRun(v1alpha1.PhaseCompleted)

		plan := b.decide("2026-03-02T08:01Z", manual, b.run(eightAM, v1alpha1.PhaseWorking))

		checkDeletes(t, plan, manual)
	})
}

func TestRunIsActiveUntilItsRetriesHaveEnded(t *testing.T) {
	for name, given := range map[string]func(*v1alpha1.Delegation){
		"between two retries": func(run *v1alpha1.Delegation) {
			run.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhasePending, TaskID: "t-1", State: v1alpha1.TaskStateFailed}
		},
		"after a request for a retry": func(run *v1alpha1.Delegation) {
			run.Spec.RetryRequest = new(record.Read(run).NextRetryRequest())
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := hourly(t).policy(replace).history(0, 0).last(eightAM)
			run := b.run(sevenAM, v1alpha1.PhaseFailed)
			given(run)

			plan := b.decide(nineAM, run)

			checkCreatesNoRun(t, plan)
			checkDeletes(t, plan)
			if len(plan.Cancel) != 1 {
				t.Errorf("the plan cancels %q, want %s", names(plan.Cancel), run.Name)
			}
			if len(plan.Status.Active) != 1 {
				t.Errorf("the active runs are %v, want %s", plan.Status.Active, run.Name)
			}
		})
	}
}

func TestRunWhoseRequestedRetryIsCanceledHasEnded(t *testing.T) {
	b := hourly(t).policy(replace).history(0, 0).last(eightAM)
	run := b.run(sevenAM, v1alpha1.PhaseFailed)
	run.Spec.RetryRequest = new(record.Read(run).NextRetryRequest())
	run.Spec.Cancel = true

	plan := b.decide(nineAM, run)

	checkCreatesRun(t, plan)
	checkDeletes(t, plan, run)
}

func TestHistoryLimitSparesANeededRun(t *testing.T) {
	b := hourly(t).history(0, 0).last(sevenAM)
	needed := b.run(fiveAM, v1alpha1.PhaseCompleted)
	other := b.run(sixAM, v1alpha1.PhaseCompleted)

	plan := Decide(Input{
		Now:      at(t, "2026-03-02T07:30Z"),
		Schedule: b.s,
		Needed:   map[types.UID]bool{needed.UID: true},
		Runs:     summarize(needed, other, b.run(sevenAM, v1alpha1.PhaseCompleted)),
	})

	checkDeletes(t, plan, other)
}

func TestScheduleAdoptsOnlyItsOwnerlessRuns(t *testing.T) {
	now := metav1.NewTime(at(t, "2026-03-02T07:30Z"))
	type run = *v1alpha1.Delegation

	cases := map[string]struct {
		given func(*builder, run)
		want  bool
	}{
		"adopts a restored run": {given: func(*builder, run) {}, want: true},
		"ignores a run of another schedule": {
			given: func(_ *builder, d run) { d.Labels[v1alpha1.ScheduleLabel] = "other" },
		},
		"ignores a Delegation without the label": {given: func(_ *builder, d run) { d.Labels = nil }},
		"ignores a Delegation with another controller": {
			given: func(_ *builder, d run) {
				d.OwnerReferences = []metav1.OwnerReference{{Kind: "Workflow", Name: "month", Controller: new(true)}}
			},
		},
		"ignores a deleted run": {given: func(_ *builder, d run) { d.DeletionTimestamp = &now }},
		"adopts nothing while it is being deleted": {
			given: func(b *builder, _ run) { b.s.DeletionTimestamp = &now },
		},
		"ignores a run that was created under a wrong clock": {
			given: func(_ *builder, d run) { d.CreationTimestamp.Time = now.AddDate(1, 0, 0) },
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			d := b.run(sevenAM, v1alpha1.PhaseWorking)
			d.OwnerReferences = nil
			tc.given(b, d)

			if got := CanAdopt(b.s, d, now.Time); got != tc.want {
				t.Errorf("CanAdopt = %t, want %t", got, tc.want)
			}
		})
	}
}
