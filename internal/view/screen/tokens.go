// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"strconv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Tokens describes what a job's tasks have used, as far as their agent has reported it. It is empty if nothing is known.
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

// totalTokens returns the table cell with the tokens of a job's latest task.
func totalTokens(d *v1alpha1.Delegation) string {
	if d.Status.Tokens.Total == 0 {
		return "-"
	}
	return strconv.FormatInt(d.Status.Tokens.Total, 10)
}
