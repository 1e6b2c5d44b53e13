// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// MaxSummaryBytes limits a Delegation's status.summary, which kubectl prints in a table.
const MaxSummaryBytes = 120

// Cause returns the first sentence of a condition's message. By convention, details come after it.
func Cause(message string) string {
	cause, _, _ := strings.Cut(message, ". ")
	return cause
}

// Shorten reduces a text to one line that fits into status.summary.
func Shorten(text string) string {
	return textutil.Abbreviate(textutil.CleanLine(text), MaxSummaryBytes)
}
