// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxSorted is the size of the largest JSON value whose members are sorted, and of the largest request that a preview
// describes, in bytes. Both take much more memory than the value.
const maxSorted = 256 << 10

// decodeQuestion completes a task that asks, after its results are decoded. It makes the request of a form the first
// part of the message. The question's digest covers parts but not metadata, so otherwise an agent could change a tool's
// arguments after a person read them.
func decodeQuestion(o object, task *wire.Task) {
	q := readQuestion(o)
	form, request := findRequest(q)
	isReplaced := map[string]bool{}
	for _, data := range q.Replaced {
		isReplaced[string(compactJSON(data))] = true
	}
	task.MessageParts = settleData(task.MessageParts, isReplaced)
	for i := range task.Artifacts {
		task.Artifacts[i].Parts = settleData(task.Artifacts[i].Parts, isReplaced)
	}
	switch {
	case form != nil:
		text := textutil.Excerpt(describeParts(task.MessageParts, "\n"), 2*maxPreview) // the form searches it for each note
		task.Message = strings.Clone(textutil.Excerpt(describeRequest(form, request, text), maxPreview))
		part := wire.ArtifactPart{Filename: form.Filename(), MediaType: "application/json", Text: true, Content: request}
		task.MessageParts = slices.Insert(task.MessageParts, 0, part)
	case task.Message == "":
		task.Message = strings.Clone(textutil.Excerpt(describeParts(findLastResult(task.Artifacts), ""), maxPreview))
		task.IsMessageFromResult = task.Message != ""
	}
}

func readQuestion(task object) *forms.Question {
	var last gjson.Result
	task.forEach("artifacts", func(artifact gjson.Result) bool {
		last = artifact
		return true
	})
	message, artifact := task.object("status").object("message"), readObject(last)
	return &forms.Question{
		Metadata: message.get("metadata"), Parts: listDataParts(message),
		Artifact: listDataParts(artifact), ArtifactName: artifact.text("name"),
	}
}

func listDataParts(content object) (parts []forms.Part) {
	content.forEach("parts", func(value gjson.Result) bool {
		if part := readObject(value); part.has("data") {
			parts = append(parts, forms.Part{Data: part.get("data"), Metadata: part.get("metadata")})
		}
		return len(parts) < maxParts
	})
	return parts
}

// findRequest returns the form of a question and its request; nil for a plain question.
func findRequest(q *forms.Question) (forms.Form, []byte) {
	for _, form := range forms.All {
		if request := form.Find(q); request != "" {
			return form, sortMembers(compactJSON(request))
		}
	}
	return nil, nil
}

func describeRequest(form forms.Form, content []byte, text string) string {
	if len(content) > maxSorted {
		return "[" + form.Filename() + " is too large for a preview]\n" + text
	}
	request := form.Read(gjson.ParseBytes(content))
	return cmp.Or(request.Describe(text), string(content))
}

// settleData removes the data parts that a request replaces, and sorts the members of the others.
func settleData(parts []wire.ArtifactPart, isReplaced map[string]bool) []wire.ArtifactPart {
	parts = slices.DeleteFunc(parts, func(p wire.ArtifactPart) bool { return isReplaced[string(p.Content)] })
	for i, part := range parts {
		if part.MediaType == "application/json" && part.Filename == "" {
			parts[i].Content = sortMembers(part.Content)
		}
	}
	return parts
}

// sortMembers sorts the members of JSON objects. Agents that keep them in protocol buffers change their order between
// responses, which would change the digest.
func sortMembers(content []byte) []byte {
	if len(content) > maxSorted || !json.Valid(content) {
		return content
	}
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	var sorted bytes.Buffer
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false) // people read shell commands in it
	var value any
	if decoder.Decode(&value) != nil || encoder.Encode(value) != nil {
		return content
	}
	return bytes.TrimSpace(sorted.Bytes())
}

// findLastResult returns the parts of the last artifact, and of those before it with the same name. Some agents return
// one artifact per word.
func findLastResult(artifacts []wire.Artifact) (parts []wire.ArtifactPart) {
	first := len(artifacts)
	for first > 0 && artifacts[first-1].Name == artifacts[len(artifacts)-1].Name {
		first--
	}
	for _, artifact := range artifacts[first:] {
		parts = append(parts, artifact.Parts...)
	}
	return parts
}

// describeParts joins the texts and data among the parts, without files and thoughts.
func describeParts(parts []wire.ArtifactPart, separator string) string {
	var texts []string
	for _, part := range parts {
		if part.Text && part.Filename == "" && len(part.Content) > 0 && part.Kind != wire.PartThought {
			texts = append(texts, string(part.Content))
		}
	}
	return strings.Join(texts, separator)
}
