// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestLastWordsAreThoseOfTheStepThatAsks(t *testing.T) {
	const words = "The logs show a leak."

	tests := map[string]struct {
		// parts each get a message of the agent in the history.
		parts []string
		// question is the part of the status message. The default is a text.
		question string
		want     string
	}{
		"the text before a question": {
			parts: []string{said(words)},
			want:  words,
		},
		"only the last of several progress reports": {
			parts: []string{said("Reading the logs"), said(words)},
			want:  words,
		},
		"the fragments of a stream are joined": {
			parts: []string{said("It "), said("ran"), said(" Out"), said("Of"), said("Memory")},
			want:  "It ran OutOfMemory",
		},
		"a stream that ends with its whole text counts once": {
			parts: []string{said("The logs "), said("show a leak."), said(words)},
			want:  words,
		},
		"no thought and no data": {
			parts: []string{said(words), thoughtPart, `{"data":{"step":2}}`},
			want:  words,
		},
		"the words that come with an open call": {
			parts: []string{said("I'll read the logs."), callPart("read"), resultPart("read"), said(words), callPart("restart")},
			want:  words,
		},
		"the words of parallel calls, of which one is open": {
			parts: []string{said(words), callPart("read"), callPart("restart"), resultPart("read")},
			want:  words,
		},
		"the words of a call whose result is a placeholder": {
			parts:    []string{said(words), callPart("restart"), resultPart("restart")},
			question: confirmationPart("restart"),
			want:     words,
		},
		"the words of a call whose placeholder follows the request": {
			parts: []string{said(words), callPart("restart"), confirmationPart("restart"), resultPart("restart")},
			want:  words,
		},
		"none if the model has made another call without a word": {
			parts: []string{said("I'll read the logs."), callPart("read"), resultPart("read"), callPart("restart")},
		},
		"none if all that they announce has returned": {
			parts: []string{said("I'll read the logs."), callPart("read"), resultPart("read")},
		},
		"none if the request is for a call of a later step": {
			parts:    []string{said("I'll read the logs."), callPart("read"), resultPart("read")},
			question: confirmationPart("restart"),
		},
		"none that the question already has": {
			parts:    []string{said(words)},
			question: said(words + " Restart?"),
		},
		"not a copy of the question": {
			parts: []string{said(words), said("Restart?")},
			want:  words,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var messages []string
			for i, part := range tc.parts {
				messages = append(messages, agentMessage(fmt.Sprint(i), part))
			}

			task := decodeMembers(t, askingWith(cmp.Or(tc.question, said("Restart?"))), historyOf(messages...))

			assert.Same(t, "the last words", task.LastWords, tc.want)
		})
	}
}

func TestWordsBeforeAReplyAreNoLastWords(t *testing.T) {
	history := historyOf(agentMessage("a", said("The logs show a leak.")), `{"messageId":"r-1","role":"user","parts":["yes"]}`)

	task := decodeMembers(t, askingWith(said("Scale up too?")), history)

	assert.Same(t, "the last words", task.LastWords, "")
}

func TestQuestionInTheHistoryHasNoLastWords(t *testing.T) {
	task := decodeMembers(t, inputRequired, historyOf(agentMessage("a", said("The logs show a leak. Restart?"))))

	assert.Same(t, "the last words", task.LastWords, "")
}

func TestWordsBeforeAResultAtLangGraphsServerAreNoLastWords(t *testing.T) {
	history := historyOf(agentMessage("a", said("I'll read the logs.")), agentMessage("b", `{"data":{"tool_results":[{"name":"read"}]}}`))

	result := TaskResult(gjson.Parse(`{"id":"c:run","contextId":"c",`+inputRequired+","+history+`}`), "c:run")

	assert.Same(t, "the last words", requireTask(t, result).LastWords, "")
}

func TestTruncatedResponseHasNoLastWords(t *testing.T) {
	task := `{"id":"t",` + askingWith(said("Restart?")) + "," + historyOf(agentMessage("a", said("It is safe"))) + `}`

	result := DropPartialResults(TaskResult(gjson.Parse(task), "t"))

	assert.Same(t, "the last words", requireTask(t, result).LastWords, "")
}

func askingWith(part string) string {
	return `"status":{"state":"input-required","message":` + agentMessage("question", part) + `}`
}

func said(text string) string {
	return fmt.Sprintf(`{"text":%q}`, text)
}

func callPart(tool string) string {
	return fmt.Sprintf(`{"data":{"id":"%s-1","name":%[1]q},"metadata":{"adk_type":"function_call"}}`, tool)
}

func resultPart(tool string) string {
	return fmt.Sprintf(`{"data":{"id":"%s-1","name":%[1]q,"response":{}},"metadata":{"adk_type":"function_response"}}`, tool)
}

func confirmationPart(tool string) string {
	request := fmt.Sprintf(`{"id":"adk-1","name":"adk_request_confirmation","args":{"originalFunctionCall":{"id":"%s-1","name":%[1]q}}}`, tool)
	return `{"data":` + request + `,"metadata":{"adk_type":"function_call"}}`
}
