// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// decodeTask decodes the IDs, status and history of a task (A2A 1.0, section 4.1.1; A2A 0.3, section 6.1). Its results
// are left to decodeResults.
func decodeTask(rawTask rawjson.Object) (wire.Task, history) {
	status := rawTask.Object("status")
	task := wire.Task{
		ID:        storableID(rawTask.Text("id")),
		ContextID: storableID(rawTask.Text("contextId")),
		State:     decodeState(status.Get("state")),
		Timestamp: decodeTime(status.Get("timestamp").String()),
		Message:   messagePreview(partsContainer(status.Get("message")), maxPreview),
	}

	entries := decodeHistory(rawTask, &task)
	return task, entries
}

// decodeState accepts a task state in any spelling, such as completed, input-required, TASK_STATE_WORKING or the
// protobuf enum number. It returns an unknown state unchanged, and "" if the state is missing or unspecified.
func decodeState(value gjson.Result) v1alpha1.TaskState {
	text := textutil.Truncate(decodeName(value), maxEnumBytes)
	if value.Type == gjson.Number {
		text = cmp.Or(a2apb.TaskState_name[int32(value.Int())], text)
	}

	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	letters := strings.ToUpper(strings.Join(words, ""))
	letters = strings.TrimPrefix(letters, "TASKSTATE")
	letters = strings.Replace(letters, "CANCELLED", "CANCELED", 1) // the spelling in A2A 0.3's protobuf definition
	if letters == "UNSPECIFIED" {
		return ""
	}

	for name := range a2apb.TaskState_value {
		if letters == strings.ReplaceAll(strings.TrimPrefix(name, "TASK_STATE_"), "_", "") {
			return v1alpha1.TaskState(name)
		}
	}

	return v1alpha1.TaskState(text)
}

var timestampLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05"}

// decodeTime parses RFC 3339, the variants that Python and SQL produce, and Unix time. The time zone defaults to UTC.
// It returns the zero time for anything else, including years that the API server would reject.
func decodeTime(text string) time.Time {
	const maxYear = 9999

	text = strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range timestampLayouts {
		parsed, err := time.Parse(layout, text)
		if err != nil {
			continue
		}

		if year := parsed.UTC().Year(); year >= 1 && year <= maxYear {
			return parsed.UTC()
		}
	}

	return decodeUnixTime(text)
}

// decodeUnixTime parses Unix time in seconds or milliseconds, inferring the unit from the magnitude.
func decodeUnixTime(text string) time.Time {
	const (
		minSeconds      = 1e9  // in 2001
		maxSeconds      = 1e10 // in 2286
		millisPerSecond = 1000
	)

	number, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return time.Time{}
	}

	switch {
	case number >= minSeconds && number < maxSeconds:
		return time.UnixMilli(int64(number * millisPerSecond)).UTC()
	case number >= minSeconds*millisPerSecond && number < maxSeconds*millisPerSecond:
		return time.UnixMilli(int64(number)).UTC()
	default:
		return time.Time{}
	}
}

// ContextMatcher returns a predicate that compares the contextId of a decoded task with id. An agent may return a
// different spelling than it was sent.
func ContextMatcher(id string) func(contextID string) bool {
	normalized := wire.NormalizeContextID(storableID(id))

	return func(contextID string) bool {
		return contextID == id || wire.NormalizeContextID(contextID) == normalized
	}
}
