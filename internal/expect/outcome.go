// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file reads from a tool's result whether its call has failed.

func judgeCall(call wire.Call) toolCall {
	describesError, saysNo := readOutcome(gjson.ParseBytes(call.Result))
	isError := call.Error || call.Placeholder || describesError

	return toolCall{Call: call, failed: isError || saysNo, negative: saysNo && !isError}
}

// isEmpty reports whether a member "error" is absent or reports no error. Protobuf turns 0 into 0.0.
func isEmpty(cause gjson.Result) bool {
	if cause.Type == gjson.Number {
		return cause.Num == 0
	}
	return slices.Contains([]string{"", "null", "false", `""`, "{}", "[]"}, cause.Raw)
}

// negativeStatus matches a status that says that something wasn't done: "declined", "failed: no funds" or "The request
// is rejected.", but not "3 passed, 0 failed".
var negativeStatus = regexp.MustCompile(`(?i)(^|\b(is|was|been) )(declined|denied|failed|failure|refused|rejected)\b`)

// readOutcome reports whether the content of a result is an error, and whether it says no.
func readOutcome(value gjson.Result) (isError, saysNo bool) {
	// A text may be JSON. Every job pays for this function, so it neither validates that nor parses it in vain.
	content := cmp.Or(value.Str, value.Raw)
	if strings.HasPrefix(content, "Error:") {
		return false, true
	}

	names := []string{"error", "status", "state", "success", "ok"}
	if !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(content, name) }) {
		return false, false
	}

	members, _ := rawjson.Members(gjson.Parse(content), names...)
	cause := members[0]
	status := members[1].Str
	state := members[2].Str
	success := members[3]
	ok := members[4]

	isError = !isEmpty(cause) || strings.EqualFold(status, "error")
	deniesSuccess := success.Raw == "false" || ok.Raw == "false"
	hasNegativeStatus := negativeStatus.MatchString(status) || negativeStatus.MatchString(state)

	return isError, deniesSuccess || hasNegativeStatus
}

// asObject returns a result as the JSON object that a pattern is compared with.
func asObject(result []byte) []byte {
	value := gjson.ParseBytes(result)

	raw := value.Raw
	if value.Type == gjson.String && isJSON(value.Str) {
		raw = value.Str
	}

	if !gjson.Parse(raw).IsObject() {
		raw = `{"result":` + raw + "}"
	}
	return []byte(raw)
}

// asBlocks returns the call with its result as the framework has reported it, as formats 1 to 3 have read it.
func (c toolCall) asBlocks() toolCall {
	if c.Blocks != nil {
		c.Result = c.Blocks
		c.failed = c.Error
		c.negative = false
	}
	return c
}
