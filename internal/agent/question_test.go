// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"testing"

	"github.com/tidwall/gjson"
)

func TestQuestionDigestCoversStructuredRequest(t *testing.T) {
	for name, message := range map[string]string{
		"hitl request": `{"parts":[{"text":"Allow?"}],"metadata":{"` + HITLExtension + `":{%s}}}`,
		"input schema": `{"parts":[{"data":{%s},"metadata":{"` + StructuredInputExtension + `":{"type":"input_schema"}}}]}`,
		"input id":     `{"parts":[{"data":{},"metadata":{"` + StructuredInputExtension + `":{"type":"input_schema",%s}}}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			digest := func(members string) string {
				task := `{"id":"t","status":{"state":"input-required","message":` + fmt.Sprintf(message, members) + `}}`
				question, _ := decodeTaskResult(gjson.Parse(task), "t").Task.DigestQuestion()
				return question
			}
			first := digest(`"id":9007199254740992,"args":{"a":1,"b":2}`)
			if digest(`"args":{"b":2, "a":1},"id":9007199254740992`) != first {
				t.Error("the order of members changes the digest")
			}
			if digest(`"id":9007199254740993,"args":{"a":1,"b":2}`) == first {
				t.Error("another id has the same digest")
			}
		})
	}
}
