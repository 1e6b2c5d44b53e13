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
				for _, c := range all {
					got = append(got, c.Type+"="+string(c.Status))
					if c.Reason != string(reason) || c.Message != "now" || c.ObservedGeneration != 2 {
						t.Errorf("the condition is outdated: %+v", c)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		}
	}
}

func TestGracePeriodOfMissingObjects(t *testing.T) {
	const (
		waiting, working = v1alpha1.ReasonWaitingForObjects, v1alpha1.ReasonWorking
		object, denied   = v1alpha1.ReasonObjectNotFound, v1alpha1.ReasonAccessDenied
	)
	type step struct {
		second            int
		reported, written v1alpha1.Reason
		// end is the second at which the grace period ends; 0 if there is none.
		end int
	}
	for name, steps := range map[string][]step{
		"a missing object needs the user after a minute": {
			{0, object, waiting, 60}, {59, object, waiting, 60}, {60, object, object, 0}, {61, object, object, 0},
		},
		"the minute starts again after long progress": {
			{0, working, working, 0}, {3600, object, waiting, 3660}, {3659, object, waiting, 3660}, {3660, object, object, 0},
		},
		"the minute starts again after a correction": {
			{0, object, waiting, 60}, {60, object, object, 0}, {70, working, working, 0}, {80, object, waiting, 140},
		},
		"the minute doesn't start again for another missing object": {
			{0, object, waiting, 60}, {30, object, waiting, 60}, {50, denied, waiting, 60}, {60, denied, denied, 0},
		},
		"a stalled object stays stalled if another object is missing": {
			{0, denied, waiting, 60}, {60, denied, denied, 0}, {70, object, object, 0},
		},
		"wrong credentials need the user immediately": {
			{0, object, waiting, 60}, {1, v1alpha1.ReasonAuthenticationFailed, v1alpha1.ReasonAuthenticationFailed, 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var all []metav1.Condition
			at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
			for _, s := range steps {
				got := Writer{Conditions: &all, Now: at(s.second)}.Report(s.reported, "the remedy")
				if got != s.written || v1alpha1.ReadyReason(all) != s.written || all[0].Message != "the remedy" {
					t.Fatalf("second %d: got %s and %+v, want %s", s.second, got, all, s.written)
				}
				if end := GraceEnd(all); end.IsZero() != (s.end == 0) || (s.end != 0 && !end.Equal(at(s.end))) {
					t.Fatalf("second %d: the grace period ends at %s, want second %d", s.second, end, s.end)
				}
			}
		})
	}
}

// Every change of a condition is a write to the API server, which keeps no fractions of a second.
func TestRepeatedReportChangesNothing(t *testing.T) {
	for _, reason := range []v1alpha1.Reason{v1alpha1.ReasonWorking, v1alpha1.ReasonObjectNotFound, v1alpha1.ReasonFailed} {
		var all []metav1.Condition
		Writer{Conditions: &all, Now: start.Add(time.Millisecond)}.Report(reason, "the message")
		before := slices.Clone(all)
		Writer{Conditions: &all, Now: start.Add(time.Second)}.Report(reason, "the message")
		if diff := cmp.Diff(before, all); diff != "" || !all[0].LastTransitionTime.Time.Equal(start) {
			t.Errorf("%s: %+v\n%s", reason, all, diff)
		}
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
