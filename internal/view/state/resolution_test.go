// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestCheckResolution(t *testing.T) {
	done := v1alpha1.Resolution{Action: v1alpha1.ResolutionDone, Attempt: 1}
	adopt := v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, Attempt: 1, TaskID: "t-1"}

	cases := map[string]struct {
		resolution  v1alpha1.Resolution
		given       func(*testing.T, *v1alpha1.Delegation)
		wantApplied bool
		wantRefusal string
	}{
		"is pending until the operator has seen it": {
			resolution: adopt,
			given:      func(*testing.T, *v1alpha1.Delegation) {},
		},
		"reports why an adoption was refused": {
			resolution:  adopt,
			given:       observedWith("OutcomeUnknown"),
			wantRefusal: "no such task",
		},
		"is pending while an adoption waits for the agent": {
			resolution: adopt,
			given:      observedWith("AgentUnreachable"),
		},
		"is pending if another status write came first": {
			resolution: done,
			given:      observedWith("OutcomeUnknown"),
		},
		"is pending while only the journal has the end": {
			resolution: done,
			given: func(t *testing.T, d *v1alpha1.Delegation) {
				journal := record.Read(d).Journal
				journal.End = &record.End{
					Phase:    v1alpha1.PhaseCompleted,
					Reason:   v1alpha1.ReasonCompleted,
					Delivery: v1alpha1.DeliveryInDoubt,
				}
				if err := record.SetJournal(d, journal); err != nil {
					t.Fatal(err)
				}

				if r := record.Read(d); r.Delivery != record.EndedLocally {
					t.Fatalf("the delivery is %s (%v), want %s", r.Delivery, r.JournalError, record.EndedLocally)
				}
			},
		},
		"is applied once the status shows it": {
			resolution: done,
			given: func(_ *testing.T, d *v1alpha1.Delegation) {
				d.Status.Phase = v1alpha1.PhaseCompleted
				d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: done.Action, Attempt: 1}
			},
			wantApplied: true,
		},
		"is refused if a task was found meanwhile": {
			resolution: done,
			given: func(_ *testing.T, d *v1alpha1.Delegation) {
				d.Status.Phase = v1alpha1.PhaseWorking
				d.Status.TaskID = "t-1"
			},
			wantRefusal: "it names task none, and the Delegation has task t-1",
		},
		"is refused if someone has replaced it": {
			resolution:  done,
			given:       func(_ *testing.T, d *v1alpha1.Delegation) { d.Spec.Resolution = &adopt },
			wantRefusal: "someone else has changed spec.resolution",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{
				ObjectMeta: metav1.ObjectMeta{Generation: 2, CreationTimestamp: metav1.Unix(1e9, 0)},
				Status:     v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1},
			}
			d.Spec.Resolution = &tc.resolution
			tc.given(t, d)

			applied, refusal := CheckResolution(d, tc.resolution)

			if applied != tc.wantApplied {
				t.Errorf("applied = %t, want %t", applied, tc.wantApplied)
			}
			if refusal != tc.wantRefusal {
				t.Errorf("refusal = %q, want %q", refusal, tc.wantRefusal)
			}
		})
	}
}

// observedWith makes the status reflect the latest spec, with the given reason.
func observedWith(reason string) func(*testing.T, *v1alpha1.Delegation) {
	return func(_ *testing.T, d *v1alpha1.Delegation) {
		d.Status.ObservedGeneration = d.Generation
		d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: reason, Message: "no such task"}}
	}
}
