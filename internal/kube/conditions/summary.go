// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Limits of the status fields that kubectl prints in a table.
const (
	// MaxCauseBytes limits status.cause. If kubectl lists several kinds, this is what remains of 80 columns after a name
	// such as delegation.a2a.delegation.dev/nightly-20260302-0700z.
	MaxCauseBytes = 25

	// MaxSummaryBytes limits a Delegation's status.summary.
	MaxSummaryBytes = 120
)

// openingPhrase matches the plain words that introduce the rest of a message, as in "response lost: the agent may...".
var openingPhrase = regexp.MustCompile(`^([\w '-]+)(?:[:,;.] | \()`)

// Cause returns the value for status.cause: the opening phrase of the Ready message, if it has one that fits. Otherwise
// it returns the reason, or "" if the object is ready or working.
func Cause(conditions []metav1.Condition) string {
	ready := meta.FindStatusCondition(conditions, v1alpha1.ConditionReady)
	if ready == nil {
		return ""
	}

	match := openingPhrase.FindStringSubmatch(ready.Message)
	if match != nil && len(match[1]) <= MaxCauseBytes {
		return match[1]
	}

	if ready.Status == metav1.ConditionTrue || ready.Reason == string(v1alpha1.ReasonWorking) {
		return ""
	}
	return ready.Reason
}

// FirstSentence returns the first sentence of a condition's message. By convention, advice comes after it.
func FirstSentence(message string) string {
	sentence, _, _ := strings.Cut(message, ". ")
	return sentence
}

// Shorten reduces a text to one line of at most maxBytes.
func Shorten(text string, maxBytes int) string {
	return textutil.Abbreviate(textutil.CleanLine(text), maxBytes)
}
