// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// The extensions for structured questions, and the filenames of their requests among a question's parts.
const (
	// HITLExtension is kagent's. Its request is in the metadata of the message.
	HITLExtension = "https://kagent.dev/extensions/hitl/v1"
	HITLFile      = "kagent-hitl-v1.json"
	// StructuredInputExtension has a JSON Schema in a data part, and the request's id in that part's metadata. The file
	// has this metadata, with the schema as the member "schema".
	StructuredInputExtension = "https://github.com/a2aproject/experimental-ext-structured-input/tree/main/v1"
	StructuredInputFile      = "structured-input-v1.json"
)

// addRequests adds the requests of these extensions to a question's parts. The question's digest doesn't cover
// metadata, so otherwise an agent could change a tool's arguments after a person read them.
func addRequests(parts []wire.ArtifactPart, message object) []wire.ArtifactPart {
	if request := message.object("metadata").get(HITLExtension); request.IsObject() {
		parts = append(parts, encodeRequest(HITLFile, request.Raw, ""))
	}
	message.forEach("parts", func(value gjson.Result) bool {
		part := readObject(value)
		tag := part.object("metadata").get(StructuredInputExtension)
		if tag.Get("type").Str != "input_schema" || !part.has("data") {
			return true
		}
		schema := compactJSON(part.get("data").Raw)
		parts = slices.DeleteFunc(parts, func(p wire.ArtifactPart) bool { return bytes.Equal(p.Content, schema) })
		parts = append(parts, encodeRequest(StructuredInputFile, tag.Raw, string(schema)))
		return false
	})
	return parts
}

// maxSorted is the size of the largest request whose members are sorted, in bytes. Sorting takes much more memory.
const maxSorted = 256 << 10

// encodeRequest makes a part of a JSON object and its schema, if any. It sorts the members: agents that keep metadata
// in protocol buffers change their order between responses, which would change the digest.
func encodeRequest(filename, request, schema string) wire.ArtifactPart {
	if schema != "" {
		request = strings.TrimSuffix(request, "}") + `,"schema":` + schema + "}"
	}
	content := compactJSON(request)
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	var sorted bytes.Buffer
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false) // people read shell commands in it
	var value any
	if len(content) <= maxSorted && decoder.Decode(&value) == nil && encoder.Encode(value) == nil {
		content = bytes.TrimSpace(sorted.Bytes())
	}
	return wire.ArtifactPart{Filename: filename, MediaType: "application/json", Text: true, Content: content}
}

// previewHITL returns the words of a message's hitl/v1 request. Some of kagent's questions have no other text.
func previewHITL(message object) string {
	request := message.object("metadata").object(HITLExtension)
	var questions []string
	request.forEach("questions", func(question gjson.Result) bool {
		questions = append(questions, question.Get("question").Str)
		return len(questions) < maxListItems
	})
	return cmp.Or(strings.Join(questions, "\n"), request.text("hint"), request.text("message"))
}
