// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Tokens describes what a job's tasks have used, as far as their agent has reported it. It may be empty.
func Tokens(d *v1alpha1.Delegation) string {
	var latest, earlier string

	if usage := d.Status.Tokens; usage.Total > 0 {
		latest = fmt.Sprintf("%d (%d in, %d out)", usage.Total, usage.Input, usage.Output)
		if !d.Status.State.Terminal() {
			latest += " so far"
		}
	}

	var earlierTotal int64
	for _, retry := range d.Status.RetryHistory {
		earlierTotal += retry.Tokens.Total
	}
	if earlierTotal > 0 {
		earlier = fmt.Sprintf("earlier tasks have reported %d", earlierTotal)
	}

	return join("; ", latest, earlier)
}

// totalTokens returns the table cell with the tokens of a job's tasks. A plus follows if one has reported none.
func totalTokens(d *v1alpha1.Delegation) string {
	total := d.Status.Tokens.Total
	isPartial := total == 0 && d.Status.TaskID != ""
	for _, retry := range d.Status.RetryHistory {
		total += retry.Tokens.Total
		isPartial = isPartial || (retry.Tokens.Total == 0 && retry.TaskID != "")
	}

	switch {
	case total == 0:
		return "-"
	case isPartial:
		return fmt.Sprintf("%d+", total)
	default:
		return fmt.Sprint(total)
	}
}
