// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// knownPartTypes are the values of a part's "kind" (A2A 0.3) or "type" (A2A 0.2). A2A 1.0 has neither member.
var knownPartTypes = []string{"", "text", "file", "data"}

// partsContainer returns a message or artifact as an object. A bare string is treated as its only part.
func partsContainer(value gjson.Result) rawjson.Object {
	if value.Type == gjson.String {
		return rawjson.Object{"parts": value}
	}
	return rawjson.AsObject(value)
}

// decodeParts decodes the parts of a message or artifact until it reaches the limit, and returns what is left of it.
func decodeParts(container rawjson.Object, limit int) (parts []wire.ArtifactPart, remaining int) {
	container.ForEach("parts", func(value gjson.Result) bool {
		if value.IsObject() || value.Type == gjson.String {
			decoded := decodePart(value)
			markParts(decoded, value.Get("metadata"))
			parts = append(parts, decoded...)
		}
		return len(parts) < limit
	})

	return parts, max(limit-len(parts), 0)
}

// decodePart decodes a part (A2A 1.0, section 4.1.6; A2A 0.3, section 6.5). An unrecognized part is kept as JSON.
//
// A part should hold one kind of content. If it holds several, such as a file and its caption, each becomes a separate
// part so that nothing is lost. See TestDecodePart_severalContents.
func decodePart(value gjson.Result) []wire.ArtifactPart {
	if value.Type == gjson.String {
		return []wire.ArtifactPart{newTextPart(value.String())}
	}

	// A2A 0.3 nests the members of a file under "file". A2A 1.0 has them in the part itself.
	part := rawjson.AsObject(value)
	file := part.Object("file")
	if file == nil {
		file = part
	}
	filename := cleanName(cmp.Or(file.Text("filename"), file.Text("name")))

	parts := decodeContents(part, file)
	if len(parts) == 0 {
		return []wire.ArtifactPart{newJSONPart(compactJSON(value.Raw), filename)}
	}

	mediaType := textutil.CleanLine(cmp.Or(file.Text("mediaType"), file.Text("mimeType")))
	mediaType = strings.Clone(textutil.Truncate(mediaType, maxMediaType))

	parts = withoutEmptyContents(parts)
	setFileAttributes(parts, filename, mediaType)
	return parts
}

// decodeContents returns one part for each content member. It returns nil if the part is malformed or of unknown type.
func decodeContents(part, file rawjson.Object) []wire.ArtifactPart {
	if !slices.Contains(knownPartTypes, cmp.Or(part.Text("kind"), part.Text("type"))) {
		return nil
	}

	var parts []wire.ArtifactPart

	text := part.Get("text")
	if text.Type != gjson.String {
		text = file.Get("text")
	}
	hasText := text.Type == gjson.String
	if hasText {
		parts = append(parts, newTextPart(text.String()))
	}

	// JSON null is valid data, but next to a text it is just an unset member.
	data, hasData := part["data"]
	unset := data.Type == gjson.Null && hasText
	if hasData && !unset {
		parts = append(parts, newJSONPart(compactJSON(unwrapData(part, data).Raw), ""))
	}

	if file.Has("raw") || file.Has("bytes") {
		content, ok := decodeBase64(cmp.Or(file.Get("raw").String(), file.Get("bytes").String()))
		if !ok {
			return nil
		}
		parts = append(parts, wire.ArtifactPart{MediaType: "application/octet-stream", Content: content})
	}

	if url := cmp.Or(file.Text("url"), file.Text("uri")); url != "" {
		parts = append(parts, wire.ArtifactPart{URL: strings.Clone(url)})
	}

	return parts
}

// unwrapData removes the {"value": ...} wrapper in which the Go SDK sends non-object data over A2A 0.3. See
// https://github.com/a2aproject/a2a-go/blob/v2.7.0/a2acompat/a2av0/conversions.go.
func unwrapData(part rawjson.Object, data gjson.Result) gjson.Result {
	if !part.Object("metadata").Get("data_part_compat").Bool() {
		return data
	}

	if wrapped := data.Get("value"); wrapped.Exists() {
		return wrapped
	}
	return data
}

// withoutEmptyContents drops the empty parts, unless all are empty. They come from serializers that emit unset members.
// See "members without a value" in TestDecodeParts.
func withoutEmptyContents(parts []wire.ArtifactPart) []wire.ArtifactPart {
	nonEmpty := slices.DeleteFunc(slices.Clone(parts), func(part wire.ArtifactPart) bool {
		return part.URL == "" && (len(part.Content) == 0 || string(part.Content) == "null")
	})
	if len(nonEmpty) == 0 {
		return parts
	}

	return nonEmpty
}

// setFileAttributes applies a part's filename and media type to the contents that were decoded from it.
func setFileAttributes(parts []wire.ArtifactPart, filename, mediaType string) {
	for i := range parts {
		part := &parts[i]
		if part.Text && len(parts) > 1 {
			// The attributes describe the file, not the text that accompanies it.
			continue
		}

		part.Filename = filename
		part.MediaType = cmp.Or(mediaType, part.MediaType)

		// Text files such as CSV may arrive as bytes.
		if part.URL == "" && !part.Text {
			part.Text = wire.IsText(part.MediaType, part.Filename, part.Content)
		}
	}
}

func newTextPart(text string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(text)}
}

func newJSONPart(content []byte, filename string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "application/json", Filename: filename, Text: true, Content: content}
}
