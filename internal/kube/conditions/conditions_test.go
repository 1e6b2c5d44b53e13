// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var start = time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC)

func TestClassDecidesTheConditions(t *testing.T) {
	cases := map[v1alpha1.Reason][]string{
		v1alpha1.ReasonWorking:              {"Ready=False", "Reconciling=True"},
		v1alpha1.ReasonInputRequired:        {"Ready=False"},
		v1alpha1.ReasonAuthenticationFailed: {"Ready=False", "Stalled=True"},
		v1alpha1.ReasonCompleted:            {"Ready=True"},
		v1alpha1.ReasonFailed:               {"Ready=False", "Stalled=True"},
	}
	for reason, want := range cases {
		for previous := range cases {
			t.Run(string(reason+" after "+previous), func(t *testing.T) {
				var all []metav1.Condition
				Writer{Conditions: &all, Generation: 1, Now: start}.Report(previous, "before")

				Writer{Conditions: &all, Generation: 2, Now: start}.Report(reason, "now")

				var got []string
				for _, condition := range all {
					got = append(got, condition.Type+"="+string(condition.Status))

					isCurrent := condition.Reason == string(reason) && condition.Message == "now" && condition.ObservedGeneration == 2
					if !isCurrent {
						t.Errorf("got %+v, want the reason, message and generation of the second report", condition)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("got the conditions %q, want %q", got, want)
				}
			})
		}
	}
}

func TestGracePeriodOfMissingObjects(t *testing.T) {
	const (
		waiting  = v1alpha1.ReasonWaitingForObjects
		working  = v1alpha1.ReasonWorking
		notFound = v1alpha1.ReasonObjectNotFound
		denied   = v1alpha1.ReasonAccessDenied
	)
	type step struct {
		second int
		report v1alpha1.Reason
		want   v1alpha1.Reason
		// wantGraceEnd is the second at which the grace period ends; 0 if there is none.
		wantGraceEnd int
	}

	cases := map[string][]step{
		"a missing object needs the user after a minute": {
			{second: 0, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 59, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 60, report: notFound, want: notFound},
			{second: 61, report: notFound, want: notFound},
		},
		"the minute starts again after long progress": {
			{second: 0, report: working, want: working},
			{second: 3600, report: notFound, want: waiting, wantGraceEnd: 3660},
			{second: 3659, report: notFound, want: waiting, wantGraceEnd: 3660},
			{second: 3660, report: notFound, want: notFound},
		},
		"the minute starts again after a correction": {
			{second: 0, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 60, report: notFound, want: notFound},
			{second: 70, report: working, want: working},
			{second: 80, report: notFound, want: waiting, wantGraceEnd: 140},
		},
		"the minute doesn't start again for another missing object": {
			{second: 0, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 30, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 50, report: denied, want: waiting, wantGraceEnd: 60},
			{second: 60, report: denied, want: denied},
		},
		"a stalled object stays stalled if another object is missing": {
			{second: 0, report: denied, want: waiting, wantGraceEnd: 60},
			{second: 60, report: denied, want: denied},
			{second: 70, report: notFound, want: notFound},
		},
		"wrong credentials need the user immediately": {
			{second: 0, report: notFound, want: waiting, wantGraceEnd: 60},
			{second: 1, report: v1alpha1.ReasonAuthenticationFailed, want: v1alpha1.ReasonAuthenticationFailed},
		},
	}
	for name, steps := range cases {
		t.Run(name, func(t *testing.T) {
			var all []metav1.Condition
			for _, s := range steps {
				got := Writer{Conditions: &all, Now: atSecond(s.second)}.Report(s.report, "the remedy")

				if got != s.want {
					t.Fatalf("second %d: Report() = %s, want %s", s.second, got, s.want)
				}
				if v1alpha1.ReadyReason(all) != s.want || all[0].Message != "the remedy" {
					t.Fatalf("second %d: the conditions are %+v, want %s with the reported message", s.second, all, s.want)
				}

				var wantEnd time.Time
				if s.wantGraceEnd != 0 {
					wantEnd = atSecond(s.wantGraceEnd)
				}
				if end := GraceEnd(all); !end.Equal(wantEnd) {
					t.Fatalf("second %d: the grace period ends at %s, want %s", s.second, end, wantEnd)
				}
			}
		})
	}
}

// Every change of a condition is a write to the API server, which keeps no fractions of a second.
func TestRepeatedReportChangesNothing(t *testing.T) {
	for _, reason := range []v1alpha1.Reason{v1alpha1.ReasonWorking, v1alpha1.ReasonObjectNotFound, v1alpha1.ReasonFailed} {
		t.Run(string(reason), func(t *testing.T) {
			var all []metav1.Condition
			Writer{Conditions: &all, Now: start.Add(time.Millisecond)}.Report(reason, "the message")
			before := slices.Clone(all)

			Writer{Conditions: &all, Now: start.Add(time.Second)}.Report(reason, "the message")

			if diff := cmp.Diff(before, all); diff != "" {
				t.Errorf("the conditions changed (-before +after):\n%s", diff)
			}
			if got := all[0].LastTransitionTime.Time; !got.Equal(start) {
				t.Errorf("the transition time is %s, want %s", got, start)
			}
		})
	}
}

func TestMessagesHaveNoControlCharacters(t *testing.T) {
	var all []metav1.Condition
	Writer{Conditions: &all, Now: start}.Report(v1alpha1.ReasonFailed, "a\x1b[2J\x00\x7f\u009b\u202e\u2066\u200f\xffb\nc\td\u2028€")
	for _, c := range all {
		if want := "a[2Jb c d €"; c.Message != want {
			t.Errorf("%s has the message %q, want %q", c.Type, c.Message, want)
		}
	}
}

func atSecond(second int) time.Time {
	return start.Add(time.Duration(second) * time.Second)
}
