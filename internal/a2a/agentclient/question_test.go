// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestPartsOfAQuestionCoverStructuredRequest(t *testing.T) {
	for name, message := range map[string]string{
		"hitl request": `{"parts":[{"text":"Allow?"}],"metadata":{"` + forms.HITLExtension + `":{%s}}}`,
		"input schema": `{"parts":[{"data":{%s},"metadata":{"` + forms.StructuredInputExtension + `":{"type":"input_schema"}}}]}`,
		"input id":     `{"parts":[{"data":{},"metadata":{"` + forms.StructuredInputExtension + `":{"type":"input_schema",%s}}}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			parts := func(members string) string {
				task := `{"id":"t","status":{"state":"input-required","message":` + fmt.Sprintf(message, members) + `}}`
				return fmt.Sprint(decodeTaskResult(gjson.Parse(task), "t").Task.MessageParts)
			}
			first := parts(`"id":9007199254740992,"args":{"a":1,"b":2}`)
			if parts(`"args":{"b":2, "a":1},"id":9007199254740992`) != first {
				t.Error("the order of members changes the parts")
			}
			if parts(`"id":9007199254740993,"args":{"a":1,"b":2}`) == first {
				t.Error("another id has the same parts")
			}
		})
	}
}

// The id tells a question from the next one with the same words.
func TestQuestionHasTheIDOfItsMessage(t *testing.T) {
	const task = `{"id":"t","status":{"state":"input-required","message":{"messageId":"q-2","parts":[{"text":"Allow?"}]}}}`
	if got := decodeTaskResult(gjson.Parse(task), "t").Task.MessageID; got != "q-2" {
		t.Errorf("the id is %q, want q-2", got)
	}
}
