// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// maxLink is the maximum length of an entry's URL in bytes. A longer link is stored as content.
	maxLink = 8 << 10
	// maxMediaType is the length in bytes to which the media type of a data URL is truncated.
	maxMediaType = 128
	// digestPrefix identifies the hash algorithm in a digest.
	digestPrefix = "sha256:"
)

// Part is one part of an agent's output, holding either content or a link.
type Part struct {
	wire.ArtifactPart
	// ArtifactID is empty if the part belongs to a message.
	ArtifactID string
	// Title is the agent's name for the part, if any.
	Title string
	// Main is true for the main result.
	Main bool

	// question is true if the part belongs to the status message in which the agent asks a question. Messages from the
	// history don't count, since they may hold results.
	question bool
}

// Collect returns the parts of a task's artifacts, status message and result metadata, or those of a direct response,
// and marks the main result. Message parts that repeat an artifact are dropped.
//
// The model's output is ordered before its intermediate steps, so that it gets the unnumbered names and takes priority
// when space is short.
func Collect(result *wire.Result, earlier Turns) []Part {
	task := result.Task
	if task == nil {
		return collectDirectMessage(result.DirectMessageParts)
	}

	var artifacts []Part
	for _, artifact := range task.Artifacts {
		artifacts = append(artifacts, newParts(artifact.ID, artifact.Name, artifact.Parts)...)
	}
	message := Join(newParts("", "message", task.MessageParts), nil)
	output, steps := separateSteps(artifacts, trimEnd(concatenate(message)), earlier)

	message = dropRepeated(message, slices.Concat(output, steps))
	metadata := newParts("", "", task.ResultMetadata)

	if task.State.Interrupted() {
		// The question comes first, together with any tool calls that it refers to.
		for i := range message {
			message[i].question = !task.MessageFromHistory
		}
		return slices.Concat(message, output, steps, metadata)
	}

	messageOutput, messageSteps := separateSteps(message, nil, nil)
	marked := markMain(output)
	if !marked {
		markMain(messageOutput)
	}

	return slices.Concat(output, messageOutput, steps, messageSteps, metadata)
}

// MainContent returns the content of the part that Collect marks as the main result, or nil if there is none.
func MainContent(result *wire.Result, earlier Turns) []byte {
	parts := Collect(result, earlier)
	if main := mainIndex(parts); main >= 0 {
		return parts[main].Content
	}
	return nil
}

func collectDirectMessage(parts []wire.ArtifactPart) []Part {
	output, steps := separateSteps(newParts("", "response", parts), nil, nil)
	markMain(output)
	return slices.Concat(output, steps)
}

// newParts converts the parts of an artifact or, if artifactID is empty, of a message.
func newParts(artifactID, title string, wireParts []wire.ArtifactPart) []Part {
	parts := slices.Grow([]Part(nil), len(wireParts))
	for _, part := range wireParts {
		// A message may consist of empty text, which is not a result. See TestCollect.
		empty := len(part.Content) == 0 && part.URL == "" && part.Filename == ""
		if empty && artifactID == "" {
			continue
		}

		parts = append(parts, Part{
			ArtifactPart: normalizeLink(part),
			ArtifactID:   artifactID,
			Title:        cmp.Or(part.Filename, string(part.Kind), title),
		})
	}
	return parts
}

// dropRepeated removes the message parts whose content equals that of an artifact, ignoring surrounding whitespace.
func dropRepeated(message, artifacts []Part) []Part {
	if len(message) == 0 {
		return nil
	}

	seen := map[string]bool{}
	for _, part := range artifacts {
		seen[trimmedDigest(part)] = true
	}

	return slices.DeleteFunc(message, func(part Part) bool {
		return part.URL == "" && seen[trimmedDigest(part)]
	})
}

// separateSteps splits parts into the model's final output and its intermediate steps, which are thoughts, tool calls
// and anything that precedes a tool call. Text fragments are joined by group and turn; see Join for message.
func separateSteps(parts []Part, message []byte, earlier Turns) (output, steps []Part) {
	lastCall := -1
	for i, part := range parts {
		if part.Kind == wire.PartToolCall || part.Kind == wire.PartToolResult {
			lastCall = i
		}
	}

	steps = slices.Grow(steps, lastCall+1)
	for i, part := range parts {
		if i <= lastCall || part.Kind != "" {
			steps = append(steps, part)
		} else {
			output = append(output, part)
		}
	}

	return earlier.join(output, message), earlier.join(steps, nil)
}

// markMain marks the last prose part as the main result, falling back to the last text of another type, such as JSON or
// CSV. It reports whether a part was marked.
func markMain(output []Part) bool {
	var main *Part
	for i, part := range output {
		eligible := isPlain(part) && len(bytes.TrimSpace(part.Content)) > 0 && !isMetadata(part)
		if !eligible {
			continue
		}
		if main == nil || isProse(part) || !isProse(*main) {
			main = &output[i]
		}
	}

	if main == nil {
		return false
	}
	main.Main = true
	return true
}

// mainIndex returns the index of the main result, or -1 if there is none.
func mainIndex(parts []Part) int {
	return slices.IndexFunc(parts, func(part Part) bool { return part.Main })
}

// hasOtherTexts reports whether the artifacts have prose that a reader of the main result would miss.
func hasOtherTexts(parts []Part, main Part) bool {
	return slices.ContainsFunc(parts, func(part Part) bool {
		isAnswer := part.ArtifactID != "" && (part.Kind == "" || part.Kind == wire.PartEarlierText)
		text := bytes.TrimSpace(part.Content)
		differs := len(text) > 0 && !bytes.Equal(text, bytes.TrimSpace(main.Content))

		return isAnswer && isFragment(part) && differs
	})
}

func isMetadata(part Part) bool {
	return part.ArtifactID == "" && part.Filename == v1alpha1.MetadataArtifactName
}

func isProse(part Part) bool {
	return slices.Contains([]string{"", "text/plain", "text/markdown"}, bareType(part.MediaType))
}

// Join merges consecutive fragments of a text. A streaming agent may return one part, or even one artifact, per word
// (see TestCollect). Separate artifacts stay separate texts, unless they are evidently pieces of one.
//
// Only plain text and Markdown are merged, since two CSV tables, for example, don't form one. Files are never merged,
// and neither are parts that differ in name or metadata.
//
// message is the text of the task's status message, if any. Fragments that add up to it contain no repetition, which
// tells the digits of "11" from the repeated answer "1".
func Join(parts []Part, message []byte) []Part {
	joined := slices.Grow([]Part(nil), len(parts))
	for fragments := range runs(parts, isContinuation) {
		for _, text := range splitTexts(fragments, message) {
			part := text[0]
			if len(text) > 1 {
				part.Content = joinFragments(text, message)
				part.Redacted = slices.ContainsFunc(text, func(fragment Part) bool { return fragment.Redacted })
			}
			joined = append(joined, part)
		}
	}
	return joined
}

// joinFragments concatenates the fragments of one text. It leaves out an artifact that only repeats the text before it,
// which is how some agents end a stream.
func joinFragments(fragments []Part, message []byte) []byte {
	whole := concatenate(fragments)
	if repeats(whole, message) {
		return whole
	}

	var finished, streamed []byte
	pieces := 0
	remaining := len(fragments)

	for artifact := range runs(fragments, haveSameArtifact) {
		content := concatenate(artifact)
		remaining -= len(artifact)

		// A text may begin with two equal words or digits, so a single piece counts as repeated only at the end.
		if (pieces > 1 || remaining == 0) && repeats(streamed, content) {
			finished = append(finished, streamed...)
			streamed = nil
			pieces = 0
			continue
		}

		streamed = append(streamed, content...)
		pieces += len(artifact)
	}

	return append(finished, streamed...)
}

// repeats reports whether repetition is the same as text, which may have more whitespace around it. Additional leading
// whitespace in repetition marks a next word instead, as in "bye" and " bye".
func repeats(text, repetition []byte) bool {
	repetition = trimEnd(repetition)
	if len(repetition) == 0 {
		return false
	}

	before, found := bytes.CutSuffix(trimEnd(text), repetition)
	return found && len(trimEnd(before)) == 0
}

func trimEnd(text []byte) []byte {
	return bytes.TrimRightFunc(text, unicode.IsSpace)
}

// concatenate returns the contents of the parts in a new buffer.
func concatenate(parts []Part) []byte {
	var content []byte
	for _, part := range parts {
		content = append(content, part.Content...)
	}
	return content
}

// runs splits parts wherever two neighbors don't belong together.
func runs(parts []Part, belongTogether func(previous, next Part) bool) iter.Seq[[]Part] {
	return func(yield func([]Part) bool) {
		start := 0
		for end := 1; end <= len(parts); end++ {
			if end < len(parts) && belongTogether(parts[end-1], parts[end]) {
				continue
			}
			if !yield(parts[start:end]) {
				return
			}
			start = end
		}
	}
}

func haveSameArtifact(previous, next Part) bool {
	return previous.ArtifactID == next.ArtifactID
}

func isContinuation(previous, next Part) bool {
	if !isFragment(previous) || !isFragment(next) {
		return false
	}

	sameType := previous.MediaType == next.MediaType && previous.Kind == next.Kind
	return sameType && previous.Title == next.Title && previous.MetadataDigest == next.MetadataDigest
}

func isFragment(part Part) bool {
	isFile := part.URL != "" || part.Filename != ""
	return isProse(part) && part.Text && !isFile
}

// normalizeLink replaces a data URL with its content, and converts a link that is too long for an entry to text.
func normalizeLink(part wire.ArtifactPart) wire.ArtifactPart {
	if content, mediaType, ok := decodeDataURL(part.URL); ok {
		mediaType = truncateText([]byte(mediaType), maxMediaType)
		return replaceLink(part, content, cmp.Or(part.MediaType, mediaType))
	}
	if len(part.URL) > maxLink {
		return linkAsText(part)
	}
	return part
}

func linkAsText(part wire.ArtifactPart) wire.ArtifactPart {
	return replaceLink(part, []byte(part.URL), "text/uri-list")
}

func replaceLink(part wire.ArtifactPart, content []byte, mediaType string) wire.ArtifactPart {
	part.URL = ""
	part.Content = content
	part.MediaType = mediaType
	part.Text = wire.IsText(mediaType, part.Filename, content)
	return part
}

// decodeDataURL decodes "data:[<mediatype>][;base64],<data>". See https://www.rfc-editor.org/rfc/rfc2397.
func decodeDataURL(link string) (content []byte, mediaType string, ok bool) {
	scheme, rest, _ := strings.Cut(link, ":")
	header, escaped, hasData := strings.Cut(rest, ",")
	if !strings.EqualFold(scheme, "data") || !hasData {
		return nil, "", false
	}

	data, err := url.PathUnescape(escaped)
	if err != nil {
		return nil, "", false
	}

	mediaType, isBase64 := strings.CutSuffix(header, ";base64")
	if mediaType == "" || mediaType[0] == ';' {
		mediaType = "text/plain" + mediaType
	}
	if !isBase64 {
		return []byte(data), mediaType, true
	}

	content, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(data, "="))
	if err != nil {
		return nil, "", false
	}
	return content, mediaType, true
}

// bareType returns a media type without its parameters. All +json types map to application/json.
func bareType(mediaType string) string {
	bare, _, _ := strings.Cut(strings.ToLower(mediaType), ";")
	bare = strings.TrimSpace(bare)

	if strings.HasSuffix(bare, "+json") {
		return "application/json"
	}
	return bare
}

func digest(content []byte) string {
	return fmt.Sprintf(digestPrefix+"%x", sha256.Sum256(content))
}

func trimmedDigest(part Part) string {
	return digest(bytes.TrimSpace(part.Content))
}
