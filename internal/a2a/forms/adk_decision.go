// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"strings"
)

// adkResponse matches the data of a confirmation response, as serialized by the API server.
var adkResponse = regexp.MustCompile(
	`^\{"id":"[^"\\]*","name":"` + adkFunction + `","response":\{"confirmed":(true|false)\}\}$`)

// ConfirmationSummary summarizes an ADK reply as "approved" or "rejected". data holds the reply's data parts,
// separated by spaces. It returns "" if the parts contain anything else, or if their decisions differ.
func ConfirmationSummary(data string) string {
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
