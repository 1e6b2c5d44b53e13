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

// This file reads from a tool's result whether its call has failed. The lists of words are closed: a new shape needs
// evidence from recorded runs.
//
//	the result has                                      a read-only call  any other call
//	the framework's or MCP's mark of an error           is an error       is an error
//	the status "error"                                  is an error       is an error
//	an error, and no textual status or state            is an error       is an error
//	a text that begins with "Error:"                    says no           says no
//	an error beside a status, or the status "Error"     succeeds          is an error
//	a negative status or state, a false ok or success   succeeds          says no
//	a status from 400 to 599                            succeeds          says no

// HasFailed reports whether a call that has returned counts as failed.
func HasFailed(call wire.Call) bool {
	return judgeCall(call).failed
}

func judgeCall(call wire.Call) toolCall {
	outcome := readOutcome(gjson.ParseBytes(call.Result))
	isMarked := call.Error || call.Placeholder
	mayBeData := !isMarked && !outcome.failsAnyCall
	if call.ReadOnly && mayBeData {
		return toolCall{Call: call}
	}

	isError := isMarked || outcome.isError
	failed := isError || outcome.saysNo

	return toolCall{Call: call, failed: failed, negative: failed && !isError, failedByData: failed && mayBeData}
}

// outcome is what the content of a result says about its call.
type outcome struct {
	isError, saysNo bool
	// failsAnyCall is false if the content may describe what was read, as a build with a status and an error does.
	failsAnyCall bool
}

func readOutcome(value gjson.Result) outcome {
	// A text may be JSON. Every job pays for this function, so it parses none in vain.
	content := cmp.Or(value.Str, value.Raw)
	if strings.HasPrefix(content, "Error:") {
		return outcome{saysNo: true, failsAnyCall: true}
	}

	names := []string{"error", "status", "state", "success", "ok"}
	if !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(content, name) }) {
		return outcome{}
	}
	if value.Type == gjson.String && !isJSON(content) {
		return outcome{} // such as a log, whose lines are objects
	}

	members, _ := rawjson.Members(gjson.Parse(content), names...)
	hasError := !isEmpty(members[0])
	status := members[1].Str
	code := members[1].Num
	state := members[2].Str

	deniesSuccess := members[3].Raw == "false" || members[4].Raw == "false"
	hasNegativeStatus := negativeStatus.MatchString(status) || negativeStatus.MatchString(state)
	isHTTPError := code >= 400 && code < 600 // it is no error, so that a pattern can expect it
	hasState := status != "" || state != ""

	return outcome{
		isError:      hasError || strings.EqualFold(status, "error"),
		saysNo:       deniesSuccess || hasNegativeStatus || isHTTPError,
		failsAnyCall: status == "error" || (hasError && !hasState), // "Error" is the status of a pod
	}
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
