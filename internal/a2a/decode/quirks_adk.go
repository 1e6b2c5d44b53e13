// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The default executor of ADK for Python 2.17 makes an artifact only of a run's last event, even if that is one of
// several parallel answers, or the call that ends a loop. This file recovers the other texts from the history.
// ADK's pauses are in package forms, its markers in part_metadata.go, and its session in private_state.go.

// isADKResultPartial reports whether that executor has completed a task. Only it names an event in the task's metadata.
func isADKResultPartial(rawTask Object, task *wire.Task) bool {
	namesEvent := rawTask.Get("metadata").Get("adk_event_id").Exists()
	return namesEvent && task.State == v1alpha1.TaskStateCompleted && len(task.Artifacts) > 0
}

// addEarlierADKTexts adds one artifact with the agent's texts that the task's artifacts lack, if there are any.
func (d *resultsDecoder) addEarlierADKTexts(rawTask Object) {
	var texts []string
	rawTask.ForEach("history", func(value gjson.Result) bool {
		if message := AsObject(value); !hasUserRole(message) {
			var parts []wire.ArtifactPart
			parts, d.remaining = decodeParts(message, d.remaining)
			texts = appendWholeText(texts, outputText(parts))
		}
		return d.remaining > 0
	})

	returned := map[string]bool{}
	for _, artifact := range d.task.Artifacts {
		returned[outputText(artifact.Parts)] = true
	}
	texts = slices.DeleteFunc(texts, func(text string) bool { return returned[text] })
	if len(texts) == 0 {
		return
	}

	part := newTextPart(strings.Join(texts, "\n\n"))
	part.Kind = wire.PartEarlierText
	d.task.Artifacts = append(d.task.Artifacts, wire.Artifact{ID: "history", Parts: []wire.ArtifactPart{part}})
}

// appendWholeText appends a text, and drops the preceding ones if they are its fragments. If the model streams, the
// history has both, and doesn't mark them.
func appendWholeText(texts []string, text string) []string {
	if text == "" {
		return texts
	}

	rest := text
	for i := len(texts) - 1; i >= 0 && strings.HasSuffix(rest, texts[i]); i-- {
		rest = strings.TrimSuffix(rest, texts[i])
		if rest == "" {
			return append(texts[:i], text)
		}
	}

	return append(texts, text)
}

// outputText joins the texts among the parts, without thoughts, tool calls and their results.
func outputText(parts []wire.ArtifactPart) string {
	isStep := func(part wire.ArtifactPart) bool { return part.Kind != "" }
	return joinTextParts(slices.DeleteFunc(slices.Clone(parts), isStep), "")
}

// isADKCallFragment reports whether a tool's call is incomplete. If its model streams, ADK 2.17 reports the fragments
// of a call, and then the whole call.
func isADKCallFragment(call Object) bool {
	return call.Has("willContinue")
}

// adkGuardedCall returns the call that needs an approval, if the given call is the function with which ADK 2.17 and
// kagent 0.10 ask for one.
func adkGuardedCall(call Object) (guarded Object, isRequest bool) {
	if call.Text("name") != "adk_request_confirmation" {
		return nil, false
	}
	return call.Object("args").Object("originalFunctionCall"), true
}

// adkCallAwaitingSignIn returns the ID of the call that needs a credential, if the given call is the function with
// which ADK 2.17 asks for one.
func adkCallAwaitingSignIn(call Object) string {
	if call.Text("name") != "adk_request_credential" {
		return ""
	}
	return call.Object("args").Text("functionCallId")
}
