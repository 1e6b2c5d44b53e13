// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The full hours of the day on which the schedule of hourly is created, and the seconds after two of them.
const (
	threeAM = "2026-03-02T03:00Z"
	fourAM  = "2026-03-02T04:00Z"
	fiveAM  = "2026-03-02T05:00Z"
	sixAM   = "2026-03-02T06:00Z"
	sevenAM = "2026-03-02T07:00Z"
	eightAM = "2026-03-02T08:00Z"
	nineAM  = "2026-03-02T09:00Z"

	justAfterSeven = "2026-03-02T07:00:01Z"
	justAfterEight = "2026-03-02T08:00:01Z"
)

// at parses a time with or without seconds, such as 2026-03-29T02:30Z.
func at(t *testing.T, text string) time.Time {
	t.Helper()

	if parsed, err := time.Parse("2006-01-02T15:04Z07:00", text); err == nil {
		return parsed
	}

	parsed, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}

	return parsed
}

// builder builds a schedule of each full hour, made on 2026-03-02 at 06:30.
type builder struct {
	t *testing.T
	s *v1alpha1.DelegationSchedule
}

func hourly(t *testing.T) *builder {
	t.Helper()

	s := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "month", UID: "u-1", Generation: 1}}
	s.CreationTimestamp = metav1.NewTime(at(t, "2026-03-02T06:30Z"))
	s.Spec.Schedule = "0 * * * *"
	s.Spec.Template.Spec.AgentRef.Name = "finance"
	s.Spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Reconcile")}}

	return &builder{t: t, s: s}
}

func (b *builder) cron(schedule, zone string) *builder {
	b.s.Spec.Schedule = schedule
	if zone != "" {
		b.s.Spec.TimeZone = &zone
	}
	return b
}

func (b *builder) created(s string) *builder {
	b.s.CreationTimestamp = metav1.NewTime(at(b.t, s))
	return b
}

func (b *builder) last(s string) *builder {
	b.s.Status.LastScheduleTime = ptr.To(metav1.NewTime(at(b.t, s)))
	return b
}

func (b *builder) missed(s string) *builder {
	b.s.Status.LastMissedTime = ptr.To(metav1.NewTime(at(b.t, s)))
	return b
}

func (b *builder) policy(p v1alpha1.ConcurrencyPolicy) *builder {
	b.s.Spec.ConcurrencyPolicy = p
	return b
}

func (b *builder) deadline(d time.Duration) *builder {
	b.s.Spec.StartingDeadlineSeconds = ptr.To(int64(d / time.Second))
	return b
}

func (b *builder) history(successful, failed int32) *builder {
	b.s.Spec.SuccessfulRunsHistoryLimit = &successful
	b.s.Spec.FailedRunsHistoryLimit = &failed
	return b
}

func (b *builder) suspend() *builder {
	b.s.Spec.Suspend = true
	return b
}

func (b *builder) with(change func(*v1alpha1.DelegationSchedule)) *builder {
	change(b.s)
	return b
}

// run is the run of a time, in a phase.
func (b *builder) run(s string, phase v1alpha1.Phase) *v1alpha1.Delegation {
	when := at(b.t, s)
	d := newRun(b.s, when)
	d.UID = types.UID("uid-" + d.Name)
	d.CreationTimestamp = metav1.NewTime(when)

	d.Status.Phase = phase
	if phase.Finished() {
		d.Status.CompletionTime = ptr.To(metav1.NewTime(when.Add(10 * time.Minute)))
	}
	return d
}

func (b *builder) decide(now string, runs ...*v1alpha1.Delegation) Plan {
	return Decide(Input{Now: at(b.t, now), Schedule: b.s, Runs: summarize(runs...)})
}

func summarize(runs ...*v1alpha1.Delegation) (summaries []*record.Summary) {
	for _, run := range runs {
		summaries = append(summaries, record.Summarize(run))
	}
	return summaries
}

// abandoned is a run that a user abandoned.
func abandoned(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	d.Status.Phase = v1alpha1.PhaseFailed
	d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
	return d
}

func names(runs []*record.Summary) []string {
	var out []string
	for _, run := range runs {
		out = append(out, run.Name)
	}
	return out
}

// askingRun returns a run with a question for each time of day, such as 07:05.
func (b *builder) askingRun(when string, phase v1alpha1.Phase, askedAt ...string) *v1alpha1.Delegation {
	run := b.run(when, phase)
	for _, clock := range askedAt {
		question := v1alpha1.Question{Time: metav1.NewTime(at(b.t, "2026-03-02T"+clock+"Z"))}
		run.Status.Questions = append(run.Status.Questions, question)
	}
	return run
}

func oneRun(when string, phase v1alpha1.Phase) func(*builder) []*v1alpha1.Delegation {
	return func(b *builder) []*v1alpha1.Delegation { return []*v1alpha1.Delegation{b.run(when, phase)} }
}
