// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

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
		`{{ .scheduledTime }}`:                          invalid,
		`{{ .ScheduledTime.Format "%Y-%m-%d" }}`:        invalid,
		`{{ .ScheduledTime.Format "YYYY" }}`:            invalid,
		`{{ .ScheduledTime.Format "dd.MM.2006" }}`:      invalid,
		`{{ .ScheduledTime.Format "summary of 2006" }}`: "summary of 2026",
	} {
		t.Run(text, func(t *testing.T) {
			b := hourly(t).cron("@hourly", "Europe/Berlin")
			template := b.s.Spec.Template.Spec.Message.Parts[0].Text
			*template = text

			plan := b.decide("2026-03-02T07:20Z")

			got := plan.Status.Conditions[0].Reason
			if plan.Create != nil {
				got = *plan.Create.Spec.Message.Parts[0].Text
			}
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if *template != text {
				t.Errorf("the template is now %q, want it unchanged", *template)
			}
		})
	}
}

func TestScheduledTimeInData(t *testing.T) {
	b := hourly(t)
	data := `{"id":9007199254740993,"in":["\\","\"{{ .ScheduledTime.Format \"2006-01\" }}\""]}`
	b.s.Spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Data: &apiextensionsv1.JSON{Raw: []byte(data)}}}

	run := b.decide(sevenAM).Create

	const want = `{"id":9007199254740993,"in":["\\","\"2026-03\""]}`
	if got := string(run.Spec.Message.Parts[0].Data.Raw); got != want {
		t.Errorf("the data is %s, want %s", got, want)
	}
	if plan := Decide(Input{Now: at(t, "2026-03-02T07:20Z"), Schedule: b.s, Taken: run}); len(plan.Events) > 0 {
		t.Errorf("the same run counts as another message: %v", plan.Events)
	}
}

func TestRunHasTheExpectationOfItsTemplateAsWritten(t *testing.T) {
	const text = "{{ .ScheduledTime }}"
	b := hourly(t)
	b.s.Spec.Template.Spec.Expect = &v1alpha1.Expectation{Text: text}

	run := b.decide(sevenAM).Create

	if got := run.Spec.Expect; got == nil || got.Text != text {
		t.Errorf("the run expects %+v, want the text %q", got, text)
	}
}

func TestScheduleWithAnOversizedExpectationIsInvalid(t *testing.T) {
	b := hourly(t)
	pattern := `{"a":"` + strings.Repeat("x", 8<<10) + `"}`
	b.s.Spec.Template.Spec.Expect = &v1alpha1.Expectation{Data: &apiextensionsv1.JSON{Raw: []byte(pattern)}}

	plan := b.decide(sevenAM)

	if got := v1alpha1.ReadyReason(plan.Status.Conditions); got != v1alpha1.ReasonInvalidSpec || plan.Create != nil {
		t.Errorf("got the reason %s and the run %v, want InvalidSpec and no run", got, plan.Create)
	}
	expectMessageToBegin(t, plan, "expectation too large: spec.template.spec.expect has more than 8 KiB")
}
