// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// scheduled builds the manifest of a small, valid DelegationSchedule, and changes it.
func scheduled(changes ...change) *unstructured.Unstructured {
	u := manifest("DelegationSchedule", map[string]any{
		"schedule": "30 6 1 * *",
		"template": part("spec", part(
			"agentRef", part("name", "finance"),
			"message", part("parts", []any{part("text", "Reconcile the last month")}),
		)),
	}, changes)
	return u
}

func TestScheduleTimes(t *testing.T) {
	cron := func(s string) *unstructured.Unstructured { return scheduled(set(s, "spec", "schedule")) }
	zone := func(s string) *unstructured.Unstructured { return scheduled(set(s, "spec", "timeZone")) }
	const schedule, timeZone = "spec.schedule", "spec.timeZone"
	run(t, []row{
		{name: "five fields", manifest: scheduled()},
		{name: "steps, lists, ranges and names", manifest: cron("*/5,7 6-8 1,15 JAN-mar ?")},
		{name: "the lowest values", manifest: cron("00 0 01 1 0")},
		{name: "the highest values", manifest: cron("59  23 31 12 6")},
		{name: "a step beyond the range", manifest: cron("*/90 0-23/48 * * MON-fri")},
		{name: "minute 60", manifest: cron("60 * * * *"), field: schedule},
		{name: "hour 24", manifest: cron("0 24 * * *"), field: schedule},
		{name: "day 0", manifest: cron("0 0 0 * *"), field: schedule},
		{name: "day 32 in a list", manifest: cron("0 0 1,32,2 * *"), field: schedule},
		{name: "month 13", manifest: cron("0 0 1 13 *"), field: schedule},
		{name: "a weekday as the month", manifest: cron("0 0 * MON *"), field: schedule},
		{name: "a range that ends at weekday 7", manifest: cron("0 0 * * 1-7"), field: schedule},
		{name: "@hourly", manifest: cron("@hourly")},
		{name: "@every", manifest: cron("@every 5m"), field: schedule},
		{name: "an unknown descriptor", manifest: cron("@fortnightly"), field: schedule},
		{name: "four fields", manifest: cron("6 1 * *"), field: schedule},
		{name: "six fields", manifest: cron("0 30 6 1 * *"), field: schedule},
		{name: "a zone in the schedule", manifest: cron("TZ=Europe/Berlin 30 6 1 * *"), field: schedule},
		{name: "CRON_TZ without fields", manifest: cron("CRON_TZ=0"), field: schedule},
		{name: "a line break", manifest: cron("30 6 1 *\n*"), field: schedule},
		{name: "an empty schedule", manifest: cron(""), field: schedule},
		{name: "a missing schedule", manifest: scheduled(unset("spec", "schedule")), field: schedule},
		{name: "an overlong schedule", manifest: cron(strings.Repeat("1,", 130) + "1 * * * *"), field: schedule},
		{name: "a zone", manifest: zone("Europe/Berlin")},
		{name: "a long zone", manifest: zone("America/Argentina/ComodRivadavia")},
		{name: "a zone with an offset", manifest: zone("Etc/GMT+5")},
		{name: "an unknown zone", manifest: zone("CEST"), field: timeZone},
		{name: "the machine's zone", manifest: zone("Local"), field: timeZone},
		{name: "a relative path as zone", manifest: zone("../../etc/passwd"), field: timeZone},
		{name: "an absolute path as zone", manifest: zone("/etc/localtime"), field: timeZone},
		{name: "an empty zone", manifest: zone(""), field: timeZone},
	})
}

func TestScheduleLimitsSchema(t *testing.T) {
	spec := func(v any, field string) *unstructured.Unstructured { return scheduled(set(v, "spec", field)) }
	run(t, []row{
		{name: "Replace", manifest: spec("Replace", "concurrencyPolicy")},
		{name: "unknown concurrencyPolicy", manifest: spec("Queue", "concurrencyPolicy"), field: "spec.concurrencyPolicy"},
		{name: "startingDeadlineSeconds 0", manifest: spec(int64(0), "startingDeadlineSeconds"), field: "spec.startingDeadlineSeconds"},
		{name: "startingDeadlineSeconds 1", manifest: spec(int64(1), "startingDeadlineSeconds")},
		{name: "history limit 0", manifest: spec(int64(0), "successfulRunsHistoryLimit")},
		{name: "negative history limit", manifest: spec(int64(-1), "failedRunsHistoryLimit"), field: "spec.failedRunsHistoryLimit"},
		{name: "a qualifier", manifest: spec("east-1", "messageIdQualifier")},
		{name: "a qualifier with a slash", manifest: spec("a/b", "messageIdQualifier"), field: "spec.messageIdQualifier"},
		{name: "the longest name", manifest: scheduled(set(strings.Repeat("s", 52), "metadata", "name"))},
		{name: "a name of 53 characters", manifest: scheduled(set(strings.Repeat("s", 53), "metadata", "name")), field: "<nil>"},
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
	run(t, []row{
		{name: "retry", manifest: spec(part("limit", int64(2)), "retry")},
		{name: "a TTL of 59 seconds", manifest: spec(int64(59), "ttlSecondsAfterFinished"), field: template + "ttlSecondsAfterFinished"},
		{name: "a TTL of 60 seconds", manifest: spec(int64(60), "ttlSecondsAfterFinished")},
		{name: "refines", manifest: spec([]any{part("name", "d")}, "refines")},
		{name: "suspend", manifest: spec(true, "suspend")},
		{name: "a message without parts", manifest: spec(part("parts", []any{}), "message"), field: template + "message.parts"},
		{name: "labels", manifest: metadata(part("team", "books"), "labels")},
		{
			name:     "the operator's label",
			manifest: metadata(part(v1alpha1.ScheduleLabel, "other"), "labels"),
			field:    "spec.template.metadata.labels",
		},
		{
			name:     "a label of 64 characters",
			manifest: metadata(part("team", strings.Repeat("b", 64)), "labels"),
			field:    "spec.template.metadata.labels",
		},
		{
			name:     "an annotation above 256 KiB",
			manifest: metadata(part("why", strings.Repeat("c", 262145)), "annotations"),
			field:    "spec.template.metadata.annotations",
		},
		{name: "annotations", manifest: metadata(part("why", "close"), "annotations")},
		{
			name:     "a forged journal",
			manifest: metadata(part(v1alpha1.JournalAnnotation, "{}"), "annotations"),
			field:    "spec.template.metadata.annotations",
		},
		{name: "no template", manifest: scheduled(unset("spec", "template")), field: "spec.template"},
	})
}

// The template is a JobSpec. It lacks the fields of a Delegation that are about one particular message.
func TestScheduleTemplateHasNoFieldsOfOneMessage(t *testing.T) {
	s := cluster.Space(t)
	for field, value := range map[string]any{
		"messageId": "m-1", "attempted": true, "continues": part("name", "d"), "cancel": true,
		"notAfter": "2026-10-01T00:00:00Z", "resolution": part("action", "Abandon"), "retryRequest": retryRequest(1),
	} {
		err := try(t, s, scheduled(set(value, "spec", "template", "spec", field)))
		if want := `unknown field "spec.template.spec.` + field + `"`; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want %s", err, want)
		}
	}
}

// A schedule and its template are mutable, except for the field that goes into messageIds.
func TestScheduleUpdates(t *testing.T) {
	s := cluster.Space(t)
	for _, c := range []struct {
		name   string
		change change
		field  string
	}{
		{name: "schedule changed", change: set("0 7 * * *", "spec", "schedule")},
		{name: "message changed", change: templateText("Reconcile it all")},
		{name: "agentRef changed", change: set("other", "spec", "template", "spec", "agentRef", "name")},
		{name: "qualifier changed", change: set("west", "spec", "messageIdQualifier"), field: "spec.messageIdQualifier"},
		{name: "qualifier removed", change: unset("spec", "messageIdQualifier"), field: "spec.messageIdQualifier"},
	} {
		t.Run(caseName(c.name, c.field), func(t *testing.T) {
			u := scheduled(set("east", "spec", "messageIdQualifier"))
			u.SetNamespace(s.Namespace)
			if err := s.Client.Create(t.Context(), u); err != nil {
				t.Fatal(err)
			}
			c.change(u)
			err := s.Client.Update(t.Context(), u)
			if c.field != "" {
				requireRefused(t, err, c.field)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}

func templateText(text string) change {
	return set([]any{part("text", text)}, "spec", "template", "spec", "message", "parts")
}

func TestScheduleDefaults(t *testing.T) {
	s := cluster.Space(t)
	o := s.Schedule("0 7 * * *", s.Delegation("morning").Build())
	s.Create(o)
	if o.Spec.ConcurrencyPolicy != v1alpha1.ConcurrencyAllow ||
		*o.Spec.SuccessfulRunsHistoryLimit != 30 || *o.Spec.FailedRunsHistoryLimit != 30 ||
		o.Spec.Template.Spec.DeletionPolicy != v1alpha1.DeletionCancel || o.Spec.TimeZone != nil || o.Spec.StartingDeadlineSeconds != nil {
		t.Errorf("%+v", o.Spec)
	}
	out := s.Kubectl("get", "dls")
	for _, want := range []string{"NAME", "SCHEDULE", "LAST-PHASE", "READY", "MESSAGE", "morning", "0 7 * * *"} {
		if !strings.Contains(out, want) {
			t.Errorf("kubectl shows no %q:\n%s", want, out)
		}
	}
	s.Kubectl("apply", "--dry-run=server", "-f", harness.Root(t)+"/config/samples/schedule.yaml")
}
