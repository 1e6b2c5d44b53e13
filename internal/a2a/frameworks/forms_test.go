// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/structuredinput"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The question digest covers the parts of the status message and of the artifacts.
func TestPartsOfAQuestionChangeOnlyWithItsMeaning(t *testing.T) {
	refund := adkConfirmation("a", "refund", `{"order":7,"fee":1}`, "")

	tests := map[string]struct {
		first    string
		second   string
		wantSame bool
	}{
		"the order of an artifact's data doesn't matter": {
			first:    askWithArtifact("call", `{"data":{"a":1,"b":2}}`),
			second:   askWithArtifact("call", `{"data":{"b":2,"a":1}}`),
			wantSame: true,
		},
		"the order of ADK's arguments doesn't matter": {
			first:    askWith(refund),
			second:   askWith(adkConfirmation("a", "refund", `{"fee":1,"order":7}`, "")),
			wantSame: true,
		},
		"ADK's arguments matter": {
			first:  askWith(refund),
			second: askWith(adkConfirmation("a", "refund", `{"order":8,"fee":1}`, "")),
		},
		"ADK's id matters": {
			first:  askWith(refund),
			second: askWith(adkConfirmation("b", "refund", `{"order":7,"fee":1}`, "")),
		},
		"the metadata that selects the form matters": {
			first:  askWith(refund),
			second: askWith(strings.Replace(refund, "function_call", "other", 1)),
		},
		"Mastra's bookkeeping doesn't matter": {
			first:    askWith(mastraSuspension(approvalSchema, `"args":{},"updatedAt":1,"usage":{"totalTokens":2},"providerMetadata":{}`)),
			second:   askWith(mastraSuspension(approvalSchema, `"args":{},"updatedAt":2`)),
			wantSame: true,
		},
		"an argument that is named like Mastra's bookkeeping matters": {
			first:  askWith(mastraSuspension(approvalSchema, `"args":{"usage":1}`)),
			second: askWith(mastraSuspension(approvalSchema, `"args":{"usage":2}`)),
		},
		"the value of a LangGraph interrupt matters": {
			first:  askWithArtifact("Interrupt", `{"data":{"value":1}}`),
			second: askWithArtifact("Interrupt", `{"data":{"value":2}}`),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			first := readTask(t, tc.first)
			second := readTask(t, tc.second)

			diff := cmp.Diff(first.MessageParts, second.MessageParts) + cmp.Diff(first.Artifacts, second.Artifacts)
			if same := diff == ""; same != tc.wantSame {
				t.Errorf("the parts are the same: %t, want %t\n%s", same, tc.wantSame, diff)
			}
		})
	}
}

func TestPartsOfAQuestionCoverTheRequestOfAnExtension(t *testing.T) {
	// In each status message, %s stands for the members of the request.
	messages := map[string]string{
		"in the message's metadata": `{"parts":[{"text":"Allow?"}],"metadata":{"` + kagent.HITLExtension + `":{%s}}}`,
		"in a part's data":          `{"parts":[{"data":{%s},"metadata":{"` + structuredinput.Extension + `":{"type":"input_schema"}}}]}`,
		"in a part's metadata":      `{"parts":[{"data":{},"metadata":{"` + structuredinput.Extension + `":{"type":"input_schema",%s}}}]}`,
	}

	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			partsOf := func(request string) []wire.ArtifactPart {
				return readTask(t, `"status":{"state":"input-required","message":`+fmt.Sprintf(message, request)+`}`).MessageParts
			}

			// The two ids are equal as float64.
			original := partsOf(`"id":9007199254740992,"args":{"a":1,"b":2}`)
			reordered := partsOf(`"args":{"b":2, "a":1},"id":9007199254740992`)
			otherID := partsOf(`"id":9007199254740993,"args":{"a":1,"b":2}`)

			if diff := cmp.Diff(original, reordered); diff != "" {
				t.Errorf("the order of members changes the parts (-original +reordered):\n%s", diff)
			}
			if cmp.Equal(original, otherID) {
				t.Error("a request with another id has the same parts, want different ones")
			}
		})
	}
}
