// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxQuoted is the width in columns at which a quoted message is cut.
const maxQuoted = 160

// describeMessage returns the message's first text, its batch, and the number of other parts.
func describeMessage(d *v1alpha1.Delegation) string {
	if decision := DescribeAnswer(d); decision != "" {
		return "“" + Line(decision, maxQuoted) + "”"
	}

	parts := d.Spec.Message.Parts
	otherParts := len(parts)

	var text, results, others string
	if at := slices.IndexFunc(parts, IsPlainText); at >= 0 {
		text = "“" + Line(*parts[at].Text, maxQuoted) + "”"
		otherParts--
	}
	if d.Spec.Message.ResultsOf() != nil {
		results = DescribeBatch(d)
		otherParts--
	}
	if otherParts > 0 || len(parts) == 0 {
		others = Count(otherParts, "part")
	}

	return join(" and ", text, results, others)
}

// DescribeBatch returns a text such as "the results of 200 jobs (a, b, c, …; 3 may fail)". d must have a resultsOf.
func DescribeBatch(d *v1alpha1.Delegation) string {
	const maxNames = 3

	batch := d.Spec.Message.ResultsOf()
	names := batch.Delegations
	details := strings.Join(names[:min(len(names), maxNames)], ", ")
	if len(names) > maxNames {
		details += ", …"
	}
	if leftOut, _ := sentWithout(d); len(leftOut) > 0 {
		details += fmt.Sprintf("; %d left out", len(leftOut))
	} else if batch.MaxFailed > 0 {
		details += fmt.Sprintf("; %d may fail", batch.MaxFailed)
	}

	return fmt.Sprintf("the results of %s (%s)", Count(len(names), "job"), details)
}

// IsPlainText reports whether a part is a text and not a file.
func IsPlainText(p v1alpha1.Part) bool { return p.Text != nil && p.Filename == "" }

// DescribeAnswer returns a reply to a form as a decision, or as its values. It is empty for other messages.
func DescribeAnswer(d *v1alpha1.Delegation) string {
	return cmp.Or(describeConfirmation(d), describeValues(state.FormData(d)))
}

// describeValues returns a text such as `payee: "A & B", amount: 5`. It is empty unless data is JSON of an object.
func describeValues(data string) string {
	if !gjson.Valid(data) || !gjson.Parse(data).IsObject() {
		return ""
	}

	entered := jsontext.Value(frameworks.EnteredValue(gjson.Parse(data)).Raw)
	_ = entered.Format(jsontext.PreserveRawStrings(false)) // removes needless escapes, or else changes nothing

	var members []string
	for _, member := range forms.ListMembers(entered) {
		members = append(members, join(": ", member.Name, member.Value))
	}
	return strings.Join(members, ", ")
}

// describeConfirmation returns a reply that only decides as "approved" or "rejected: COMMENT", and otherwise "".
func describeConfirmation(d *v1alpha1.Delegation) string {
	var data []string
	for _, p := range d.Spec.Message.Parts {
		if p.Data == nil || d.Spec.Continues == nil {
			return ""
		}
		data = append(data, string(p.Data.Raw))
	}

	decision := frameworks.ConfirmationSummary(strings.Join(data, " "))
	if metadata := d.Spec.Message.Metadata; decision != "" && metadata != nil {
		return join(": ", decision, gjson.GetBytes(metadata.Raw, "comment").Str)
	}

	return decision
}

// QuoteReply returns the preview of a reply in quotation marks. It is empty if the job's status has no preview.
func QuoteReply(r *v1alpha1.Reply) string {
	const maxPreview = 256 // the operator cuts between characters

	// An ADK confirmation always has metadata, which marks it as a function response.
	if decision := frameworks.ConfirmationSummary(r.Preview); decision != "" && len(r.Preview) < maxPreview {
		return "“" + decision + "”"
	}

	quote := ""
	if values := describeValues(r.Preview); values != "" {
		quote = "“" + values + "”"
	} else if len(r.Preview) > maxPreview-utf8.UTFMax {
		quote = "“" + r.Preview + "…”"
	} else if r.Preview != "" {
		quote = "“" + r.Preview + "”"
	}

	if r.HasMore {
		return join(" ", quote, "with metadata or files")
	}

	return quote
}
