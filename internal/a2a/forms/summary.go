// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

// adkResponse matches the data of a confirmation response, as serialized by the API server.
var adkResponse = regexp.MustCompile(
	`^\{"id":"[^"\\]*","name":"` + adkFunction + `","response":\{"confirmed":(true|false)\}\}$`)

// kagentRejectionWithReason matches the data that encodeKagentRejection writes for a reason.
var kagentRejectionWithReason = regexp.MustCompile(
	`^\{"decision_type":"reject","rejection_reason":"([^"\\]|\\.)+"\}$`)

// ConfirmationSummary summarizes a reply to ADK or to kagent's Python runtimes as "approved", "rejected" or
// "rejected: REASON". data holds the reply's data parts, separated by spaces. It returns "" if the parts contain
// anything else, or if their decisions differ.
func ConfirmationSummary(data string) string {
	return cmp.Or(adkSummary(data), kagentSummary(data))
}

func kagentSummary(data string) string {
	switch {
	case data == `{"decision_type":"approve"}`:
		return "approved"
	case data == `{"decision_type":"reject"}`:
		return "rejected"
	case kagentRejectionWithReason.MatchString(data):
		return "rejected: " + gjson.Get(data, "rejection_reason").Str
	default:
		return ""
	}
}

func adkSummary(data string) string {
	var summary string
	for part := range strings.SplitSeq(data, " ") {
		match := adkResponse.FindStringSubmatch(part)
		if match == nil {
			return ""
		}

		decision := "rejected"
		if match[1] == "true" {
			decision = "approved"
		}

		if summary != "" && summary != decision {
			return ""
		}
		summary = decision
	}

	return summary
}
