// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxParsedBytes limits the JSON values whose members are sorted, and the form requests that get a preview. Both
// operations need much more memory than the value itself.
const maxParsedBytes = 256 << 10

// decodeQuestion sets the question of an interrupted task, whose message and artifacts must already be decoded.
//
// If the question uses a known form, the form's request becomes the first part of the message. The question digest
// covers parts but not metadata, so an agent could otherwise change a tool's arguments after the user reviewed them.
func decodeQuestion(rawTask rawjson.Object, task *wire.Task) {
	question := newFormQuestion(rawTask)
	form, request := matchForm(question)

	replaced := map[string]bool{}
	for _, data := range question.Replaced {
		replaced[string(compactJSON(data))] = true
	}

	task.MessageParts = canonicalizeData(task.MessageParts, replaced)
	for i := range task.Artifacts {
		task.Artifacts[i].Parts = canonicalizeData(task.Artifacts[i].Parts, replaced)
	}

	if form != nil {
		text, parsed := readForm(form, request, task.MessageParts)
		task.Message = strings.Clone(textutil.Excerpt(text, maxPreview))
		task.ApprovesNewestCall = parsed.ApprovesNewestCall
		task.MessageParts = slices.Insert(task.MessageParts, 0, newJSONPart(request, form.Filename()))
		return
	}

	// A pending call that no form explains is the question itself, so its data has to show.
	if slices.ContainsFunc(task.MessageParts, isToolCall) {
		task.Message = strings.Clone(textutil.Excerpt(joinTextParts(task.MessageParts, "\n"), maxPreview))
	}

	// Without a status message, the question is in the last result. See TestQuestionWithoutAMessageIsItsLastArtifact.
	if task.Message == "" {
		task.Message = joinedPreview(lastResultParts(task.Artifacts))
		task.MessageFromResult = task.Message != ""
	}
}

func isToolCall(part wire.ArtifactPart) bool {
	return part.Kind == wire.PartToolCall
}

// newFormQuestion extracts the pieces of a task in which forms look for a request.
func newFormQuestion(rawTask rawjson.Object) *forms.Question {
	message := rawTask.Object("status").Object("message")
	artifact := rawTask.LastObject("artifacts")

	return &forms.Question{
		Metadata:     message.Get("metadata"),
		TaskMetadata: rawTask.Get("metadata"),
		Parts:        dataParts(message),
		Artifact:     dataParts(artifact),
		ArtifactName: artifact.Text("name"),
	}
}

func dataParts(container rawjson.Object) []forms.Part {
	var parts []forms.Part
	container.ForEach("parts", func(value gjson.Result) bool {
		if part := rawjson.AsObject(value); part.Has("data") {
			parts = append(parts, forms.Part{Data: part.Get("data"), Metadata: part.Get("metadata")})
		}
		return len(parts) < maxParts
	})

	return parts
}

// matchForm returns the first form that recognizes the question, and its request. Both are nil for a plain question.
func matchForm(question *forms.Question) (forms.Form, []byte) {
	for _, form := range frameworks.Vocabulary.Forms {
		request := form.Find(question)
		if request != "" {
			return form, sortMembers(compactJSON(request))
		}
	}

	return nil, nil
}

// readForm parses a form's request, and renders it for display with the message parts that accompany it. The parsed
// request is empty if it is too large.
func readForm(form forms.Form, rawRequest []byte, parts []wire.ArtifactPart) (string, forms.Request) {
	// Shorten the text first, because Describe searches it once per note.
	text := textutil.Excerpt(joinTextParts(parts, "\n"), 2*maxPreview)
	if len(rawRequest) > maxParsedBytes {
		return "[" + form.Filename() + " is too large for a preview]\n" + text, forms.Request{}
	}

	request := form.Read(gjson.ParseBytes(rawRequest))
	return cmp.Or(request.Describe(text), string(rawRequest)), request
}

// canonicalizeData removes the data parts that a form's request replaces, and sorts the members of the rest.
func canonicalizeData(parts []wire.ArtifactPart, replaced map[string]bool) []wire.ArtifactPart {
	parts = slices.DeleteFunc(parts, func(part wire.ArtifactPart) bool { return replaced[string(part.Content)] })

	for i, part := range parts {
		if part.IsData() {
			parts[i].Content = sortMembers(part.Content)
		}
	}

	return parts
}

// sortMembers sorts the members of JSON objects recursively. Agents that store data as protobuf reorder them between
// responses, which would change the question digest. See TestPartsOfAQuestionChangeOnlyWithItsMeaning.
func sortMembers(content []byte) []byte {
	if len(content) > maxParsedBytes || !json.Valid(content) {
		return content
	}

	var value any
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return content
	}

	var sorted bytes.Buffer
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false) // keep shell commands readable for the approver
	if err := encoder.Encode(value); err != nil {
		return content
	}

	return bytes.TrimSpace(sorted.Bytes())
}
