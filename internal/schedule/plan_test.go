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

const (
	forbid  = v1alpha1.ConcurrencyForbid
	replace = v1alpha1.ConcurrencyReplace
)

func TestDecide(t *testing.T) {
	cases := map[string]struct {
		schedule *builder
		now      string
		runs     func(*builder) []*v1alpha1.Delegation
		want     wantPlan
	}{
		"waits until a run is due": {
			schedule: hourly(t),
			now:      "2026-03-02T06:59Z",
			want:     wantPlan{next: sevenAM, until: sevenAM, reason: v1alpha1.ReasonScheduled},
		},
		"creates a run in the second in which it is due": {
			schedule: hourly(t),
			now:      sevenAM,
			want:     wantPlan{create: sevenAM, next: eightAM, until: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"records a run that exists": {
			schedule: hourly(t),
			now:      justAfterSeven,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: sevenAM, next: eightAM, until: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"doesn't repeat a recorded run that was deleted": {
			schedule: hourly(t).last(sevenAM),
			now:      justAfterSeven,
			want:     wantPlan{last: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"doesn't repeat a deleted run if an older one is left": {
			schedule: hourly(t).last(sevenAM),
			now:      justAfterSeven,
			runs:     oneRun(sixAM, v1alpha1.PhaseFailed),
			want:     wantPlan{last: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"doesn't catch up on runs from before its creation": {
			schedule: hourly(t).created(justAfterSeven),
			now:      "2026-03-02T07:00:02Z",
			want:     wantPlan{next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"doesn't repeat a run after the clock was set back": {
			schedule: hourly(t).last(sevenAM),
			now:      "2026-03-02T06:55Z",
			want:     wantPlan{last: sevenAM, next: sevenAM, reason: v1alpha1.ReasonScheduled},
		},
		"stalls if the last run is far ahead of the clock": {
			schedule: hourly(t).last(nineAM),
			now:      justAfterSeven,
			want: wantPlan{
				last:    nineAM,
				next:    "2026-03-02T10:00Z",
				until:   "2026-03-02T08:50Z",
				reason:  v1alpha1.ReasonClockSkew,
				stalled: true,
			},
		},
		"stalls if a missed run is far ahead of the clock": {
			schedule: hourly(t).last(sevenAM).missed("2027-03-02T07:00Z"),
			now:      justAfterEight,
			want: wantPlan{
				last:    sevenAM,
				missed:  "2027-03-02T07:00Z",
				next:    "2027-03-02T08:00Z",
				until:   "2027-03-02T06:50Z",
				reason:  v1alpha1.ReasonClockSkew,
				stalled: true,
			},
		},
		"stalls if its creation is far ahead of the clock": {
			schedule: hourly(t).created(nineAM),
			now:      justAfterSeven,
			want: wantPlan{
				next:    "2026-03-02T10:00Z",
				until:   "2026-03-02T08:50Z",
				reason:  v1alpha1.ReasonClockSkew,
				stalled: true,
			},
		},
		"creates only the latest of several late runs": {
			schedule: hourly(t),
			now:      "2026-03-02T09:10Z",
			want: wantPlan{
				create: nineAM,
				missed: eightAM,
				next:   "2026-03-02T10:00Z",
				event:  EventRunMissed,
				reason: v1alpha1.ReasonScheduled,
			},
		},
		"creates only the latest run after years": {
			schedule: hourly(t).created("1990-01-01T00:00Z"),
			now:      "2026-03-02T09:10Z",
			want: wantPlan{
				create: nineAM,
				missed: eightAM,
				next:   "2026-03-02T10:00Z",
				event:  EventRunMissed,
				reason: v1alpha1.ReasonScheduled,
			},
		},
		"creates a run within its starting deadline": {
			schedule: hourly(t).deadline(time.Minute),
			now:      "2026-03-02T07:00:59Z",
			want:     wantPlan{create: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"misses a run after its starting deadline": {
			schedule: hourly(t).deadline(time.Minute),
			now:      "2026-03-02T07:01:01Z",
			want:     wantPlan{missed: sevenAM, next: eightAM, event: EventRunMissed, reason: v1alpha1.ReasonScheduled},
		},
		"reports a missed run once": {
			schedule: hourly(t).deadline(time.Minute).missed(sevenAM),
			now:      "2026-03-02T07:02Z",
			want:     wantPlan{missed: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"doesn't start a missed run after the deadline was extended": {
			schedule: hourly(t).deadline(time.Hour).missed(sevenAM),
			now:      "2026-03-02T07:02Z",
			want:     wantPlan{missed: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"considers only the latest run after a restore of an old status": {
			schedule: hourly(t).created("2020-01-01T00:00Z").deadline(time.Minute),
			now:      "2026-03-02T07:30Z",
			want:     wantPlan{missed: sevenAM, next: eightAM, event: EventRunMissed, reason: v1alpha1.ReasonScheduled},
		},
		"creates nothing while it is suspended": {
			schedule: hourly(t).suspend(),
			now:      justAfterSeven,
			want:     wantPlan{reason: v1alpha1.ReasonScheduleSuspended},
		},
		"stalls on an unknown time zone": {
			schedule: hourly(t).cron("0 * * * *", "Europe/Atlantis"),
			now:      justAfterSeven,
			want:     wantPlan{reason: v1alpha1.ReasonInvalidSpec, message: "unknown time zone", stalled: true},
		},
		"stalls on an invalid cron expression": {
			schedule: hourly(t).cron("61 * * * *", ""),
			now:      justAfterSeven,
			want:     wantPlan{reason: v1alpha1.ReasonInvalidSpec, message: "invalid spec.schedule", stalled: true},
		},
		"stalls on a date that never comes": {
			schedule: hourly(t).cron("0 0 31 2 *", ""),
			now:      justAfterSeven,
			want:     wantPlan{reason: v1alpha1.ReasonInvalidSpec, message: "matches no date", stalled: true},
		},
		"Allow creates a run beside an active one": {
			schedule: hourly(t).last(sevenAM),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{create: eightAM, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Forbid waits for the active run": {
			schedule: hourly(t).last(sevenAM).policy(forbid),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: sevenAM, next: nineAM, until: nineAM, reason: v1alpha1.ReasonScheduled, message: "is waiting for"},
		},
		"Forbid waits until the starting deadline": {
			schedule: hourly(t).last(sevenAM).policy(forbid).deadline(time.Minute),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: sevenAM, next: nineAM, until: "2026-03-02T08:01:01Z", reason: v1alpha1.ReasonScheduled},
		},
		"Forbid creates the run once the earlier one has ended": {
			schedule: hourly(t).last(sevenAM).policy(forbid),
			now:      "2026-03-02T08:20Z",
			runs:     oneRun(sevenAM, v1alpha1.PhaseFailed),
			want:     wantPlan{create: eightAM, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Forbid doesn't wait for the due run itself": {
			schedule: hourly(t).policy(forbid),
			now:      justAfterEight,
			runs:     oneRun(eightAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: eightAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Forbid stalls behind an unknown outcome": {
			schedule: hourly(t).last(sevenAM).policy(forbid),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseUnknown),
			want:     wantPlan{last: sevenAM, next: nineAM, reason: v1alpha1.ReasonRunBlocked, stalled: true},
		},
		"Forbid misses a run whose deadline passes behind an unknown outcome": {
			schedule: hourly(t).last(sevenAM).policy(forbid).deadline(time.Minute),
			now:      "2026-03-02T08:01:02Z",
			runs:     oneRun(sevenAM, v1alpha1.PhaseUnknown),
			want: wantPlan{
				last:    sevenAM,
				missed:  eightAM,
				next:    nineAM,
				event:   EventRunMissed,
				reason:  v1alpha1.ReasonRunBlocked,
				stalled: true,
			},
		},
		"Forbid stays stalled after it has missed a run behind an unknown outcome": {
			schedule: hourly(t).last(sevenAM).missed(eightAM).policy(forbid).deadline(time.Minute),
			now:      "2026-03-02T08:59:02Z",
			runs:     oneRun(sevenAM, v1alpha1.PhaseUnknown),
			want:     wantPlan{last: sevenAM, missed: eightAM, next: nineAM, reason: v1alpha1.ReasonRunBlocked, stalled: true},
		},
		"Allow stalls on an unknown outcome, but creates the run": {
			schedule: hourly(t).last(sevenAM),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseUnknown),
			want:     wantPlan{create: eightAM, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonRunBlocked, stalled: true},
		},
		"Forbid creates the run once a user has abandoned the earlier one": {
			schedule: hourly(t).last(sevenAM).policy(forbid),
			now:      justAfterEight,
			runs: func(b *builder) []*v1alpha1.Delegation {
				return []*v1alpha1.Delegation{abandoned(b.run(sevenAM, ""))}
			},
			want: wantPlan{create: eightAM, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Replace cancels the active run and waits": {
			schedule: hourly(t).last(sevenAM).policy(replace),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want: wantPlan{
				cancel:  []string{sevenAM},
				last:    sevenAM,
				next:    nineAM,
				reason:  v1alpha1.ReasonScheduled,
				message: "is waiting for",
			},
		},
		"Replace doesn't cancel a run twice": {
			schedule: hourly(t).last(sevenAM).policy(replace),
			now:      justAfterEight,
			runs: func(b *builder) []*v1alpha1.Delegation {
				d := b.run(sevenAM, v1alpha1.PhaseWorking)
				d.Spec.Cancel = true
				return []*v1alpha1.Delegation{d}
			},
			want: wantPlan{last: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled, message: "is waiting for"},
		},
		"Replace creates the run once the earlier one is canceled": {
			schedule: hourly(t).last(sevenAM).policy(replace),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseCanceled),
			want:     wantPlan{create: eightAM, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Replace doesn't cancel the due run itself": {
			schedule: hourly(t).policy(replace),
			now:      justAfterEight,
			runs:     oneRun(eightAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: eightAM, next: nineAM, reason: v1alpha1.ReasonScheduled},
		},
		"Replace cancels nothing while nothing is due": {
			schedule: hourly(t).last(sevenAM).policy(replace),
			now:      justAfterSeven,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"Replace cancels nothing while it is suspended": {
			schedule: hourly(t).last(sevenAM).policy(replace).suspend(),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseWorking),
			want:     wantPlan{last: sevenAM, reason: v1alpha1.ReasonScheduleSuspended},
		},
		"Replace cancels a run with an unknown outcome and stalls": {
			schedule: hourly(t).last(sevenAM).policy(replace),
			now:      justAfterEight,
			runs:     oneRun(sevenAM, v1alpha1.PhaseUnknown),
			want:     wantPlan{cancel: []string{sevenAM}, last: sevenAM, next: nineAM, reason: v1alpha1.ReasonRunBlocked, stalled: true},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var runs []*v1alpha1.Delegation
			if tc.runs != nil {
				runs = tc.runs(tc.schedule)
			}

			plan := tc.schedule.decide(tc.now, runs...)

			checkPlan(t, tc.schedule, plan, tc.want)
		})
	}
}

func TestScheduleReportsARunThatAsks(t *testing.T) {
	const (
		notDue = "2026-03-02T07:30Z"
		waits  = "a run asks: month-20260302-0700z has been waiting for a reply since 2026-03-02T07:05:00Z"
	)
	type runs = []*v1alpha1.Delegation

	cases := map[string]struct {
		policy      v1alpha1.ConcurrencyPolicy
		now         string
		runs        runs
		wantReason  v1alpha1.Reason
		wantMessage string
	}{
		"Allow reports the question": {
			now:         notDue,
			runs:        runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05")},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits,
		},
		"Allow reports the question while a run is due": {
			now:         justAfterEight,
			runs:        runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05")},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits,
		},
		"Forbid adds that no other run starts": {
			policy:      forbid,
			now:         notDue,
			runs:        runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05")},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits + "; no other run starts until it finishes",
		},
		"Replace adds that the next run cancels it": {
			policy:      replace,
			now:         justAfterEight,
			runs:        runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05")},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits + "; the next run cancels it",
		},
		"a request for credentials counts as a question": {
			now:         notDue,
			runs:        runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseAuthRequired, "07:05")},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits,
		},
		"the oldest open question is named": {
			now: notDue,
			runs: runs{
				hourly(t).askingRun(sixAM, v1alpha1.PhaseInputRequired, "06:05", "07:10"),
				hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05"),
			},
			wantReason:  v1alpha1.ReasonRunAsks,
			wantMessage: waits + ", the longest of 2 waiting runs",
		},
		"a closed question isn't reported": {
			policy:     forbid,
			now:        notDue,
			runs:       runs{hourly(t).askingRun(sevenAM, v1alpha1.PhaseWorking, "07:05")},
			wantReason: v1alpha1.ReasonScheduled,
		},
		"an Unknown blocker takes precedence": {
			policy: forbid,
			now:    justAfterEight,
			runs: runs{
				hourly(t).askingRun(sixAM, v1alpha1.PhaseUnknown),
				hourly(t).askingRun(sevenAM, v1alpha1.PhaseInputRequired, "07:05"),
			},
			wantReason: v1alpha1.ReasonRunBlocked,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			plan := hourly(t).policy(tc.policy).decide(tc.now, tc.runs...)

			ready := readyCondition(t, plan)
			if ready.Reason != string(tc.wantReason) {
				t.Errorf("the reason is %s, want %s", ready.Reason, tc.wantReason)
			}
			if !strings.HasPrefix(ready.Message, tc.wantMessage) {
				t.Errorf("the message is %q, want the prefix %q", ready.Message, tc.wantMessage)
			}
			isOnlyReady := ready.Status == metav1.ConditionTrue && len(plan.Status.Conditions) == 1
			if tc.wantReason == v1alpha1.ReasonRunAsks && !isOnlyReady {
				t.Errorf("the conditions are %+v, want only Ready=True", plan.Status.Conditions)
			}
		})
	}
}

func TestDeletedScheduleCreatesAndDeletesNothing(t *testing.T) {
	b := hourly(t).history(0, 0).last(sevenAM)
	b.s.DeletionTimestamp = &metav1.Time{Time: at(t, "2026-03-02T07:30Z")}

	plan := b.decide(justAfterEight, b.run(fiveAM, v1alpha1.PhaseCompleted))

	checkCreatesNoRun(t, plan)
	checkDeletes(t, plan)
	if !plan.Until.IsZero() {
		t.Errorf("the plan holds until %s, want no time", plan.Until)
	}
}

func TestAnotherDelegationHasTheNameOfTheRun(t *testing.T) {
	cases := map[string]struct {
		given func(taken *v1alpha1.Delegation)
		want  wantPlan
	}{
		"the same message counts as the run": {
			given: func(*v1alpha1.Delegation) {},
			want:  wantPlan{last: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled},
		},
		"another body counts as the run, and is reported": {
			given: func(taken *v1alpha1.Delegation) {
				taken.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Something else")}}
			},
			want: wantPlan{last: sevenAM, next: eightAM, event: EventOtherBody, reason: v1alpha1.ReasonScheduled},
		},
		"another messageId means that the run is missed": {
			given: func(taken *v1alpha1.Delegation) {
				taken.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Something else")}}
				taken.Spec.MessageID = "m-71"
			},
			want: wantPlan{missed: sevenAM, next: eightAM, event: EventRunMissed, reason: v1alpha1.ReasonScheduled},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			taken := b.run(sevenAM, v1alpha1.PhaseWorking)
			tc.given(taken)

			plan := Decide(Input{Now: at(t, justAfterSeven), Schedule: b.s, Taken: taken})

			checkPlan(t, b, plan, tc.want)
		})
	}
}

func TestClockSkewMessageNamesTheFutureTime(t *testing.T) {
	plan := hourly(t).last(sevenAM).missed("2027-03-02T07:00Z").decide(justAfterEight)

	const want = "clock skew: the last missed run was due at 2027-03-02T07:00:00Z, "
	if got := readyCondition(t, plan).Message; !strings.HasPrefix(got, want) {
		t.Errorf("the message is %q, want the prefix %q", got, want)
	}
}

func TestEventNamesTheMissedRuns(t *testing.T) {
	const want = "the run of 2026-03-02T08:00:00Z was missed: a later run starts instead; so were all runs since 2026-03-02T07:00:00Z"

	events := hourly(t).decide("2026-03-02T09:10Z").Events

	if len(events) != 1 || events[0].Message != want {
		t.Errorf("the events are %+v, want one with the message %q", events, want)
	}
}

func TestInvalidRunStallsTheSchedule(t *testing.T) {
	b := hourly(t)

	plan := Decide(Input{Now: at(t, justAfterSeven), Schedule: b.s, Refused: &Refusal{Message: "label", Invalid: true}})

	checkPlan(t, b, plan, wantPlan{next: eightAM, reason: v1alpha1.ReasonInvalidSpec, message: "the API server refuses", stalled: true})
}

func TestTemporaryRefusalOfARunLeavesTheScheduleReconciling(t *testing.T) {
	plan := Decide(Input{Now: at(t, justAfterSeven), Schedule: hourly(t).s, Refused: &Refusal{Message: "label"}})

	checkCreatesNoRun(t, plan)
	if !meta.IsStatusConditionTrue(plan.Status.Conditions, v1alpha1.ConditionReconciling) {
		t.Errorf("the conditions are %+v, want Reconciling=True", plan.Status.Conditions)
	}
}

func TestEditOfTheTimesCountsFromTheEdit(t *testing.T) {
	const (
		ran    = "2026-03-03T06:00Z"
		edited = "2026-03-03T12:00Z"
	)

	cases := map[string]struct {
		cron     string
		zone     string
		wantNext string
	}{
		"a time that has passed today is tomorrow":           {cron: "0 9 * * *", wantNext: "2026-03-04T09:00Z"},
		"a time that has passed in the new zone is tomorrow": {cron: "0 6 * * *", zone: "America/New_York", wantNext: "2026-03-04T11:00Z"},
		"a time that is still to come is today":              {cron: "0 13 * * *", wantNext: "2026-03-03T13:00Z"},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := hourly(t).cron("0 6 * * *", "").last(ran)
			b.s.Status = b.decide("2026-03-03T07:00Z").Status

			b.cron(tc.cron, tc.zone)
			for _, now := range []string{edited, "2026-03-03T12:30Z"} {
				plan := b.decide(now)
				checkPlan(t, b, plan, wantPlan{last: ran, next: tc.wantNext, reason: v1alpha1.ReasonScheduled})
				b.s.Status = plan.Status
			}

			plan := b.decide(tc.wantNext)
			checkCreatesRun(t, plan)
			if got := formatMinute(plan.Status.Internal.LastEditTime); got != edited {
				t.Errorf("lastEditTime is %s, want %s", got, edited)
			}
		})
	}
}

func TestOtherEditsSkipNoRun(t *testing.T) {
	b := hourly(t)
	b.s.Status = b.decide("2026-03-02T06:45Z").Status

	b.s.Generation++
	plan := b.cron("0 * * * *", "UTC").policy(forbid).decide("2026-03-02T07:10Z")

	checkCreatesRun(t, plan)
}

func TestRunDatedLongAfterItsCreationIsNotTheLastRun(t *testing.T) {
	b := hourly(t)
	future := b.run("2036-03-02T07:00Z", v1alpha1.PhaseWorking)
	future.CreationTimestamp = metav1.NewTime(at(t, "2026-03-02T06:40Z"))

	plan := b.decide(sevenAM, future)

	checkPlan(t, b, plan, wantPlan{create: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled})
}

// The manager's clock may be a little ahead of the API server's.
func TestRunCreatedSlightlyEarlyIsTheLastRun(t *testing.T) {
	b := hourly(t)
	early := b.run(sevenAM, v1alpha1.PhaseWorking)
	early.CreationTimestamp = metav1.NewTime(at(t, "2026-03-02T06:56Z"))

	plan := b.decide(sevenAM, early)

	checkPlan(t, b, plan, wantPlan{last: sevenAM, next: eightAM, reason: v1alpha1.ReasonScheduled})
}

// Without the admission policy, a user can give the label and the owner to a Delegation long before the run is due.
func TestRunThatWasCreatedInAdvanceCountsAsMissed(t *testing.T) {
	b := hourly(t)
	forged := b.run(sevenAM, v1alpha1.PhaseCanceled)
	forged.CreationTimestamp = metav1.NewTime(at(t, "2026-03-02T06:40Z"))

	plan := Decide(Input{Now: at(t, sevenAM), Schedule: b.s, Runs: summarize(forged), Taken: forged})

	checkPlan(t, b, plan, wantPlan{missed: sevenAM, next: eightAM, event: EventRunMissed, reason: v1alpha1.ReasonScheduled})
}

func TestRunWhoseMessageIDWasTakenIsReportedOnce(t *testing.T) {
	b := hourly(t).policy(forbid)
	run := b.run(sevenAM, v1alpha1.PhaseRejected)
	run.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForForce

	first := b.decide("2026-03-02T07:01Z", run)
	b.s.Status = first.Status
	second := b.decide(eightAM, run)

	checkPlan(t, b, first, wantPlan{last: sevenAM, missed: sevenAM, next: eightAM, event: EventRunMissed, reason: v1alpha1.ReasonScheduled})
	checkPlan(t, b, second, wantPlan{create: eightAM, last: sevenAM, missed: sevenAM, next: nineAM, reason: v1alpha1.ReasonScheduled})
}
