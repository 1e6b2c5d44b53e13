// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxQuoted is the width in columns at which a quoted message is cut.
const maxQuoted = 160

// describeMessage returns the message's first text, its batch, and the number of other parts.
func describeMessage(d *v1alpha1.Delegation) string {
	if decision := DescribeConfirmation(d); decision != "" {
		return "“" + Line(decision, maxQuoted) + "”"
	}

	parts := d.Spec.Message.Parts
	otherParts := len(parts)

	var text, results, others string
	if at := slices.IndexFunc(parts, IsPlainText); at >= 0 {
		text = "“" + Line(*parts[at].Text, maxQuoted) + "”"
		otherParts--
	}
	if batch := d.Spec.Message.ResultsOf(); batch != nil {
		results = DescribeBatch(batch)
		otherParts--
	}
	if otherParts > 0 || len(parts) == 0 {
		others = Count(otherParts, "part")
	}

	return join(" and ", text, results, others)
}

// BatchProgress returns a text such as "17 of 20 done, 2 failed" for a job that waits for a batch, and "" for any
// other. find returns a job by its name, or nil.
func BatchProgress(d *v1alpha1.Delegation, find func(name string) *v1alpha1.Delegation) string {
	batch := d.Spec.Message.ResultsOf()
	if batch == nil || !state.WaitsForJobs(d) {
		return ""
	}

	var done, failed, missing int
	for _, name := range batch.Delegations {
		member := find(name)
		switch {
		case member == nil:
			missing++
		case !record.IsFinished(member):
		case member.Status.Phase == v1alpha1.PhaseCompleted:
			done++
		default:
			failed++
		}
	}

	progress := fmt.Sprintf("%d of %d done, %d failed", done, len(batch.Delegations), failed)
	if missing > 0 {
		progress += fmt.Sprintf(", %d not found", missing)
	}
	return progress
}

// DescribeBatch returns a text such as "the results of 200 jobs (a, b, c, …; 3 may fail)".
func DescribeBatch(batch *v1alpha1.ResultsReference) string {
	const maxNames = 3

	names := batch.Delegations
	details := strings.Join(names[:min(len(names), maxNames)], ", ")
	if len(names) > maxNames {
		details += ", …"
	}
	if batch.MaxFailed > 0 {
		details += fmt.Sprintf("; %d may fail", batch.MaxFailed)
	}

	return fmt.Sprintf("the results of %s (%s)", Count(len(names), "job"), details)
}

// IsPlainText reports whether a part is a text and not a file.
func IsPlainText(p v1alpha1.Part) bool { return p.Text != nil && p.Filename == "" }

// DescribeConfirmation returns a reply in ADK's or kagent's form as "approved" or "rejected: COMMENT". It is empty for
// other messages.
func DescribeConfirmation(d *v1alpha1.Delegation) string {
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
	if len(r.Preview) > maxPreview-utf8.UTFMax {
		quote = "“" + r.Preview + "…”"
	} else if r.Preview != "" {
		quote = "“" + r.Preview + "”"
	}

	if r.HasMore {
		return join(" ", quote, "with metadata or files")
	}

	return quote
}
