// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// maxAnnotationBytes is the API server's limit for all annotations of an object, less the room for a short journal.
const maxAnnotationBytes = apivalidation.TotalAnnotationSizeLimitB - 1<<10

// Placeholders use Go template syntax, but are expanded with regular expressions. text/template would let a tenant run
// loops in the manager, and would reject text that contains unrelated braces.
var (
	// placeholder captures the optional day offset and the optional layout of a supported placeholder.
	placeholder = regexp.MustCompile(
		`\{\{\s*(?:\.ScheduledTime|\(\.ScheduledTime\.AddDate 0 0 (-?\d{1,4})\))(?:\.Format\s+"([^"\\{}]+)")?\s*\}\}`)
	// badPlaceholder matches anything that still looks like a placeholder after expansion.
	badPlaceholder = regexp.MustCompile(`\{\{[\s(-]*\.[Ss]cheduledTime\b`)
	// unknownPlaceholder matches a variable such as {{ .Date }}, but no path such as Helm's {{ .Values.name }}.
	unknownPlaceholder = regexp.MustCompile(`\{\{ ?\.[A-Za-z]\w{0,63}(?:\.Format [^{}]{1,64}| ?)\}\}`)
	// foreignLayout matches the date formats of strftime, Java and the like, which Go would print literally.
	foreignLayout = regexp.MustCompile(`%-?[A-Za-z]|YY|yy|\b(?:MM+|DD|dd|HH|hh|mm)\b`)
	// jsonString matches a JSON string literal.
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// validateTemplate checks what the API server can't.
func validateTemplate(schedule *v1alpha1.DelegationSchedule, at time.Time) error {
	if err := expect.Validate(schedule.Spec.Template.Spec.Expect); err != nil {
		return fmt.Errorf("expectation too large: spec.template.%w", err)
	}

	if err := validateAnnotations(schedule.Spec.Template.Metadata.Annotations); err != nil {
		return err
	}

	rendered, err := renderMessage(schedule, at)
	if err != nil {
		return err
	}

	run := &v1alpha1.Delegation{}
	run.Spec.JobSpec = schedule.Spec.Template.Spec
	run.Spec.Message = rendered
	return validateMessage(run)
}

// validateAnnotations checks that a run has room for its journal, without which nothing is sent.
func validateAnnotations(annotations map[string]string) error {
	size := 0
	for key, value := range annotations {
		size += len(key) + len(value)
	}

	if size > maxAnnotationBytes {
		return fmt.Errorf("annotations too large: spec.template.metadata.annotations has more than %d KiB, "+
			"which leaves a run no room for its journal; shorten or remove some", maxAnnotationBytes>>10)
	}
	return nil
}

// validateMessage checks that a run's message can be sent. Its inputs count as empty, because they may change.
func validateMessage(run *v1alpha1.Delegation) error {
	if frameworks.HasAnswer(run.Spec.Message) {
		return errors.New("no run could be sent: spec.template.spec.message has the answer to an agent's form, " +
			"which only a reply may send; remove that answer")
	}

	emptyInput := func(v1alpha1.ValueSource) (message.Value, error) { return message.Value{}, nil }
	if _, err := message.Build(run, record.Envelope{}, emptyInput); err != nil {
		return fmt.Errorf("no run could be sent: spec.template.%w", err)
	}
	return nil
}

// renderMessage returns the template's message with the placeholders in its text and data parts expanded.
func renderMessage(schedule *v1alpha1.DelegationSchedule, at time.Time) (v1alpha1.MessageTemplate, error) {
	template := *schedule.Spec.Template.Spec.Message.DeepCopy()

	zone, err := time.LoadLocation(ptr.Deref(schedule.Spec.TimeZone, defaultTimeZone))
	if err != nil {
		return template, fmt.Errorf("spec.timeZone: %w; use a name such as Europe/Berlin", err)
	}
	localTime := at.In(zone)

	for i, part := range template.Parts {
		var rendered string
		switch {
		case part.Text != nil:
			rendered = renderText(*part.Text, localTime)
			*part.Text = rendered
		case part.Data != nil:
			rendered = renderJSON(string(part.Data.Raw), localTime)
			part.Data.Raw = []byte(rendered)
		}

		if badPlaceholder.MatchString(rendered) {
			return template, fmt.Errorf("unsupported placeholder: in spec.template.spec.message.parts[%d], "+
				`write {{ .ScheduledTime }}, {{ .ScheduledTime.Format "2006-01-02" }}, `+
				`or for the day before {{ (.ScheduledTime.AddDate 0 0 -1).Format "2006-01-02" }}. `+
				`A format is Go's: write "2006-01-02 15:04" instead of "%%Y-%%m-%%d %%H:%%M" or "YYYY-MM-DD HH:mm"`, i)
		}
	}

	return template, nil
}

// UnknownPlaceholder returns the first text in a schedule's message that looks like a placeholder but is sent as it is,
// or "". It is no error, because a prompt may be about templates.
func UnknownPlaceholder(schedule *v1alpha1.DelegationSchedule) string {
	for _, part := range schedule.Spec.Template.Spec.Message.Parts {
		text := ptr.Deref(part.Text, "")
		if part.Data != nil {
			text = string(part.Data.Raw)
		}

		for _, match := range unknownPlaceholder.FindAllString(text, -1) {
			if !badPlaceholder.MatchString(match) { // renderMessage expands or refuses those
				return match
			}
		}
	}
	return ""
}

func renderText(text string, at time.Time) string {
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		groups := placeholder.FindStringSubmatch(match)
		dayOffset := groups[1]
		layout := cmp.Or(groups[2], time.RFC3339)
		if foreignLayout.MatchString(layout) {
			return match // renderMessage reports it
		}

		if days, err := strconv.Atoi(dayOffset); err == nil {
			return at.AddDate(0, 0, days).Format(layout)
		}
		return at.Format(layout)
	})
}

// renderJSON rewrites only the strings that contain a placeholder, so that numbers keep their precision.
func renderJSON(document string, at time.Time) string {
	return jsonString.ReplaceAllStringFunc(document, func(quoted string) string {
		var text string
		if err := json.Unmarshal([]byte(quoted), &text); err != nil {
			return quoted
		}
		if !placeholder.MatchString(text) {
			return quoted
		}

		rendered, _ := json.Marshal(renderText(text, at)) // marshaling a string can't fail
		return string(rendered)
	})
}
