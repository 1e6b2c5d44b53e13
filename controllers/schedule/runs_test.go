// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestDelegationWithTheNameOfARun(t *testing.T) {
	c := controllertest.StartCluster(t)

	cases := map[string]struct {
		given       func(*v1alpha1.DelegationSchedule, *v1alpha1.Delegation)
		wantAdopted bool
	}{
		"is adopted if it has the schedule's label": {
			given: func(s *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) {
				d.Labels = map[string]string{v1alpha1.ScheduleLabel: s.Name}
			},
			wantAdopted: true,
		},
		"is left alone if it has another messageId": {
			given: func(_ *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) { d.Spec.MessageID = "m-1" },
		},
		"is left alone even with the run's messageId": {
			given: func(*v1alpha1.DelegationSchedule, *v1alpha1.Delegation) {},
		},
		"is left alone if an owner of another kind has the schedule's UID": {
			given: func(s *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) {
				d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(s, v1alpha1.GroupVersion.WithKind("Other"))}
			},
		},
		"is left alone if its owner is of another API group": {
			given: func(s *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) {
				other := schema.GroupVersionKind{Group: "example.com", Version: "v1", Kind: "DelegationSchedule"}
				d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(s, other)}
			},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c, nil)
			d := fixtures.Delegation(f.schedule.Namespace, "")
			d.Name = schedule.RunName(f.schedule, f.due)
			d.Spec.MessageID = schedule.MessageID(f.schedule, f.due)
			tc.given(f.schedule, d)
			f.Create(d)

			f.reconcileUntil(func() bool { return f.lastRunIsAt(f.due) || f.schedule.Status.LastMissedTime != nil })

			if got := f.lastRunIsAt(f.due); got != tc.wantAdopted {
				t.Errorf("it counts as the run: %t, want %t; the status is %+v", got, tc.wantAdopted, f.schedule.Status)
			}
			f.requireRuns(1)

			// Either way, the schedule continues.
			next := f.due.Add(time.Hour)
			f.clock.SetTime(next)
			f.reconcileUntilRunAt(next)
		})
	}
}

func TestRestoredRunCountsForItsSchedule(t *testing.T) {
	f := newFixture(t, controllertest.StartCluster(t), func(spec *v1alpha1.DelegationScheduleSpec) {
		spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	})
	f.restoreRun(f.due.Add(-2 * time.Hour))

	f.reconcileUntil(func() bool { return len(f.schedule.Status.Active) > 0 })

	run := &f.requireRuns(1)[0]
	if !metav1.IsControlledBy(run, f.schedule) {
		t.Fatalf("the run has the owners %+v, want the schedule", run.OwnerReferences)
	}

	f.setPhase(run, v1alpha1.PhaseCompleted)
	f.reconcileUntilRunAt(f.due)
}

// The garbage collector would delete a run that got a deleted schedule as its owner.
func TestDeletedScheduleInTheCacheAdoptsNoRun(t *testing.T) {
	f := newFixture(t, controllertest.StartCluster(t), nil)
	run := f.restoreRun(f.due.Add(-2 * time.Hour))

	f.Must(f.Admin.Delete(t.Context(), f.schedule.DeepCopy()))
	f.Must(f.Admin.Create(t.Context(), &v1alpha1.DelegationSchedule{
		ObjectMeta: metav1.ObjectMeta{Namespace: f.schedule.Namespace, Name: f.schedule.Name},
		Spec:       f.schedule.Spec,
	}))

	_, err := f.reconciler.adoptAndListRuns(t.Context(), f.schedule)
	f.Must(err)

	if owners := f.Read(run).OwnerReferences; owners != nil {
		t.Errorf("the run has the owners %+v, want none", owners)
	}
}

func TestRunIsNeededWhileADelegationRefinesIt(t *testing.T) {
	f := newFixture(t, controllertest.StartCluster(t), nil)
	run := f.restoreRun(f.due.Add(-2 * time.Hour))
	waitUntilNeededIs := func(want bool) {
		t.Helper()

		controllertest.Eventually(t, func() bool {
			input, err := f.reconciler.adoptAndListRuns(t.Context(), f.schedule)
			return err == nil && len(input.Runs) == 1 && input.Needed[run.UID] == want
		})
	}

	dependent := fixtures.Delegation(f.schedule.Namespace, "")
	dependent.Spec.Refines = []v1alpha1.DelegationReference{{Name: run.Name}}
	f.Create(dependent)
	waitUntilNeededIs(true)

	f.setPhase(dependent, v1alpha1.PhaseCompleted)
	waitUntilNeededIs(false)
}
