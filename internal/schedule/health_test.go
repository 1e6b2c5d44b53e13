// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// The next run is due at 08:00.
func TestScheduleStallsBehindAStuckRun(t *testing.T) {
	cases := map[string]struct {
		policy v1alpha1.ConcurrencyPolicy
		reason v1alpha1.Reason
		// wantStalledFrom is empty if the schedule never stalls.
		wantStalledFrom string
	}{
		"Forbid never stalls behind a working run": {policy: forbid, reason: v1alpha1.ReasonWorking},
		"Forbid stalls behind a question when a run is due": {
			policy:          forbid,
			reason:          v1alpha1.ReasonInputRequired,
			wantStalledFrom: "08:00",
		},
		"Forbid stalls behind a suspended run when a run is due": {
			policy:          forbid,
			reason:          v1alpha1.ReasonSuspended,
			wantStalledFrom: "08:00",
		},
		"Forbid stalls behind a run without progress when a run is due": {
			policy:          forbid,
			reason:          v1alpha1.ReasonNoProgress,
			wantStalledFrom: "08:00",
		},
		"Forbid stalls at once behind an unknown outcome": {
			policy:          forbid,
			reason:          v1alpha1.ReasonOutcomeUnknown,
			wantStalledFrom: "07:59",
		},
		"Forbid stalls behind an unreachable agent when a second run is due": {
			policy:          forbid,
			reason:          v1alpha1.ReasonAgentUnreachable,
			wantStalledFrom: "09:00",
		},
		"Forbid stalls behind a busy context when a second run is due": {
			policy:          forbid,
			reason:          v1alpha1.ReasonWaitingForContext,
			wantStalledFrom: "09:00",
		},
		"Replace stalls at once behind an agent error": {
			policy:          replace,
			reason:          v1alpha1.ReasonAgentError,
			wantStalledFrom: "07:59",
		},
		"Replace stalls at once behind a refused cancellation": {
			policy:          replace,
			reason:          v1alpha1.ReasonCancelRefused,
			wantStalledFrom: "07:59",
		},
		"Replace stalls behind a question when a second run is due": {
			policy:          replace,
			reason:          v1alpha1.ReasonInputRequired,
			wantStalledFrom: "09:00",
		},
		"Replace stalls behind a cancellation when a second run is due": {
			policy:          replace,
			reason:          v1alpha1.ReasonCanceling,
			wantStalledFrom: "09:00",
		},
		"Allow stalls at once behind an agent error": {
			policy:          v1alpha1.ConcurrencyAllow,
			reason:          v1alpha1.ReasonAgentError,
			wantStalledFrom: "07:59",
		},
		"Allow never stalls behind a question": {
			policy: v1alpha1.ConcurrencyAllow,
			reason: v1alpha1.ReasonInputRequired,
		},
		"Allow never stalls behind an unreachable agent": {
			policy: v1alpha1.ConcurrencyAllow,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := hourly(t).policy(tc.policy).deadline(time.Minute)
			run := b.run(sevenAM, v1alpha1.PhaseWorking)
			run.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(tc.reason)}}

			for _, clock := range []string{"07:59", "08:00", "08:02", "08:59", "09:00", "09:30"} {
				b.s.Status = b.decide("2026-03-02T"+clock+"Z", run).Status

				want := v1alpha1.ReasonScheduled
				if tc.wantStalledFrom != "" && clock >= tc.wantStalledFrom {
					want = v1alpha1.ReasonRunBlocked
				}
				if got := v1alpha1.ReadyReason(b.s.Status.Conditions); got != want {
					t.Errorf("the reason at %s is %s; want %s", clock, got, want)
				}
			}
		})
	}
}

func TestScheduleIsStalledUntilALaterRunCompletes(t *testing.T) {
	for name, c := range map[string]struct {
		// given returns the runs that exist besides the Unknown run of 08:00.
		given func(b *builder) []*v1alpha1.Delegation
		want  v1alpha1.Reason
	}{
		"a later run that is working leaves it stalled": {
			given: func(b *builder) []*v1alpha1.Delegation {
				return []*v1alpha1.Delegation{b.run("2026-03-02T09:00Z", v1alpha1.PhaseWorking)}
			},
			want: v1alpha1.ReasonRunBlocked,
		},
		"a later run that has failed leaves it stalled": {
			given: func(b *builder) []*v1alpha1.Delegation {
				return []*v1alpha1.Delegation{b.run("2026-03-02T09:00Z", v1alpha1.PhaseFailed)}
			},
			want: v1alpha1.ReasonRunBlocked,
		},
		"an earlier run that completes late leaves it stalled": {
			given: func(b *builder) []*v1alpha1.Delegation {
				earlier := b.run("2026-03-02T07:00Z", v1alpha1.PhaseCompleted)
				earlier.Status.CompletionTime.Time = at(b.t, "2026-03-02T09:10Z")
				return []*v1alpha1.Delegation{earlier}
			},
			want: v1alpha1.ReasonRunBlocked,
		},
		"a later run that has completed ends the stall": {
			given: func(b *builder) []*v1alpha1.Delegation {
				return []*v1alpha1.Delegation{b.run("2026-03-02T09:00Z", v1alpha1.PhaseCompleted)}
			},
			want: v1alpha1.ReasonScheduled,
		},
		"a completed run still counts after it is deleted": {
			given: func(b *builder) []*v1alpha1.Delegation {
				b.s.Status = b.decide("2026-03-02T09:20Z", b.run("2026-03-02T09:00Z", v1alpha1.PhaseCompleted)).Status
				return nil
			},
			want: v1alpha1.ReasonScheduled,
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			runs := append(c.given(b), b.run("2026-03-02T08:00Z", v1alpha1.PhaseUnknown))

			plan := b.decide("2026-03-02T09:30Z", runs...)

			if got := v1alpha1.ReadyReason(plan.Status.Conditions); got != c.want {
				t.Errorf("the reason is %s; want %s", got, c.want)
			}
		})
	}
}

func TestUnsentRunThatAUserCanceledStallsNoSchedule(t *testing.T) {
	b := hourly(t).policy(replace)

	plan := b.decide(eightAM, b.run(sevenAM, v1alpha1.PhaseCanceled))
	if got := v1alpha1.ReadyReason(plan.Status.Conditions); got != v1alpha1.ReasonScheduled {
		t.Errorf("the reason is %s; want Scheduled", got)
	}
}

func TestLastRunPhaseAfterTheRunIsDeleted(t *testing.T) {
	for phase, want := range map[v1alpha1.Phase]v1alpha1.Phase{v1alpha1.PhaseFailed: v1alpha1.PhaseFailed, v1alpha1.PhaseWorking: ""} {
		b := hourly(t)
		earlier := b.run("2026-03-02T07:00Z", v1alpha1.PhaseCompleted)
		b.s.Status = b.decide("2026-03-02T08:20Z", earlier, b.run("2026-03-02T08:00Z", phase)).Status

		if got := b.decide("2026-03-02T08:30Z", earlier).Status.LastRunPhase; got != want {
			t.Errorf("lastRunPhase is %q after a %s run was deleted; want %q", got, phase, want)
		}
	}
}

func TestMessageOfASchedule(t *testing.T) {
	tests := map[string]struct {
		runPhase   v1alpha1.Phase
		runReason  v1alpha1.Reason
		runSummary string
		// want is the beginning of the message.
		want string
	}{
		"doesn't quote a completed run": {
			runPhase: v1alpha1.PhaseCompleted,
			want:     onScheduleMessage,
		},
		"doesn't quote the progress of a run": {
			runPhase:   v1alpha1.PhaseWorking,
			runReason:  v1alpha1.ReasonWorking,
			runSummary: "Reading the ledger",
			want:       onScheduleMessage,
		},
		"doesn't quote a run at a blocking agent": {
			runPhase:   v1alpha1.PhaseSending,
			runReason:  v1alpha1.ReasonAwaitingResponse,
			runSummary: "awaiting the response",
			want:       onScheduleMessage,
		},
		"says that the last run failed": {
			runPhase: v1alpha1.PhaseFailed,
			want:     "last run failed",
		},
		"counts an unmet expectation as a failure": {
			runPhase:  v1alpha1.PhaseFailed,
			runReason: v1alpha1.ReasonExpectationNotMet,
			want:      "last run failed",
		},
		"doesn't call a rejection a failure": {
			runPhase:  v1alpha1.PhaseFailed,
			runReason: v1alpha1.ReasonApprovalRejected,
			want:      "an approver has rejected the last run",
		},
		"quotes a run that can't reach the agent": {
			runPhase:   v1alpha1.PhasePending,
			runReason:  v1alpha1.ReasonAgentUnreachable,
			runSummary: "connection refused",
			want:       "connection refused",
		},
		"quotes the run that stalls it": {
			runPhase:   v1alpha1.PhaseUnknown,
			runReason:  v1alpha1.ReasonOutcomeUnknown,
			runSummary: "response lost",
			want:       "response lost",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			run := b.run(sevenAM, test.runPhase)
			run.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(test.runReason)}}
			run.Status.Summary = test.runSummary

			plan := b.decide("2026-03-02T07:30Z", run)

			expectMessageToBegin(t, plan, test.want)
		})
	}
}

func TestMessageOfAScheduleWhoseRunTakesTooLong(t *testing.T) {
	b := hourly(t).policy(forbid)

	plan := b.decide(eightAM, b.run(sevenAM, v1alpha1.PhaseWorking))

	expectMessageToBegin(t, plan, "run delayed")
}

func TestScheduleStopsQuotingAProblemWhenALaterRunCompletes(t *testing.T) {
	b := hourly(t).policy(v1alpha1.ConcurrencyAllow)
	stuck := b.run(sevenAM, v1alpha1.PhaseUnknown)
	stuck.Status.Summary = "response lost"

	plan := b.decide("2026-03-02T08:30Z", stuck, b.run(eightAM, v1alpha1.PhaseCompleted))

	expectMessageToBegin(t, plan, onScheduleMessage)
}

func expectMessageToBegin(t *testing.T, plan Plan, want string) {
	t.Helper()

	got := meta.FindStatusCondition(plan.Status.Conditions, v1alpha1.ConditionReady).Message
	if !strings.HasPrefix(got, want) {
		t.Errorf("the message is %q; want it to begin with %q", got, want)
	}
}
