// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// decodeDocument decodes a GetTask result, which must be the task t-1.
func decodeDocument(t *testing.T, document string) *wire.Task {
	t.Helper()

	value, err := ParseJSON(document)
	if err != nil {
		t.Fatalf("parsing the task: %v", err)
	}

	return requireTask(t, TaskResult(value, "t-1"))
}

// decodeMembers decodes a task that has an id and the given JSON members.
func decodeMembers(t *testing.T, members ...string) *wire.Task {
	t.Helper()
	return requireTask(t, TaskResult(gjson.Parse(`{"id":"t",`+strings.Join(members, ",")+`}`), "t"))
}

// requireTask returns the task of an accepted result. It ends the test if there is none.
func requireTask(t testing.TB, result wire.Result) *wire.Task {
	t.Helper()

	if result.Outcome != wire.Accepted || result.Code != "" || result.Task == nil {
		t.Fatalf("got %+v, want an accepted task", result)
	}

	return result.Task
}

// historyOf returns the history member of a task.
func historyOf(messages ...string) string {
	return `"history":[` + strings.Join(messages, ",") + `]`
}

func agentMessage(id, part string) string {
	return fmt.Sprintf(`{"messageId":%q,"role":"agent","parts":[%s]}`, id, part)
}

func textPart(text string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(text)}
}

func jsonPart(data string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "application/json", Text: true, Content: []byte(data)}
}

func checkAtMost(t testing.TB, what string, got, limit int) {
	t.Helper()

	if got > limit {
		t.Errorf("got %d %s, want at most %d", got, what, limit)
	}
}

func checkErrorIs(t testing.TB, got, want error) {
	t.Helper()

	if !errors.Is(got, want) {
		t.Errorf("got error %v, want %v", got, want)
	}
}
