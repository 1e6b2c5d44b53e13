// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestScheduleTimes(t *testing.T) {
	cron := func(s string) *unstructured.Unstructured { return scheduled(set(s, "spec", "schedule")) }
	zone := func(s string) *unstructured.Unstructured { return scheduled(set(s, "spec", "timeZone")) }
	const (
		schedule = "spec.schedule"
		timeZone = "spec.timeZone"
	)

	checkManifests(t, []row{
		{name: "accepts five fields", manifest: scheduled()},
		{name: "accepts steps, lists, ranges and names", manifest: cron("*/5,7 6-8 1,15 JAN-mar ?")},
		{name: "accepts the lowest values", manifest: cron("00 0 01 1 0")},
		{name: "accepts the highest values", manifest: cron("59  23 31 12 6")},
		{name: "accepts a step beyond the range", manifest: cron("*/90 0-23/48 * * MON-fri")},
		{name: "refuses minute 60", manifest: cron("60 * * * *"), invalid: schedule},
		{name: "refuses hour 24", manifest: cron("0 24 * * *"), invalid: schedule},
		{name: "refuses day 0", manifest: cron("0 0 0 * *"), invalid: schedule},
		{name: "refuses day 32 in a list", manifest: cron("0 0 1,32,2 * *"), invalid: schedule},
		{name: "refuses month 13", manifest: cron("0 0 1 13 *"), invalid: schedule},
		{name: "refuses a weekday as the month", manifest: cron("0 0 * MON *"), invalid: schedule},
		{name: "refuses a range that ends at weekday 7", manifest: cron("0 0 * * 1-7"), invalid: schedule},
		{name: "accepts @hourly", manifest: cron("@hourly")},
		{name: "refuses @every", manifest: cron("@every 5m"), invalid: schedule},
		{name: "refuses an unknown descriptor", manifest: cron("@fortnightly"), invalid: schedule},
		{name: "refuses four fields", manifest: cron("6 1 * *"), invalid: schedule},
		{name: "refuses six fields", manifest: cron("0 30 6 1 * *"), invalid: schedule},
		{name: "refuses a zone in the schedule", manifest: cron("TZ=Europe/Berlin 30 6 1 * *"), invalid: schedule},
		{name: "refuses CRON_TZ without fields", manifest: cron("CRON_TZ=0"), invalid: schedule},
		{name: "refuses a line break", manifest: cron("30 6 1 *\n*"), invalid: schedule},
		{name: "refuses an empty schedule", manifest: cron(""), invalid: schedule},
		{name: "refuses a missing schedule", manifest: scheduled(unset("spec", "schedule")), invalid: schedule},
		{name: "refuses an overlong schedule", manifest: cron(strings.Repeat("1,", 130) + "1 * * * *"), invalid: schedule},
		{name: "accepts a zone", manifest: zone("Europe/Berlin")},
		{name: "accepts a long zone", manifest: zone("America/Argentina/ComodRivadavia")},
		{name: "accepts a zone with an offset", manifest: zone("Etc/GMT+5")},
		{name: "refuses an unknown zone", manifest: zone("CEST"), invalid: timeZone},
		{name: "refuses the machine's zone", manifest: zone("Local"), invalid: timeZone},
		{name: "refuses a relative path as zone", manifest: zone("../../etc/passwd"), invalid: timeZone},
		{name: "refuses an absolute path as zone", manifest: zone("/etc/localtime"), invalid: timeZone},
		{name: "refuses an empty zone", manifest: zone(""), invalid: timeZone},
	})
}

func TestScheduleLimitsSchema(t *testing.T) {
	spec := func(v any, field string) *unstructured.Unstructured { return scheduled(set(v, "spec", field)) }

	checkManifests(t, []row{
		{name: "accepts the concurrencyPolicy Replace", manifest: spec("Replace", "concurrencyPolicy")},
		{name: "refuses an unknown concurrencyPolicy", manifest: spec("Queue", "concurrencyPolicy"), invalid: "spec.concurrencyPolicy"},
		{
			name:     "refuses startingDeadlineSeconds 0",
			manifest: spec(int64(0), "startingDeadlineSeconds"),
			invalid:  "spec.startingDeadlineSeconds",
		},
		{name: "accepts startingDeadlineSeconds 1", manifest: spec(int64(1), "startingDeadlineSeconds")},
		{name: "accepts history limit 0", manifest: spec(int64(0), "successfulRunsHistoryLimit")},
		{
			name:     "refuses a negative history limit",
			manifest: spec(int64(-1), "failedRunsHistoryLimit"),
			invalid:  "spec.failedRunsHistoryLimit",
		},
		{name: "accepts a qualifier", manifest: spec("east-1", "messageIdQualifier")},
		{name: "refuses a qualifier with a slash", manifest: spec("a/b", "messageIdQualifier"), invalid: "spec.messageIdQualifier"},
		{name: "accepts the longest name", manifest: scheduled(set(strings.Repeat("s", 52), "metadata", "name"))},
		{name: "refuses a name of 53 characters", manifest: scheduled(set(strings.Repeat("s", 53), "metadata", "name")), invalid: "<nil>"},
	})
}

func TestScheduleTemplate(t *testing.T) {
	spec := func(v any, field string) *unstructured.Unstructured {
		return scheduled(set(v, "spec", "template", "spec", field))
	}
	metadata := func(v map[string]any, field string) *unstructured.Unstructured {
		return scheduled(set(v, "spec", "template", "metadata", field))
	}
	const template = "spec.template.spec."

	checkManifests(t, []row{
		{name: "accepts a retry policy", manifest: spec(object("limit", int64(2)), "retry")},
		{
			name:     "refuses a TTL of 59 seconds",
			manifest: spec(int64(59), "ttlSecondsAfterFinished"),
			invalid:  template + "ttlSecondsAfterFinished",
		},
		{name: "accepts a TTL of 60 seconds", manifest: spec(int64(60), "ttlSecondsAfterFinished")},
		{name: "accepts a reference in refines", manifest: spec([]any{object("name", "d")}, "refines")},
		{name: "accepts suspend set to true", manifest: spec(true, "suspend")},
		{name: "refuses a message without parts", manifest: spec(object("parts", []any{}), "message"), invalid: template + "message.parts"},
		{name: "accepts labels", manifest: metadata(object("team", "books"), "labels")},
		{
			name:     "refuses the operator's label",
			manifest: metadata(object(v1alpha1.ScheduleLabel, "other"), "labels"),
			invalid:  "spec.template.metadata.labels",
		},
		{
			name:     "refuses a label of 64 characters",
			manifest: metadata(object("team", strings.Repeat("b", 64)), "labels"),
			invalid:  "spec.template.metadata.labels",
		},
		{
			name:     "refuses an annotation above 256 KiB",
			manifest: metadata(object("why", strings.Repeat("c", 262145)), "annotations"),
			invalid:  "spec.template.metadata.annotations",
		},
		{name: "accepts annotations", manifest: metadata(object("why", "close"), "annotations")},
		{
			name:     "refuses a forged journal",
			manifest: metadata(object(v1alpha1.JournalAnnotation, "{}"), "annotations"),
			invalid:  "spec.template.metadata.annotations",
		},
		{name: "refuses no template", manifest: scheduled(unset("spec", "template")), invalid: "spec.template"},
	})
}

// The template is a JobSpec. It lacks the fields of a Delegation that are about one particular message.
func TestScheduleTemplateHasNoFieldsOfOneMessage(t *testing.T) {
	s := cluster.Space(t)
	for field, value := range map[string]any{
		"messageId":    "m-1",
		"attempted":    true,
		"continues":    object("name", "d"),
		"cancel":       true,
		"notBefore":    "2026-10-01T00:00:00Z",
		"notAfter":     "2026-10-01T00:00:00Z",
		"resolution":   object("action", "Abandon"),
		"retryRequest": retryRequest(1),
	} {
		t.Run("refuses "+field, func(t *testing.T) {
			err := tryCreate(t, s, scheduled(set(value, "spec", "template", "spec", field)))

			assert.Contains(t, "the error", fmt.Sprint(err), `unknown field "spec.template.spec.`+field+`"`)
		})
	}
}

// A schedule and its template are mutable, except for the field that goes into messageIds.
func TestScheduleUpdates(t *testing.T) {
	s := cluster.Space(t)
	tests := map[string]struct {
		update  change
		invalid string
	}{
		"accepts another schedule":    {update: set("0 7 * * *", "spec", "schedule")},
		"accepts another message":     {update: templateText("Reconcile it all")},
		"accepts another agentRef":    {update: set("other", "spec", "template", "spec", "agentRef", "name")},
		"refuses another qualifier":   {update: set("west", "spec", "messageIdQualifier"), invalid: "spec.messageIdQualifier"},
		"refuses a removed qualifier": {update: unset("spec", "messageIdQualifier"), invalid: "spec.messageIdQualifier"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			u := scheduled(set("east", "spec", "messageIdQualifier"))

			err := createAndUpdate(t, s, u, tt.update)

			requireVerdict(t, err, tt.invalid)
		})
	}
}

func TestScheduleDefaults(t *testing.T) {
	s := cluster.Space(t)
	morning := s.Schedule("0 7 * * *", s.Delegation("morning").Build())

	s.Create(morning)

	want := morning.Spec.DeepCopy()
	want.ConcurrencyPolicy = v1alpha1.ConcurrencyAllow
	want.SuccessfulRunsHistoryLimit = new(int32(30))
	want.FailedRunsHistoryLimit = new(int32(30))
	want.Template.Spec.DeletionPolicy = v1alpha1.DeletionCancel
	want.TimeZone = nil
	want.StartingDeadlineSeconds = nil
	if diff := cmp.Diff(want, &morning.Spec); diff != "" {
		t.Errorf("unexpected defaults (-want +got):\n%s", diff)
	}
}

func TestScheduleSampleAppliesAsItIs(t *testing.T) {
	cluster.Space(t).Kubectl("apply", "--dry-run=server", "-f", harness.Root(t)+"/config/samples/schedule.yaml")
}

func templateText(text string) change {
	return set([]any{object("text", text)}, "spec", "template", "spec", "message", "parts")
}
