// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The same firing is the same message, whatever cluster it is in, and no two firings share one.
func TestMessageID(t *testing.T) {
	b := hourly(t)
	when := at(t, "2026-10-25T02:30+02:00")
	first := newRun(b.s, when)
	if got, want := first.Spec.MessageID, "books/month/2026-10-25T00:30Z"; got != want {
		t.Errorf("messageId %q; want %q", got, want)
	}
	rebuilt := hourly(t).created("2030-01-01T00:00Z").with(func(s *v1alpha1.DelegationSchedule) { s.UID = "u-2" })
	if again := newRun(rebuilt.s, when); again.Spec.MessageID != first.Spec.MessageID || again.Name != first.Name {
		t.Errorf("the rebuilt cluster has %s, %s", again.Name, again.Spec.MessageID)
	}
	ids := map[string]bool{}
	for _, s := range []*v1alpha1.DelegationSchedule{
		b.s,
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Namespace = "tax" }).s,
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Name = "month-2" }).s,
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Spec.MessageIDQualifier = "east" }).s,
		hourly(t).with(func(s *v1alpha1.DelegationSchedule) { s.Name, s.Spec.MessageIDQualifier = "east", "month" }).s,
	} {
		for _, when := range []string{"2026-10-25T02:30+02:00", "2026-10-25T02:30+01:00"} {
			ids[MessageID(s, at(t, when))] = true
		}
	}
	if len(ids) != 10 {
		t.Errorf("%d ids of 10 firings: %v", len(ids), ids)
	}
	long := hourly(t).with(func(s *v1alpha1.DelegationSchedule) {
		s.Namespace, s.Name, s.Spec.MessageIDQualifier = strings.Repeat("n", 63), strings.Repeat("s", 52), strings.Repeat("q", 48)
	})
	if n := len(MessageID(long.s, when)); n > 200 {
		t.Errorf("the longest id has %d characters", n)
	}
}

func TestSentMessageIDHasTheNamespaceOnce(t *testing.T) {
	for name, owner := range map[string]string{
		"agentRef has no namespace": "", "agentRef names the schedule's namespace": "books", "agentRef names another namespace": "agents",
	} {
		t.Run(name, func(t *testing.T) {
			b := hourly(t)
			b.s.Spec.Template.Spec.AgentRef.Namespace = owner
			run := b.decide("2026-03-02T07:00Z").Create
			if got, want := record.Read(run).SentMessageID(), "books/month/2026-03-02T07:00Z"; got != want {
				t.Errorf("the run is sent as %q, want %q", got, want)
			}
			if plan := Decide(Input{Now: at(t, "2026-03-02T07:20Z"), Schedule: b.s, Taken: run}); len(plan.Events) > 0 {
				t.Errorf("a schedule that was created again doesn't recognize the run: %v", plan.Events)
			}
		})
	}
}

func TestNewRun(t *testing.T) {
	b := hourly(t).with(func(s *v1alpha1.DelegationSchedule) {
		s.Spec.Template.Metadata = v1alpha1.RunMetadata{
			Labels:      map[string]string{"team": "books"},
			Annotations: map[string]string{"why": "close"},
		}
	})
	d := newRun(b.s, at(t, "2026-03-02T07:00Z"))
	if d.Name != "month-20260302-0700z" || d.Labels["team"] != "books" || d.Labels[v1alpha1.ScheduleLabel] != "month" ||
		d.Annotations["why"] != "close" || d.Annotations[v1alpha1.ScheduledTimeAnnotation] != "2026-03-02T07:00:00Z" ||
		!metav1.IsControlledBy(d, b.s) {
		t.Errorf("%+v", d.ObjectMeta)
	}
	if _, shared := b.s.Spec.Template.Metadata.Labels[v1alpha1.ScheduleLabel]; shared {
		t.Error("the template was changed")
	}
}

// Only finished runs beyond the limits are deleted.
func TestHistoryLimitsPruneRuns(t *testing.T) {
	const h3, h4, h5, h6, h7 = "2026-03-02T03:00Z", "2026-03-02T04:00Z", "2026-03-02T05:00Z", "2026-03-02T06:00Z", "2026-03-02T07:00Z"
	const done, failed = v1alpha1.PhaseCompleted, v1alpha1.PhaseFailed
	type runs map[string]v1alpha1.Phase
	for _, c := range []struct {
		name               string
		successful, failed int32
		last               string
		runs               runs
		change             func(*v1alpha1.Delegation)
		want               []string
	}{
		{
			name:       "few",
			successful: 3,
			failed:     1,
			last:       h7,
			runs:       runs{h5: done, h6: done, h7: done},
		},
		{
			name:       "too many, the oldest goes",
			successful: 2,
			failed:     1,
			last:       h7,
			runs:       runs{h4: done, h5: done, h6: done, h7: failed},
			want:       []string{h4},
		},
		{
			name:       "failures have their own limit",
			successful: 0,
			failed:     1,
			last:       h7,
			runs:       runs{h3: failed, h4: v1alpha1.PhaseRejected, h5: v1alpha1.PhaseUndelivered, h7: done},
			want:       []string{h3, h4},
		},
		{
			name:       "none kept: the latest stays",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h5: done, h6: failed, h7: done},
			want:       []string{h5, h6},
		},
		{
			name:       "the latest that is on record counts",
			successful: 0,
			failed:     0,
			last:       h6,
			runs:       runs{h5: done, h6: done, h7: done},
			want:       []string{h5},
		},
		{
			name:       "nothing on record: nothing goes",
			successful: 0,
			failed:     0,
			runs:       runs{h5: done, h6: done},
		},
		{
			name:       "unknown is never removed",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h4: v1alpha1.PhaseUnknown, h5: v1alpha1.PhaseUnknown, h7: done},
		},
		{
			name:       "unknown and given up is",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h4: v1alpha1.PhaseUnknown, h7: done},
			change: func(d *v1alpha1.Delegation) {
				if d.Status.Phase == v1alpha1.PhaseUnknown {
					abandoned(d)
				}
			},
			want: []string{h4},
		},
		{
			name:       "at work is not",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h4: v1alpha1.PhaseWorking, h5: v1alpha1.PhaseInputRequired, h6: v1alpha1.PhasePending, h7: done},
		},
		{
			name:       "with a duplicate to cancel it is not",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h4: done, h7: done},
			change: func(d *v1alpha1.Delegation) {
				d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-2"}}
			},
		},
		{
			name:       "deleted already",
			successful: 0,
			failed:     0,
			last:       h7,
			runs:       runs{h4: done, h7: done},
			change: func(d *v1alpha1.Delegation) {
				d.DeletionTimestamp = &metav1.Time{Time: d.CreationTimestamp.Time}
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := hourly(t).history(c.successful, c.failed)
			if c.last != "" {
				b.last(c.last)
			}
			var all, want []*v1alpha1.Delegation
			for when, phase := range c.runs {
				d := b.run(when, phase)
				if c.change != nil {
					c.change(d)
				}
				all = append(all, d)
			}
			for _, when := range c.want {
				want = append(want, b.run(when, done))
			}
			if got := b.decide("2026-03-02T07:30Z", all...); names(sortedRuns(b.s, got.Delete)) != names(summarize(want...)) {
				t.Errorf("removes %s; want %s", names(got.Delete), names(summarize(want...)))
			}
		})
	}
}

func TestRunsArePrunedInTheOrderInWhichTheyFinished(t *testing.T) {
	b := hourly(t).history(2, 0).last("2026-03-02T09:00Z")
	late := b.run("2026-03-02T07:00Z", v1alpha1.PhaseCompleted)
	late.Status.CompletionTime.Time = at(t, "2026-03-02T09:30Z")
	first := b.run("2026-03-02T08:00Z", v1alpha1.PhaseCompleted)

	plan := b.decide("2026-03-02T09:30Z", late, first, b.run("2026-03-02T09:00Z", v1alpha1.PhaseCompleted))
	if len(plan.Delete) != 1 || plan.Delete[0].Name != first.Name {
		t.Errorf("deletes %s; want only %s", names(plan.Delete), first.Name)
	}
}

func TestScheduledTimeInText(t *testing.T) {
	const invalid = string(v1alpha1.ReasonInvalidSpec)
	const others = `{"a":{"b":1}} {{ .Values.x }} ${{ github.sha }} {{range 9999999999}}x{{end}} {{ .ScheduledTimeout }} {{`
	for text, want := range map[string]string{
		`at {{ .ScheduledTime }}`: "at 2026-03-02T08:00:00+01:00",
		`{{.ScheduledTime.Format "January 2006"}}, {{ .ScheduledTime.Format "15:04" }}`: "March 2026, 08:00",
		others:                               others,
		`{{ .ScheduledTime | date "2006" }}`: invalid,
		`{{ (.ScheduledTime.AddDate 0 -1 0).Format "2006" }}`:       invalid,
		`{{ (.ScheduledTime.AddDate 0 0 -2).Format "2006-01-02" }}`: "2026-02-28",
		`{{ .scheduledTime }}`: invalid,
	} {
		b := hourly(t).cron("@hourly", "Europe/Berlin")
		template := b.s.Spec.Template.Spec.Message.Parts[0].Text
		*template = text
		plan := b.decide("2026-03-02T07:20Z")
		got := plan.Status.Conditions[0].Reason
		if plan.Create != nil {
			got = *plan.Create.Spec.Message.Parts[0].Text
		}
		if got != want || *template != text {
			t.Errorf("%s: got %s; want %s; the template is now %s", text, got, want, *template)
		}
	}
}

func TestScheduledTimeInData(t *testing.T) {
	b := hourly(t)
	data := `{"id":9007199254740993,"in":["\\","\"{{ .ScheduledTime.Format \"2006-01\" }}\""]}`
	b.s.Spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Data: &apiextensionsv1.JSON{Raw: []byte(data)}}}
	run := b.decide("2026-03-02T07:00Z").Create
	if got := string(run.Spec.Message.Parts[0].Data.Raw); got != `{"id":9007199254740993,"in":["\\","\"2026-03\""]}` {
		t.Error(got)
	}
	if plan := Decide(Input{Now: at(t, "2026-03-02T07:20Z"), Schedule: b.s, Taken: run}); len(plan.Events) > 0 {
		t.Errorf("the same run counts as another message: %v", plan.Events)
	}
}

func TestManualRunDelaysButDoesNotReplaceScheduledRun(t *testing.T) {
	b := hourly(t).policy(v1alpha1.ConcurrencyForbid).history(0, 0)
	run := b.run("2026-03-02T07:00Z", v1alpha1.PhaseWorking)
	run.Name = "month-99999999"
	if plan := b.decide("2026-03-02T07:01Z", run); plan.Create != nil || plan.Status.LastScheduleTime != nil {
		t.Errorf("while it works: %+v", plan)
	}
	run.Status.Phase = v1alpha1.PhaseCompleted
	if plan := b.decide("2026-03-02T07:02Z", run); plan.Create == nil || len(plan.Delete) > 0 {
		t.Errorf("after its end: %+v", plan)
	}
	if plan := b.decide("2026-03-02T08:01Z", run, b.run("2026-03-02T08:00Z", v1alpha1.PhaseWorking)); len(plan.Delete) != 1 {
		t.Errorf("after the next run began: %+v", plan)
	}
}

func TestRunIsActiveUntilItsRetriesHaveEnded(t *testing.T) {
	b := hourly(t).policy(v1alpha1.ConcurrencyReplace).history(0, 0).last("2026-03-02T08:00Z")
	between, requested := b.run("2026-03-02T07:00Z", v1alpha1.PhasePending), b.run("2026-03-02T07:00Z", v1alpha1.PhaseFailed)
	between.Status.TaskID, between.Status.State = "t-1", v1alpha1.TaskStateFailed
	requested.Spec.RetryRequest = new(record.Read(requested).NextRetryRequest())
	for name, run := range map[string]*v1alpha1.Delegation{"between two retries": between, "after a request for a retry": requested} {
		p := b.decide("2026-03-02T09:00Z", run)
		if p.Create != nil || len(p.Delete) > 0 || len(p.Cancel) != 1 || len(p.Status.Active) != 1 {
			t.Errorf("%s: %+v", name, p)
		}
	}
	requested.Spec.Cancel = true
	if p := b.decide("2026-03-02T09:00Z", requested); p.Create == nil || len(p.Delete) != 1 {
		t.Errorf("after the requested retry was canceled: %+v", p)
	}
}

func TestHistoryLimitSparesANeededRun(t *testing.T) {
	b := hourly(t).history(0, 0).last("2026-03-02T07:00Z")
	needed, other := b.run("2026-03-02T05:00Z", v1alpha1.PhaseCompleted), b.run("2026-03-02T06:00Z", v1alpha1.PhaseCompleted)
	p := Decide(Input{
		Now: at(t, "2026-03-02T07:30Z"), Schedule: b.s, Needed: map[types.UID]bool{needed.UID: true},
		Runs: summarize(needed, other, b.run("2026-03-02T07:00Z", v1alpha1.PhaseCompleted)),
	})
	if len(p.Delete) != 1 || p.Delete[0].Name != other.Name {
		t.Errorf("deletes %s, want only %s", names(p.Delete), other.Name)
	}
}

func TestScheduleAdoptsOnlyItsOwnerlessRuns(t *testing.T) {
	now := metav1.NewTime(at(t, "2026-03-02T07:30Z"))
	type run = *v1alpha1.Delegation
	for _, c := range []struct {
		name   string
		change func(*builder, run)
		want   bool
	}{
		{"a restored run", func(*builder, run) {}, true},
		{"a run of another schedule", func(_ *builder, d run) { d.Labels[v1alpha1.ScheduleLabel] = "other" }, false},
		{"a Delegation without the label", func(_ *builder, d run) { d.Labels = nil }, false},
		{"a Delegation with another controller", func(_ *builder, d run) {
			d.OwnerReferences = []metav1.OwnerReference{{Kind: "Workflow", Name: "month", Controller: new(true)}}
		}, false},
		{"a deleted run", func(_ *builder, d run) { d.DeletionTimestamp = &now }, false},
		{"a run of a deleted schedule", func(b *builder, _ run) { b.s.DeletionTimestamp = &now }, false},
		{"a run that was created under a wrong clock", func(_ *builder, d run) { d.CreationTimestamp.Time = now.AddDate(1, 0, 0) }, false},
	} {
		b := hourly(t)
		d := b.run("2026-03-02T07:00Z", v1alpha1.PhaseWorking)
		d.OwnerReferences = nil
		c.change(b, d)
		if got := CanAdopt(b.s, d, now.Time); got != c.want {
			t.Errorf("%s is adopted: %t, want %t", c.name, got, c.want)
		}
	}
}
