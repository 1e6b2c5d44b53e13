// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The id distinguishes a question from the next one with the same words.
func TestQuestionHasTheIDOfItsMessage(t *testing.T) {
	task := decodeMembers(t, `"status":{"state":"input-required","message":{"messageId":"q-2","parts":[{"text":"Allow?"}]}}`)

	assert.Equal(t, "message id", task.MessageID, "q-2")
}

func TestQuestionWithoutAMessageIsItsLastArtifact(t *testing.T) {
	task := decodeMembers(t, inputRequired, `"artifacts":[
		{"artifactId":"0","name":"notes","parts":[{"text":"Earlier"}]},
		{"artifactId":"1","name":"draft","parts":[{"text":"Hm.","metadata":{"adk_thought":true}},{"text":"Which "},{"text":"account?"}]}]`)

	assert.Equal(t, "preview", task.Message, "Which account?")
}

func TestPreviewOfLongCallsHasTheirNumberAndMarksTheGap(t *testing.T) {
	const adkConfirmation = `{"metadata":{"adk_type":"function_call"},"data":{"id":%q,"name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"id":"inner","name":%q,"args":%s},"toolConfirmation":{"hint":"","confirmed":false}}}}`
	longArguments := `{"script":"` + strings.Repeat("x", 2*maxPreview) + `"}`
	parts := []string{
		fmt.Sprintf(adkConfirmation, "a", "run", longArguments),
		fmt.Sprintf(adkConfirmation, "b", "wipe", `{}`),
		fmt.Sprintf(adkConfirmation, "c", "run", longArguments),
	}

	task := decodeMembers(t, `"status":{"state":"input-required","message":{"parts":[`+strings.Join(parts, ",")+`]}}`)

	if want := "Approve 3 calls: run "; !strings.HasPrefix(task.Message, want) {
		t.Errorf("preview is %q, want it to start with %q", task.Message, want)
	}
	assert.Contains(t, "preview", task.Message, "bytes left out")
	checkAtMost(t, "bytes in the preview", len(task.Message), maxPreview)
}
