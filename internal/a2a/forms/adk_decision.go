// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"strings"
)

// adkResponse matches the data of a response, as the API server writes it.
var adkResponse = regexp.MustCompile(
	`^\{"id":"[^"\\]*","name":"` + adkFunction + `","response":\{"confirmed":(true|false)\}\}$`)

// DescribeConfirmation returns "approved" or "rejected" for the data parts of a reply in ADK's form, joined with
// spaces. It returns nothing if the parts have any other content or differ in their decisions.
func DescribeConfirmation(data string) (decision string) {
	for part := range strings.SplitSeq(data, " ") {
		match := adkResponse.FindStringSubmatch(part)
		if match == nil {
			return ""
		}
		word := map[string]string{"true": "approved", "false": "rejected"}[match[1]]
		if decision != "" && decision != word {
			return ""
		}
		decision = word
	}
	return decision
}
