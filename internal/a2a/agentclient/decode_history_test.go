// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func agentSays(id, part string) string {
	return fmt.Sprintf(`{"messageId":%q,"role":"agent","parts":[%s]}`, id, part)
}

func decodeWithHistory(members string, messages ...string) wire.Result {
	return decodeTaskResult(gjson.Parse(`{"id":"t",`+members+`,"history":[`+strings.Join(messages, ",")+`]}`), "t")
}

const bareQuestion = `"status":{"state":"input-required"}`

func TestMessageFromHistory(t *testing.T) {
	const joined = "Shelf 44 is empty."
	history := []string{
		agentSays("a", `"Which shelf?"`),
		`{"messageId":"m-2","role":"user","parts":["The last."]}`,
		agentSays("b", `{"text":"Let me see.","metadata":{"thought":true}}`),
		agentSays("c", `"Shelf "`),
		agentSays("c", `"Shelf "`),
		agentSays("d", `"4"`),
		agentSays("e", `"4"`),
		`{"role":"agent","taskId":"other","parts":["Hello."]}`,
		agentSays("f", `" is empty."`),
	}

	for _, c := range []struct{ name, members, want string }{
		{"a question", bareQuestion, joined},
		{"a request for credentials", `"status":{"state":"auth-required"}`, joined},
		{"a result", `"status":{"state":"completed"}`, joined},
		{"a failure", `"status":{"state":"failed"},"artifacts":[{"parts":["Draft"]}]`, joined},
		{"a running task", `"status":{"state":"working"}`, ""},
		{"a canceled task", `"status":{"state":"canceled"}`, ""},
		{"a question with a message", `"status":{"state":"input-required","message":"Refill?"}`, "Refill?"},
		{"a question with an artifact", bareQuestion + `,"artifacts":[{"parts":["Draft"]}]`, joined},
	} {
		t.Run(c.name, func(t *testing.T) {
			task := decodeWithHistory(c.members, history...).Task
			if task.Message != c.want || task.MessageFromHistory != (c.want == joined) {
				t.Errorf("got %q, from the history: %t; want %q", task.Message, task.MessageFromHistory, c.want)
			}
		})
	}
}

func TestArtifactIsTheQuestionIfTheLastTurnAddsNothing(t *testing.T) {
	for _, part := range []string{`"Refill?"`, `" "`, `{"text":"Let me see.","metadata":{"thought":true}}`} {
		task := decodeWithHistory(bareQuestion+`,"artifacts":[{"parts":["Refill?"]}]`, agentSays("a", part)).Task
		if task.Message != "Refill?" || task.MessageFromHistory {
			t.Errorf("%s: got %+v, want the artifact as the question", part, task)
		}
	}
}

func TestMessageFromHistory_ignoresIDsMetadataAndMemberOrder(t *testing.T) {
	first := decodeWithHistory(bareQuestion, agentSays("a", `{"data":{"tool":"order","count":2},"metadata":{"trace":"x"}}`))
	second := decodeWithHistory(bareQuestion, agentSays("b", `{"data":{"count":2,"tool":"order"},"metadata":{"trace":"y"}}`))

	if diff := cmp.Diff(first.Task.MessageParts, second.Task.MessageParts); diff != "" || !first.Task.MessageFromHistory {
		t.Errorf("got %+v, and then a difference of %q", first.Task, diff)
	}
}

func TestJoinedPreviewMasksASecretThatSpansFragments(t *testing.T) {
	for _, result := range []wire.Result{
		decodeWithHistory(bareQuestion, agentSays("a", `"Use open-"`), agentSays("b", `"sesame?"`)),
		decodeWithHistory(bareQuestion + `,"artifacts":[{"parts":["Use open-","sesame?"]}]`),
	} {
		maskAcrossParts(&result, []string{"open-sesame"})
		if got, want := result.Task.Message, "Use ***********?"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
