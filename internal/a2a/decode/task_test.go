// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDecodeStateAcceptsEachSpelling(t *testing.T) {
	states := map[string]v1alpha1.TaskState{
		`"TASK_STATE_COMPLETED"`: v1alpha1.TaskStateCompleted,
		`"completed"`:            v1alpha1.TaskStateCompleted,
		`"Completed"`:            v1alpha1.TaskStateCompleted,
		`3`:                      v1alpha1.TaskStateCompleted,
		`"TASK_STATE_CANCELLED"`: v1alpha1.TaskStateCanceled,
		`"cancelled"`:            v1alpha1.TaskStateCanceled,
		`"CANCELED"`:             v1alpha1.TaskStateCanceled,
		`"input-required"`:       v1alpha1.TaskStateInputRequired,
		`"input_required"`:       v1alpha1.TaskStateInputRequired,
		`"inputRequired"`:        v1alpha1.TaskStateInputRequired,
		`"auth-required"`:        v1alpha1.TaskStateAuthRequired,
		`"task_state_working"`:   v1alpha1.TaskStateWorking,
		`"TaskState.failed"`:     v1alpha1.TaskStateFailed,

		// An unknown state is kept as it is.
		`"paused"`:            "paused",
		`"TASK_STATE_PAUSED"`: "TASK_STATE_PAUSED",
		`99`:                  "99",

		// These values are no state.
		`"TASK_STATE_UNSPECIFIED"`: "",
		`0`:                        "",
		`""`:                       "",
		`null`:                     "",
		`{}`:                       "",
		`true`:                     "",
	}

	for spelling, want := range states {
		t.Run(spelling, func(t *testing.T) {
			assert.Equal(t, "state", decodeState(gjson.Parse(spelling)), want)
		})
	}
}

func TestDecodeTime(t *testing.T) {
	instant := time.Date(2026, 11, 3, 14, 5, 6, 0, time.UTC)

	tests := map[string]struct {
		text string
		want time.Time
	}{
		"reads RFC 3339":                    {text: "2026-11-03T14:05:06Z", want: instant},
		"reads an offset":                   {text: "2026-11-03T16:05:06+02:00", want: instant},
		"reads an offset without a colon":   {text: "2026-11-03T16:05:06+0200", want: instant},
		"reads lower case":                  {text: "2026-11-03t14:05:06z", want: instant},
		"assumes UTC without a zone":        {text: "2026-11-03T14:05:06", want: instant},
		"reads a space as the separator":    {text: "2026-11-03 14:05:06", want: instant},
		"reads a fraction":                  {text: "2026-11-03 14:05:06.25", want: instant.Add(250 * time.Millisecond)},
		"reads Unix seconds":                {text: "1793714706", want: instant},
		"reads Unix milliseconds":           {text: "1793714706000", want: instant},
		"reads a fraction of a Unix second": {text: "1793714706.25", want: instant.Add(250 * time.Millisecond)},
		"ignores a date without separators": {text: "20261103140506"},
		"ignores a small number":            {text: "7"},
		"ignores an empty text":             {text: ""},
		"ignores a word":                    {text: "yesterday"},
		"ignores the year 0":                {text: "0000-11-03T14:05:06Z"},
		"ignores a time after 9999 in UTC":  {text: "9999-12-31T23:59:59-01:00"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "time", decodeTime(tc.text), tc.want)
		})
	}
}

func TestGetTaskReadsANumericTimestamp(t *testing.T) {
	task := decodeDocument(t, `{"id":"t-1","status":{"state":"working","timestamp":1793714706000}}`)

	assert.Equal(t, "timestamp", task.Timestamp, time.Date(2026, 11, 3, 14, 5, 6, 0, time.UTC))
}

func TestDecodeUserMessages(t *testing.T) {
	document := fmt.Sprintf(`{"id": "t-1", "status": {"state": "working"}, "history": [
		{"messageId": "m-0", "role": "user", "taskId": "t-0"},
		{"messageId": "m-1", "role": "ROLE_USER", "parts": [{"text": "pay "}, {"data": {}}, {"text": "100"}],
		 "metadata": {%q: "sha256:a", %q: "sha256:b"}},
		{"messageId": "q-1", "role": "ROLE_AGENT", "parts": [{"text": "Sure?"}]},
		{"messageId": "m-1", "role": "ROLE_USER"},
		{"role": "user", "parts": [{"text": "without an id"}]},
		{"messageId": "m\u0007", "role": "user"},
		{"message_id": "m-2", "task_id": "t-1", "role": 1, "metadata": "none"}
	]}`, v1alpha1.MessageDigestMetadataKey, v1alpha1.InputsDigestMetadataKey)

	task, _ := decodeTask(rawjson.AsObject(gjson.Parse(document)))

	assert.Equal(t, "user messages", task.UserMessages, []wire.UserMessage{
		{ID: "m-1", Content: wire.Content{Message: "sha256:a", Inputs: "sha256:b", Text: wire.DigestText([]string{"pay 100"})}},
		{ID: "m-2"},
	})
}

func TestUsersCannotImitateOrHideTheOperatorsMetadata(t *testing.T) {
	var members []string
	for i := range rawjson.MaxMembers {
		members = append(members, fmt.Sprintf(`"a%d":0`, i))
	}
	members = append(members,
		`"https://a2a.delegation.dev/message-digest":"own"`,
		`"https://a2a.delegation.dev/message_digest":"imitated"`)
	entry := rawjson.AsObject(gjson.Parse(`{"metadata":{` + strings.Join(members, ",") + `}}`))

	decoded := decodeUserMessage(entry, "m-1")

	assert.Equal(t, "digest", decoded.Content.Message, "own")
}
