// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package text

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Template describes one situation of a Delegation: its reason, its phase, and what the status says about it.
type Template struct {
	// reason is the reason of the conditions.
	reason v1alpha1.Reason

	// phase is the phase of the Delegation. It is empty if the phase follows the state of the task.
	phase v1alpha1.Phase

	// waitsFor, if set, overrides the usual value of status.delivery.internal.waitsFor for the reason.
	waitsFor v1alpha1.WaitsFor

	// sticky is true for a text that quotes a recurring error; see record.Report.
	sticky bool

	// summary is the phrase for status.summary, with {placeholders} in braces.
	summary string

	// message is the message of the conditions, with the same placeholders.
	message string
}

// Report builds a report from the template. keysAndValues alternates between placeholder names and their values. A
// placeholder without a value stays as it is.
func (t Template) Report(keysAndValues ...string) *record.Report {
	return &record.Report{
		Reason:   t.reason,
		Phase:    t.phase,
		WaitsFor: t.waitsFor,
		Sticky:   t.sticky,
		Summary:  fill(t.summary, keysAndValues),
		Message:  fill(t.message, keysAndValues),
	}
}

// fill replaces the {placeholders} in a message. keysAndValues alternates between placeholder names and their values.
func fill(message string, keysAndValues []string) string {
	replacements := slices.Clone(keysAndValues)
	for i := 0; i < len(replacements); i += 2 {
		replacements[i] = "{" + replacements[i] + "}"
	}

	return strings.NewReplacer(replacements...).Replace(message)
}
